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

// A year runs the schedule of all nodes for one name, against a CA that counts and never limits.
type year struct {
	weather
	now            time.Time
	nodes          []*simNode
	request        https.Request
	orders         int
	issued, failed []time.Time
	expired        time.Duration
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
	if y.isDNSMoved {
		y.failed = append(y.failed, y.now)
	}
	switch {
	case y.diesEarly:
		return o
	case y.isDNSMoved:
		return f.failed(o, failure{words: "404", isUnsigned: true})
	}
	o = finalizing(o, y.now)
	y.issued = append(y.issued, y.now)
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
	if y.setsRoute || y.renews {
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

// peak returns the most events in any period.
func peak(times []time.Time, period time.Duration) (most int) {
	first := 0
	for i, t := range times {
		for t.Sub(times[first]) >= period {
			first++
		}
		most = max(most, i-first+1)
	}
	return most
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
		{"20 days of deaths after signing", often, during(60, 80, weather{restarts: true, diesSigning: true}), 19, false},
		{"DNS moved for 25 days", day, during(60, 85, weather{isDNSMoved: true}), 37, false},
		{"DNS moved for good", day, during(1, 365, weather{isDNSMoved: true}), 365, true},
		{"DNS moved and two sides", day, during(1, 365, weather{isDNSMoved: true, sides: 2}), 730, true},
		{"CA down for 10 days", day, during(59, 69, weather{isCADown: true}), 7, false},
		{"one node has Internet access", day, during(0, 365, weather{isOneOnline: true}), 7, false},
		{"route set in a loop", often, during(0, 365, weather{setsRoute: true}), 7, false},
		{"route set in a loop and DNS moved", often, during(1, 365, weather{setsRoute: true, isDNSMoved: true}), 1100, true},
		{"renew in a loop", often, during(0, 365, weather{renews: true}), 159, false},
	} {
		for _, size := range []int{3, 5} {
			t.Run(fmt.Sprint(tc.name, "/", size), func(t *testing.T) {
				y := &year{now: newYear}
				for _, name := range ranked(shop, "a", []string{"b", "c", "d", "e"}[:size-1], nil) {
					y.nodes = append(y.nodes, &simNode{name: name})
				}
				y.live(tc.period, tc.forecast)
				perWeek := peak(y.issued, 7*day)
				perHour := peak(y.failed, time.Hour)
				t.Logf("%d orders, %d certificates (%d in a week), %d failed validations (%d in an hour), expired for %v",
					y.orders, len(y.issued), perWeek, len(y.failed), perHour, y.expired)
				if y.orders > tc.maxOrders || perWeek >= 5 || perHour >= 5 || y.expired > 0 != tc.expires {
					t.Errorf("want at most %d orders, 4 in a week and 4 in an hour, and expiry: %v", tc.maxOrders, tc.expires)
				}
			})
		}
	}
}
