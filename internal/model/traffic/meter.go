// Package traffic turns a load balancer's counters into an answer to one question: do visitors get answers? A [Meter] takes readings and
// gives a verdict on each service, which both the page and the alert use. A [Publisher] writes the result into the registry.
//
// A service's figures count what visitors got, and a host's count every attempt. Old workers are not counted, and a pending or aborted request
// is an error only once it times out. HAProxy counts 100 Continue and 103 Early Hints like a WebSocket's 101, so a request that hangs after one
// counts as pending only if most of the service's requests get one and no WebSocket has closed there.
package traffic

import (
	"maps"
	"net/netip"
	"time"

	"rollcall/internal/model/healthcheck"
)

const (
	// window is the time that the published figures cover.
	window = time.Minute
	// maxGap is the longest time between two readings that are compared. What was counted in a longer one may be old news.
	maxGap = 30 * time.Second
)

// A Reading is what a balancer has counted, by the names of services. Counters may restart from zero at any time.
type Reading struct {
	Backends map[string]Backend
	// Unrouted counts the requests that frontends have answered with a 5xx themselves, as when they find no backend.
	Unrouted int64
	// Frontends are by their names.
	Frontends map[string]Frontend
}

// A Backend is what a balancer has counted for a service. Connections stand for requests if it is TCP.
type Backend struct {
	TCP bool
	// NoRoute is true if it is known that no frontend leads to it.
	NoRoute bool
	// Requests have begun. Failed have ended with a 5xx of a host or of the balancer, or without a connection to a host. Cached were
	// answered from the balancer's cache.
	Requests, Failed, Cached int64
	// Upgraded were answered with 101, as WebSockets are, and have ended.
	Upgraded int64
	// Queued wait for a free host now.
	Queued int64
	// ResponseTime is the average until a response begins; 0 for unknown.
	ResponseTime time.Duration
	// ResponseTimeout is the one that the operator has set for the service; 0 for none.
	ResponseTimeout time.Duration
	// Servers are by the balancer's names for them.
	Servers map[string]Server
}

// A Server is what a balancer has counted for a host.
type Server struct {
	Addr netip.AddrPort
	// Requests were sent to it, and each retry counts as one. Answered have got the beginning of a response other than a 1xx or 5xx.
	// Failed have got a 5xx, a timeout, no connection or no valid response. Aborted were given up by their clients, before or after an answer.
	Requests, Answered, Failed, Aborted int64
	// Rejected is the part of Answered with a 4xx.
	Rejected int64
	// Balanced is the part of Requests that the balancing algorithm has sent there. Sticky clients bypass it.
	Balanced int64
	// Informational counts responses with a 1xx. 101 is an answer, and the others, such as 103 Early Hints, precede one.
	Informational int64
	// Retries grows for each attempt that failed here and was repeated: by 1 for TCP, and by 1 or 2 for HTTP, where Failed may have the
	// attempt too.
	Retries int64
	// Invalid is the part of Failed without a valid response. It may have an attempt twice, but not one that is Truncated: the host has
	// closed the connection amid its answer.
	Invalid, Truncated int64
	// Sent is the bytes of its responses. Those of an open one are counted only with HAProxy's "option contstats".
	Sent int64
	// Out is true if it is out of service: down, draining or disabled.
	Out bool
	// Open are under way now, answered or not.
	Open int64
	// Check is the output of its latest health check if that has failed.
	Check string
	// CheckIsPartial is true if that output lacks the host's response, because the next check is running.
	CheckIsPartial bool
	// Timeout says how its agent's check, or else the balancer's, has timed out; zero if neither has.
	Timeout healthcheck.Failure
	// Outlier says why lbsync has lowered its weight; empty if it has not.
	Outlier Symptom
}

// isOutlier reports whether it is in service with a lowered weight. It then gets too few requests for a [suspicion].
func (s Server) isOutlier() bool { return s.Outlier != "" && !s.Out }

// since returns what was counted after an earlier reading.
func (s Server) since(before Server) Server {
	if s.Answered < before.Answered || s.Failed < before.Failed || s.Aborted < before.Aborted || s.Requests < before.Requests ||
		s.Retries < before.Retries || s.Invalid < before.Invalid || s.Informational < before.Informational {
		return s // The counters have restarted.
	}
	s.Requests, s.Answered, s.Failed, s.Aborted = s.Requests-before.Requests, s.Answered-before.Answered, s.Failed-before.Failed, s.Aborted-before.Aborted
	s.Retries, s.Invalid, s.Informational = s.Retries-before.Retries, s.Invalid-before.Invalid, s.Informational-before.Informational
	s.Truncated = min(max(0, s.Truncated-before.Truncated), s.Invalid)
	s.Sent -= before.Sent
	return s
}

