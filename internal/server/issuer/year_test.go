package issuer

import (
	"cmp"
	"crypto/x509"
	"flag"
	"fmt"
	"strconv"
	"testing"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/test/testca"
)

var newYear = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// weather is what goes wrong at one time.
type weather struct {
	// sides is the number of parts of the cluster. The first two have a load balancer.
	sides                  int
	isDNSMoved, isCADown   bool
	isOneOnline            bool
	restarts               bool
	diesEarly, diesSigning bool
	setsRoute, renews      bool
	// The CA has these incidents.
	isBusy, signingFails, downloadsFail, revokes bool
}

// A register is a key that the last writer wins.
type register[T current | https.Order] struct {
	value   T
	written time.Time
}

type simNode struct {
	name        string
	certificate register[current]
	order       register[https.Order]
	seen        sighting
	login       login
}

// A year runs the schedule of all nodes for one name, against a CA with the limits of Let's Encrypt.
type year struct {
	weather
	now                             time.Time
	nodes                           []*simNode
	request                         https.Request
	limits                          *testca.Limits
	orders, issued, failed, limited int
	// heldUntil is the latest Retry-After of a limit, and early counts the orders before it.
	heldUntil time.Time
	early     int
	expired   time.Duration
}

func (y *year) side(i int) int { return i % max(y.sides, 1) }

func (y *year) replicate() {
	for i, from := range y.nodes {
		for k, to := range y.nodes {
			if y.side(i) == y.side(k) {
				to.certificate.merge(&from.certificate)
				to.order.merge(&from.order)
			}
		}
	}
}

func (r *register[T]) merge(other *register[T]) {
	if other.written.After(r.written) {
		*r = *other
	}
}

func (y *year) factsOf(i int) facts {
	n := y.nodes[i]
	f := facts{
		now: y.now, name: shop, ca: testCA, node: n.name, isCutOff: y.side(i) > 1,
		current: n.certificate.value, stored: n.order.value, request: y.request, login: n.login,
	}
	if y.revokes && f.current.leaf != nil {
		f.current.advice = advice{start: f.current.leaf.NotBefore.Add(-time.Hour), end: f.current.leaf.NotBefore.Add(-time.Minute), given: y.now}
	}
	for k, other := range y.nodes {
		if y.side(k) != y.side(i) {
			f.missing = append(f.missing, other.name)
		} else if k != i {
			f.alive = append(f.alive, other.name)
		}
	}
	n.seen = n.seen.update(f.situation(), y.now)
	f.since = n.seen.since
	return f
}

// step returns when a node has to look again.
func (y *year) step(i int) time.Time {
	n := y.nodes[i]
	f := y.factsOf(i)
	s := f.next()
	switch s.action {
	case wait:
		return s.at
	case logIn:
		n.login = login{at: y.now}
		if y.isCADown || y.isOneOnline && i != len(y.nodes)-1 {
			n.login.failure.words = "timeout"
		}
	case record:
		n.order = register[https.Order]{s.order, y.now}
	case attempt:
		n.order = register[https.Order]{y.attempt(n, f, s.order), y.now}
	}
	y.now = y.now.Add(time.Millisecond)
	y.replicate()
	return y.now
}

func (y *year) attempt(n *simNode, f facts, o https.Order) https.Order {
	y.orders++
	refuse := func(kind string, status int, detail string, retryAfter time.Duration) failure {
		return explain(caError{Problem: *testca.Problem(kind, status, detail), retryAt: y.now.Add(retryAfter)}, n.name)
	}
	if y.now.Before(y.heldUntil) {
		y.early++
	}
	detail, wait := y.limits.Check(string(shop), y.now)
	switch {
	case y.isBusy:
		return f.failed(o, refuse("rateLimited", 503, "busy", 2*time.Second))
	case wait > 0:
		y.limited++
		y.heldUntil = y.now.Add(wait)
		return f.failed(o, refuse("rateLimited", 429, detail, wait))
	case y.isDNSMoved:
		y.failed++
		y.limits.Fail(y.now)
	}
	switch {
	case y.diesEarly:
		return o
	case y.isDNSMoved:
		return f.failed(o, failure{words: "404"})
	}
	o = finalizing(o, y.now)
	fault := refuse("serverInternal", 500, "down", time.Minute)
	if y.signingFails {
		return f.failed(o, fault)
	}
	y.issued++
	y.limits.Issue(y.now)
	if y.downloadsFail {
		fault.isSigned = true
		return f.failed(o, fault)
	}
	if y.diesSigning {
		return o
	}
	c := current{id: strconv.Itoa(y.orders), ca: testCA, leaf: &x509.Certificate{NotBefore: y.now, NotAfter: y.now.Add(90 * day)}}
	n.certificate = register[current]{c, y.now}
	return succeeded(o, c.id, y.now)
}

