package compare

import (
	"math"
	"slices"
	"time"
)

// A dayGroup selects the sums that a day counts for.
type dayGroup int

const (
	shortFault dayGroup = iota // A host is broken. These five days share shortLimit.
	otherFault                 // A host is broken.
	noFault                    // No host is broken. The limit is what round robin loses, with room for chance.
	overload                   // Every load balancer must lose requests, so the day is in no sum.
)

const (
	shortLimit = 30
	noLimit    = math.MaxInt
	ms         = time.Millisecond
)

// A badDay is what happens to the four hosts, and the traffic meanwhile.
type badDay struct {
	key, name string
	group     dayGroup
	limit     int     // the most requests that Rollcall may lose
	phases    []phase // Only the losses of the last one count.
}

// counted returns the traffic whose losses count.
func (d badDay) counted() traffic { return d.phases[len(d.phases)-1].traffic }

// calmDays returns the days with at most 40 requests a second.
func calmDays() []badDay {
	return slices.DeleteFunc(slices.Clone(badDays), func(d badDay) bool { return d.counted().rate > 40 })
}

// A phase sends traffic while hosts change. A fault lasts until the host's next change, or the end of the day.
type phase struct {
	changes []change
	traffic traffic
}

// A change gives some hosts a fault, at a time from the start of its phase.
type change struct {
	at    time.Duration
	hosts []int
	fault fault
}

var (
	oneHost  = []int{0}
	twoHosts = []int{0, 1}
	allHosts = []int{0, 1, 2, 3}
	// With limited hosts, 100 requests a second are full load.
	limited = fault{capacity: 25}
)

// with is a phase that starts with a fault.
func with(hosts []int, f fault, t traffic) phase { return phase{[]change{{0, hosts, f}}, t} }

// without is a phase in which some hosts leave, because their checks fail.
func without(hosts ...int) phase {
	return with(hosts, fault{check: 503}, traffic{seconds: 2, rate: 20})
}