// since returns what was counted after an earlier reading, but for the servers.
func (b Backend) since(before Backend) Backend {
	if b.Requests >= before.Requests && b.Failed >= before.Failed && b.Cached >= before.Cached && b.Upgraded >= before.Upgraded {
		b.Requests, b.Failed, b.Cached = b.Requests-before.Requests, b.Failed-before.Failed, b.Cached-before.Cached
		b.Upgraded -= before.Upgraded
	}
	return b
}

// A Meter follows the readings of one balancer. The zero value is ready for use.
type Meter struct {
	at       time.Time // of the latest reading
	unrouted int64
	services map[string]*serviceMeter

	frontends map[string]*frontendMeter
}

type serviceMeter struct {
	latest               Backend
	servers              map[string]*serverMeter
	samples              []sample // of the window, the oldest first
	total                Counts
	responseTime         time.Duration
	answeredAt, failedAt time.Time // of the latest samples with an answer, and with a failure

	verdict   Verdict
	settledAt time.Time // Earlier failures are those of a problem that has ended.
	rhythm    rhythm
	streak    streak

	upgrades, interim bool // whether a request was ever upgraded, and whether most have an interim response

	waiting    int64     // requests without the beginning of a response
	abandoned  int64     // requests that were given up while waiting, since the latest answer
	stuck      time.Time // since when minWaiting are unanswered; zero if they are not
	waitsUntil time.Time // when a request last waited, as far as is known
	sentAt     time.Time // when a host last sent downloads
	hangs      bool
	stalls     map[netip.AddrPort]*stall
}

// A sample is what was counted between two readings.
type sample struct {
	from, to time.Time
	Counts
	answered, abandoned, unrouted int64
	servers                       []serverSample // those that have counted something
	hasDownloads                  bool
	stalls                        map[netip.AddrPort]stallSample
}

type serverSample struct {
	of               *serverMeter
	requests, failed int64
}

// Add takes a reading.
func (m *Meter) Add(now time.Time, r Reading) {
	unrouted := max(0, r.Unrouted-m.unrouted) // It is a difference of counters, so a fall need not be a restart.
	m.addFrontends(now, r.Frontends)
	m.services = keepKeys(m.services, r.Backends)
	for name, b := range r.Backends {
		s := m.services[name]
		switch {
		case s == nil:
			m.services[name] = newServiceMeter(b, Counts{})
		case now.Sub(m.at) > maxGap:
			m.services[name] = newServiceMeter(b, s.total)
		default:
			s.add(sample{from: m.at, to: now, unrouted: unrouted}, b)
		}
	}
	m.at, m.unrouted = now, r.Unrouted
}

// keepKeys deletes the meters of what a reading does not have any more. It never returns nil.
func keepKeys[K comparable, M, R any](meters map[K]M, reading map[K]R) map[K]M {
	if meters == nil {
		return make(map[K]M, len(reading))
	}
	maps.DeleteFunc(meters, func(name K, _ M) bool { _, there := reading[name]; return !there })
	return meters
}

// newServiceMeter starts from a reading. Nobody knows when its requests were made, so only those count that still wait.
func newServiceMeter(b Backend, total Counts) *serviceMeter {
	s := &serviceMeter{total: total}
	s.addServers(new(sample), b)
	for _, server := range s.servers {
		*server = serverMeter{waiting: server.waiting, check: server.check}
	}
	s.latest, s.responseTime = b, b.ResponseTime
	s.verdict = s.judge(time.Time{})
	return s
}

func (s *serviceMeter) add(one sample, b Backend) {
	if b.Requests < s.latest.Requests && s.waiting > 0 {
		s.waitsUntil = one.to.Add(hiddenWait)
	}
	grown := b.since(s.latest)
	one.Counts, one.answered = Counts{grown.Requests, grown.Failed}, grown.Cached
	s.addServers(&one, b)
	if b.TCP {
		one.answered = one.Requests - one.Failed // A connection that fails later is taken back then.
	}
	if b.ResponseTime > 0 {
		s.responseTime = b.ResponseTime
	}
	s.latest, s.total, s.samples = b, s.total.Plus(one.Counts), append(s.samples, one)
	for one.to.Sub(s.samples[0].to) >= window {
		for _, old := range s.samples[0].servers {
			old.of.requests, old.of.failed = old.of.requests-old.requests, old.of.failed-old.failed
		}
		s.samples[0] = sample{}
		s.samples = s.samples[1:]
	}
	s.follow(one)
}

