package guard

import (
	"cmp"
	"math/rand/v2"
	"net/netip"
	"slices"
	"time"
)

// A day is what happens to a simulated service, after half a minute of ordinary traffic.
type day struct {
	// weights has one for each host. The first hosts are the broken ones.
	weights   []int
	balancers int // 0 is one
	rate      float64
	length    time.Duration
	// interval is the time between two readings; 0 is 40 ms.
	interval time.Duration
	// work is the mean time of a page. A page that takes longer than late is lost; 0 is 4 s.
	work, late time.Duration
	// startsIdle is true if pages take no time before the day.
	startsIdle bool
	// load is the share of the hosts' capacity that the pages need; 0 is no limit. Hosts refuse what would wait for longer than queue.
	load  float64
	queue time.Duration
	// badURL and reports are the shares of requests that fail everywhere, and that take 2 s.
	badURL, reports float64
	// missing is the share that gets a 404 from a host that works.
	missing float64
	// intruder returns how many requests for the bad URL a client makes before a visitor's. next is the host whose turn it is.
	intruder func(at time.Duration, visit, next int) int
	isSticky bool // The intruder's requests all go to the first host.

	// polls is the share of requests that take 30 s by design. The first host has none at first, as after a restart.
	polls float64

	broken int
	fault  func(at time.Duration, host int) behaviour
}

// A behaviour is how a host treats a page.
type behaviour struct {
	failing float64 // the share that gets an error
	delay   time.Duration
	factor  int // of its time
	// refuses is a 4xx for everything.
	refuses bool
}

// A toll is the result of a day.
type toll struct {
	lost int
	// lowered and named are the times for which hosts that are not broken were so.
	lowered, named time.Duration
	mostLowered    int
}

type simulatedBalancer struct {
	rule    Outliers
	counted []Counted
	weights []int
	credit  []int
	pending []simulatedRequest
}

type simulatedRequest struct {
	host       int
	endsAt     time.Duration
	fails      bool
	isRejected bool
}

type simulatedSite struct {
	day
	toll
	random *rand.Rand
	all    []*simulatedBalancer
	freeAt []time.Duration
}

const (
	warmUp      = 30 * time.Second
	visitorWait = 4 * time.Second
)

// simulate runs a day. Without detection, the balancers are static round robins, and get the same requests.
func simulate(d day, seed uint64, detects bool) toll {
	s := newSimulatedSite(d, seed)
	arrivals := rand.New(rand.NewPCG(seed, 1))
	interval := cmp.Or(d.interval, 40*time.Millisecond)
	next := -warmUp
	for at, visit := -warmUp, 0; at < d.length; at += interval {
		for ; next < at; visit++ {
			s.visit(s.all[arrivals.IntN(len(s.all))], next, visit)
			next += time.Duration(arrivals.ExpFloat64() / d.rate * float64(time.Second))
		}
		for _, b := range s.all {
			b.finish(at)
			if detects {
				s.read(b, at, interval)
			}
		}
	}
	return s.toll
}

func newSimulatedSite(d day, seed uint64) *simulatedSite {
	s := &simulatedSite{day: d, random: rand.New(rand.NewPCG(seed, 2)), freeAt: slices.Repeat([]time.Duration{-warmUp}, len(d.weights))}
	for range max(1, d.balancers) {
		b := &simulatedBalancer{weights: slices.Clone(d.weights), credit: make([]int, len(d.weights))}
		for i := range d.weights {
			b.counted = append(b.counted, Counted{Addr: siblingAddr(i), Weight: d.weights[i]})
		}
		s.all = append(s.all, b)
	}
	return s
}

func siblingAddr(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 80)
}

// turn is a weighted round robin. It returns the next host, and the credits after that choice.
func (b *simulatedBalancer) turn() (host int, credit []int) {
	credit = slices.Clone(b.credit)
	total := 0
	for i, weight := range b.weights {
		credit[i] += weight
		total += weight
	}
	host = slices.Index(credit, slices.Max(credit))
	credit[host] -= total
	return host, credit
}