// live has the weather change once in each period.
func (y *year) live(period time.Duration, forecast func(age time.Duration) weather) {
	for age := time.Duration(0); age < 365*day; age += period {
		previous := y.weather
		y.weather = forecast(age)
		if y.sides != previous.sides {
			y.replicate()
		}
		y.disturb()
		for end := newYear.Add(age + period); y.now.Before(end); {
			next := end
			for i := range y.nodes {
				next = earlier(next, y.step(i))
			}
			y.now = later(y.now, next)
		}
		if y.now.After(y.nodes[0].certificate.value.leaf.NotAfter) {
			y.expired += period
		}
	}
}

func (y *year) disturb() {
	if y.setsRoute && !y.nodes[0].order.value.KeepsFailing() || y.renews {
		y.request = https.Request{ID: strconv.FormatInt(y.now.Unix(), 10)}
	}
	if y.renews {
		y.request.Replaces = y.nodes[0].certificate.value.id
	}
	if y.restarts {
		for _, n := range y.nodes {
			n.seen = sighting{}
			n.login = login{}
		}
	}
}

var yearPeriod = flag.Duration("year.period", 0, "how often TestYear restarts, flaps and repeats a request, such as 1m")

func TestYear(t *testing.T) {
	during := func(from, to int, w weather) func(time.Duration) weather {
		return func(age time.Duration) weather {
			if age < time.Duration(from)*day || age >= time.Duration(to)*day {
				return weather{}
			}
			return w
		}
	}
	often := cmp.Or(*yearPeriod, 4*time.Hour)
	incident := func(age time.Duration) weather {
		return weather{signingFails: age >= 60*day && age < 60*day+2*time.Hour}
	}
	flapping := func(age time.Duration) weather {
		if age/often%7 == 0 {
			return weather{}
		}
		return weather{sides: 5}
	}
	for _, tc := range []struct {
		name      string
		period    time.Duration
		forecast  func(time.Duration) weather
		maxOrders int
		expires   bool
	}{
		{"calm", day, during(0, 0, weather{}), 7, false},
		{"two sides", day, during(1, 365, weather{sides: 2}), 13, false},
		{"each node alone", day, during(1, 365, weather{sides: 5}), 28, false},
		{"flapping", often, flapping, 13, false},
		{"restarts", often, during(0, 365, weather{restarts: true}), 7, false},
		{"20 days of deaths in validation", often, during(60, 80, weather{restarts: true, diesEarly: true, isDNSMoved: true}), 31, false},
		{"20 days of deaths after signing", often, during(60, 80, weather{restarts: true, diesSigning: true}), 23, false},
		{"DNS moved for 25 days", day, during(60, 85, weather{isDNSMoved: true}), 37, false},
		{"DNS moved for good", day, during(1, 365, weather{isDNSMoved: true}), 365, true},
		{"DNS moved and two sides", day, during(1, 365, weather{isDNSMoved: true, sides: 2}), 730, true},
		{"CA down for 10 days", day, during(59, 69, weather{isCADown: true}), 7, false},
		{"CA busy for 3 days", day, during(59, 62, weather{isBusy: true}), 100, false},
		{"no signing for 2 hours", time.Hour, incident, 30, false},
		{"no signing for 3 days", day, during(59, 62, weather{signingFails: true}), 80, false},
		{"no downloads for 20 days", day, during(60, 80, weather{downloadsFail: true}), 23, false},
		{"each certificate is revoked for 20 days", day, during(30, 50, weather{revokes: true}), 25, false},
		{"one node has Internet access", day, during(0, 365, weather{isOneOnline: true}), 7, false},
		{"route set in a loop", often, during(0, 365, weather{setsRoute: true}), 7, false},
		{"route set in a loop and DNS moved", often, during(1, 365, weather{setsRoute: true, isDNSMoved: true}), 450, true},
		{"renew in a loop", often, during(0, 365, weather{renews: true}), 530, false},
	} {
		for _, size := range []int{3, 5} {
			t.Run(fmt.Sprint(tc.name, "/", size), func(t *testing.T) {
				y := &year{now: newYear, limits: testca.NewLimits()}
				for _, name := range ranked(shop, "a", []string{"b", "c", "d", "e"}[:size-1], nil) {
					y.nodes = append(y.nodes, &simNode{name: name})
				}
				y.live(tc.period, tc.forecast)
				t.Logf("%d orders, %d certificates, %d failed validations, %d limited, expired for %v",
					y.orders, y.issued, y.failed, y.limited, y.expired)
				if y.orders > tc.maxOrders || y.expired > 0 != tc.expires {
					t.Errorf("want at most %d orders, and expiry: %v", tc.maxOrders, tc.expires)
				}
				isAttended := y.request.ID != ""
				if y.limited > 0 && !isAttended || y.early > 0 || y.limits.IsPaused {
					t.Errorf("the limits are exceeded: %d orders before Retry-After; paused: %v", y.early, y.limits.IsPaused)
				}
			})
		}
	}
}