// addServers adds the servers' part to a sample, and finds out how many requests wait. Open ones do not tell: WebSockets and downloads have
// had their answers.
func (s *serviceMeter) addServers(to *sample, b Backend) {
	s.servers = keepKeys(s.servers, b.Servers)
	s.followInformational(b)
	if s.waiting = b.Queued; b.TCP { // Connections may queue behind long ones that work.
		s.waiting = 0
	}
	for name, server := range b.Servers {
		before := s.latest.Servers[name]
		one, grown := s.servers[name], server.since(before)
		if one == nil {
			one = &serverMeter{}
			s.servers[name] = one
		}
		if !server.CheckIsPartial {
			one.check = server.Check
		}
		if b.TCP { // It has no responses to wait for.
			grown.Failed += grown.Retries
			grown.Answered = max(0, grown.Requests-grown.Failed)
		} else {
			var abandoned, upgrades int64
			if s.mayUpgrade() {
				upgrades = server.Open + b.since(s.latest).Upgraded
			}
			grown.Answered += one.upgraded(grown, upgrades)
			grown.Failed, abandoned = one.settle(grown, before.Open)
			s.waiting, to.abandoned, to.answered = s.waiting+one.waiting, to.abandoned+abandoned, to.answered+grown.Answered
			to.addProgress(grown, one.waiting)
			grown.Answered -= min(grown.Truncated, max(0, grown.Answered)) // They do not speak for the host.
		}
		if one.suspicion.add(to.to, grown.Answered, grown.Failed); server.Out || server.Addr != before.Addr {
			one.suspicion = suspicion{}
		}
		if grown.Requests != 0 || grown.Failed != 0 {
			one.requests, one.failed = one.requests+grown.Requests, one.failed+grown.Failed
			to.servers = append(to.servers, serverSample{one, grown.Requests, grown.Failed})
		}
	}
}

// mayUpgrade reports whether an open request with a 1xx counts as answered. The counters do not tell a WebSocket from a request that hangs
// after an interim response, so the service's earlier requests decide.
func (s *serviceMeter) mayUpgrade() bool { return s.upgrades || !s.interim }

// followInformational learns what a 1xx of the service means.
func (s *serviceMeter) followInformational(b Backend) {
	ended, informational := b.Requests, int64(0)
	for _, server := range b.Servers {
		ended, informational = ended-server.Open, informational+max(0, server.Informational-server.Open)
	}
	before := s.mayUpgrade()
	if s.upgrades = s.upgrades || b.Upgraded > 0; ended >= minFailures {
		s.interim = 2*informational > ended
	}
	if s.mayUpgrade() && !before {
		for _, server := range s.servers {
			server.waiting = 0 // They may be WebSockets.
		}
	}
}

// Stats are the figures of a service for metrics.
type Stats struct {
	// Counts only grow, whatever happens to the balancer's counters.
	Counts
	// Waiting requests have not got the beginning of a response yet.
	Waiting int64
	Outage  bool
	// FailingHosts is the number of those that are [Host.Failing].
	FailingHosts int
}

// Plus returns the figures of two services together.
func (s Stats) Plus(o Stats) Stats {
	return Stats{s.Counts.Plus(o.Counts), s.Waiting + o.Waiting, s.Outage || o.Outage, s.FailingHosts + o.FailingHosts}
}

// isCurrent reports whether the latest reading still says something about now.
func (m *Meter) isCurrent(now time.Time) bool { return m.services != nil && now.Sub(m.at) <= TTL }

// Stats returns those of each service; nil if there is no current reading.
func (m *Meter) Stats(now time.Time) map[string]Stats {
	if !m.isCurrent(now) {
		return nil
	}
	all := make(map[string]Stats, len(m.services))
	for name, s := range m.services {
		all[name] = Stats{s.total, s.waiting, s.verdict.IsOutage(), s.failingHosts()}
	}
	return all
}

// Services returns the figures of the last minute; nil if there is no current reading.
func (m *Meter) Services(now time.Time) map[string]Service {
	if !m.isCurrent(now) {
		return nil
	}
	all := make(map[string]Service, len(m.services))
	for name, s := range m.services {
		sum := s.minute()
		one := Service{Verdict: s.verdict, LeftOver: s.rhythm.isLeftOver(), Counts: sum.Counts, Hosts: s.hosts()}
		if one.Counts != (Counts{}) { // The text of an idle service never changes.
			one.Seconds = max(1, int(sum.to.Sub(sum.from).Round(time.Second)/time.Second))
		}
		all[name] = one
	}
	return all
}

func (s *serviceMeter) failingHosts() (n int) {
	for name, server := range s.latest.Servers {
		if (s.servers[name].suspicion.confirmed || server.isOutlier()) && server.Addr.IsValid() {
			n++
		}
	}
	return n
}

func (s *serviceMeter) hosts() map[netip.AddrPort]Host {
	hosts := map[netip.AddrPort]Host{}
	for name, server := range s.latest.Servers {
		h, counted := hosts[server.Addr], s.servers[name]
		h.Counts = h.Plus(Counts{counted.requests, counted.failed})
		h.Check = max(h.Check, counted.check)
		h.Failing = h.Failing || counted.suspicion.confirmed
		if t := s.stalls[server.Addr]; t != nil {
			h.Progress = min(t.progress, Pausing) // The difference changes too often to be published.
		}
		if server.isOutlier() {
			h.Failing = true
			h.Outlier = server.Outlier
		}
		if server.Addr.IsValid() && h != (Host{}) {
			hosts[server.Addr] = h
		}
	}
	return hosts
}