func (b *simulatedBalancer) choose() (host int) {
	host, b.credit = b.turn()
	b.counted[host].Balanced++
	return host
}

func (s *simulatedSite) intrude(b *simulatedBalancer, at time.Duration, visit int) {
	next, _ := b.turn()
	for i := range s.intruder(at, visit, next) {
		r := simulatedRequest{endsAt: at + time.Duration(i)*3*time.Millisecond, fails: true}
		if s.isSticky {
			b.counted[0].Pinned++
		} else {
			r.host = b.choose()
		}
		b.pending = append(b.pending, r)
	}
}

func (s *simulatedSite) visit(b *simulatedBalancer, at time.Duration, visit int) {
	if s.intruder != nil && at >= 0 {
		s.intrude(b, at, visit)
	}
	host := b.choose()
	var does behaviour
	if s.fault != nil && at >= 0 && (host < s.broken || s.broken == 0) {
		does = s.fault(at, host)
	}
	isBad := s.random.Float64() < s.badURL && at >= 0
	fails := s.random.Float64() < does.failing || isBad
	took := time.Duration(float64(s.work) * (0.5 + s.random.Float64()))
	if s.startsIdle && at < 0 {
		took = time.Millisecond
	}
	took *= time.Duration(max(1, does.factor))
	if s.random.Float64() < s.reports {
		took = 2 * time.Second
	}
	if !fails && s.load > 0 {
		wait, isRefused := s.enqueue(host, at)
		took += wait
		fails = isRefused
	}
	if fails || does.refuses {
		took = time.Millisecond
	}
	took += does.delay
	if at >= 0 && !isBad && (fails || does.refuses || took > cmp.Or(s.late, visitorWait)) {
		s.lost++
	}
	if s.polls > 0 && s.random.Float64() < s.polls && (host > 0 || at >= 0) {
		took = 30 * time.Second
	}
	isRejected := does.refuses || s.missing > 0 && s.random.Float64() < s.missing
	b.pending = append(b.pending, simulatedRequest{host, at + took, fails && !does.refuses, isRejected})
}

func (s *simulatedSite) enqueue(host int, at time.Duration) (wait time.Duration, isRefused bool) {
	if s.freeAt[host]-at > cmp.Or(s.queue, 500*time.Millisecond) {
		return 0, true
	}
	total := 0
	for _, weight := range s.weights {
		total += weight
	}
	capacity := s.rate / s.load * float64(s.weights[host]) / float64(total)
	s.freeAt[host] = max(s.freeAt[host], at) + time.Duration(float64(time.Second)/capacity)
	return s.freeAt[host] - at, false
}

func (b *simulatedBalancer) finish(at time.Duration) {
	b.pending = slices.DeleteFunc(b.pending, func(r simulatedRequest) bool {
		switch c := &b.counted[r.host]; {
		case r.endsAt > at:
			c.Waiting++
		case r.fails:
			c.Failed++
		case r.isRejected:
			c.Rejected++
			c.Answered++
		default:
			c.Answered++
		}
		return r.endsAt <= at
	})
}

func (s *simulatedSite) read(b *simulatedBalancer, at, interval time.Duration) {
	b.rule.Decide(time.Unix(1e9, 0).Add(at), b.counted, 0)
	s.mostLowered = max(s.mostLowered, b.rule.lowered)
	heaviest := slices.Max(s.weights)
	for i, c := range b.counted {
		b.weights[i], _ = b.rule.Weight(c.Addr, c.Weight, heaviest)
		b.counted[i] = Counted{Addr: c.Addr, Weight: c.Weight}
		if i >= s.broken && b.rule.hosts[c.Addr].isLowered() {
			s.lowered += interval
		}
		if i >= s.broken && b.rule.Symptom(c.Addr) != "" {
			s.named += interval
		}
	}
}