var badDays = []badDay{
	{"503", "two answer 503, and so do their checks", shortFault, noLimit, []phase{
		with(twoHosts, fault{page: 503, check: 503}, traffic{seconds: 4, rate: 20, isEven: true}),
	}},
	{"500", "two answer 500, and so do their checks", shortFault, noLimit, []phase{
		with(twoHosts, fault{page: 500, check: 500}, traffic{seconds: 4, rate: 20, isEven: true}),
	}},
	{"close", "two close connections without an answer", shortFault, noLimit, []phase{
		with(twoHosts, fault{page: closes, check: closes}, traffic{seconds: 4, rate: 20, isEven: true}),
	}},
	{"hang", "two hang", shortFault, noLimit, []phase{
		with(twoHosts, fault{page: hangs, check: hangs}, traffic{seconds: 5, rate: 20, isEven: true}),
	}},
	{"quiet", "one answers 503, but its check passes", shortFault, noLimit, []phase{
		with(oneHost, fault{page: 503}, traffic{seconds: 9, rate: 20, isEven: true}),
	}},
	{"minute", "one answers 500 for a minute, but its check passes", otherFault, 30, []phase{
		with(oneHost, fault{page: 500}, traffic{seconds: 60, rate: 20, work: 20 * ms}),
	}},
	{"flaky", "one fails 30 % of its requests", otherFault, 25, []phase{
		with(oneHost, fault{page: 500, spared: 0.7}, traffic{seconds: 15, rate: 40, work: 20 * ms}),
	}},
	{"slow", "one is ten times slower; answers after 0.7 s are lost", otherFault, noLimit, []phase{
		with(oneHost, fault{slowdown: 10}, traffic{seconds: 9, rate: 20, work: 150 * ms, late: 700 * ms}),
	}},
	{"stuck", "one hangs, but its check passes", otherFault, 15, []phase{
		with(oneHost, fault{page: hangs}, traffic{seconds: 9, rate: 20, work: 20 * ms}),
	}},
	{"power", "one loses power, and its packets are dropped", otherFault, 15, []phase{
		with(oneHost, fault{isOff: true}, traffic{seconds: 9, rate: 20, work: 20 * ms}),
	}},
	{"refuse", "two refuse connections", otherFault, 3, []phase{
		with(twoHosts, fault{refuses: true}, traffic{seconds: 9, rate: 20, isEven: true}),
	}},
	{"busyhang", "two hang, at 200 requests per second", otherFault, 90, []phase{
		with(twoHosts, fault{page: hangs, check: hangs}, traffic{seconds: 4, rate: 200, work: 50 * ms}),
	}},
	{"busy500", "one answers 500 at 200 requests per second, but its check passes", otherFault, 50, []phase{
		with(oneHost, fault{page: 500}, traffic{seconds: 6, rate: 200, work: 50 * ms}),
	}},
	{"noisy", "one answers 500, while 2 % of the requests fail everywhere", otherFault, 50, []phase{
		with(oneHost, fault{page: 500}, traffic{seconds: 9, rate: 100, work: 50 * ms, bad: 0.02}),
	}},
	{"pair", "one of only two answers 500, but its check passes", otherFault, 20, []phase{
		without(2, 3),
		with(oneHost, fault{page: 500}, traffic{seconds: 9, rate: 20, work: 20 * ms}),
	}},
	{"last", "one recovers as the others' checks fail", noFault, 0, []phase{
		{[]change{
			{0, oneHost, fault{page: 500}},
			{3000 * ms, oneHost, fault{}},
			{3000 * ms, []int{1, 2, 3}, fault{check: 503}},
		}, traffic{seconds: 7, rate: 20, countsFrom: 3200 * ms}},
	}},
	{"sockets", "90 WebSockets and a new host, at 60 % load", noFault, 3, []phase{
		without(3),
		{traffic: traffic{webSockets: 90}},
		with(allHosts, fault{}, traffic{seconds: 4, rate: 20}),
		with(allHosts, limited, traffic{seconds: 9, rate: 60}),
	}},
	{"doubled", "90 WebSockets and two new hosts, at 70 % load", noFault, 3, []phase{
		without(2, 3),
		{traffic: traffic{webSockets: 90}},
		with(allHosts, fault{}, traffic{seconds: 4, rate: 20}),
		with(allHosts, limited, traffic{seconds: 9, rate: 70}),
	}},
	{"cold", "a new host with a cold cache, at 80 % load", noFault, 3, []phase{
		without(3),
		{[]change{
			{0, []int{0, 1, 2}, limited},
			{0, []int{3}, fault{capacity: limited.capacity, slowdown: 20, warmUp: 6000 * ms}},
		}, traffic{seconds: 3, rate: 40, work: 50 * ms}},
		{traffic: traffic{seconds: 7, rate: 80, work: 50 * ms}},
	}},
	{"reports", "a tenth of the requests take 2 s, at 80 % load", noFault, 3, []phase{
		with(allHosts, limited, traffic{seconds: 9, rate: 80, reports: 0.1}),
	}},
	{"delay", "all pages and checks take 1.5 s", noFault, 0, []phase{
		with(allHosts, fault{delay: 1500 * ms}, traffic{seconds: 9, rate: 20, isEven: true}),
	}},
	{"pause", "all pause once for 1.5 s", noFault, 0, []phase{
		with(allHosts, fault{pause: 1500 * ms}, traffic{seconds: 4, rate: 20}),
	}},
	{"checks", "all checks fail", noFault, 0, []phase{
		with(allHosts, fault{check: 500}, traffic{seconds: 5, rate: 20}),
	}},
	{"database", "after a shared database returns, at 80 % load", noFault, 3, []phase{
		{[]change{
			{0, []int{0}, fault{page: 500}},
			{300 * ms, []int{1}, fault{page: 500}},
			{600 * ms, []int{2}, fault{page: 500}},
			{900 * ms, []int{3}, fault{page: 500}},
			{3000 * ms, []int{0}, limited},
			{3300 * ms, []int{1}, limited},
			{3600 * ms, []int{2}, limited},
			{3900 * ms, []int{3}, limited},
		}, traffic{seconds: 10, rate: 80, countsFrom: 4100 * ms}},
	}},
	{"pairurl", "only two hosts and a bad URL, at 70 % load", noFault, 3, []phase{
		without(2, 3),
		with(twoHosts, limited, traffic{seconds: 9, rate: 39, bad: 0.1}),
	}},
	{"url", "a third of the requests are for a bad URL, at 70 % load", noFault, 3, []phase{
		with(allHosts, limited, traffic{seconds: 9, rate: 105, bad: 1.0 / 3}),
	}},
	{"crawler", "a crawler repeats a bad URL, at 80 % load", noFault, 3, []phase{
		with(allHosts, limited, traffic{seconds: 9, rate: 80, hasCrawler: true}),
	}},
	{"sticky", "a sticky client repeats a bad URL, at 80 % load", noFault, 3, []phase{
		with(allHosts, limited, traffic{seconds: 9, rate: 80, hasCrawler: true, isSticky: true}),
	}},
	{"overload", "130 % load, so about 220 must fail", overload, 260, []phase{
		with(allHosts, limited, traffic{seconds: 9, rate: 130}),
	}},
}
