package e2e

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/node"
	"rollcall/internal/node/nodetest"
	"rollcall/lbsync/drain"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// answersTimeout is more than a balancer needs to notice a change and report it.
const answersTimeout = 30 * time.Second

// An answersSite has one balancer, the host that all questions are about, and one more.
type answersSite struct {
	*keptBalancer
	t           *testing.T // of the present case
	url         string
	client      *client.Client
	host, other *countingHost
}

// A hostCase says what has to be true of the host, and what each command and the page have to say then.
type hostCase struct {
	name string
	at   []string // balancers
	make func(*answersSite)

	getsRequests, hasRequest bool
	// traffic is what explain and status say; word is what pool and the page say; why is the balancer's last line there.
	traffic, word, why string
	// The exit codes of applied, without a flag, with --healthy and with --gone.
	applied, healthy, gone int
}

var (
	withChecks = []string{"haproxy"}
	anyKind    = []string{"haproxy", "nginx"}
)

var hostCases = []hostCase{
	{
		name: "registered", at: anyKind, make: func(*answersSite) {},
		getsRequests: true, traffic: "active", word: "up", why: "sends it requests", gone: 5,
	},
	{
		name: "drained", at: anyKind, make: (*answersSite).drain,
		traffic: "none", word: "drain", why: "sends it no new requests", applied: 5, healthy: 5,
	},
	{
		name: "drained with a request", at: anyKind, make: func(s *answersSite) { s.hold(); s.drain() },
		hasRequest: true, traffic: "draining", word: "drain", why: "sends it no new requests", applied: 5, healthy: 5, gone: 5,
	},
	{
		name: "fails the check", at: withChecks, make: func(s *answersSite) { s.host.failsCheck.Store(true) },
		traffic: "unhealthy", word: "unhealthy", why: "fails the health check", healthy: 5, gone: 5,
	},
	{
		name: "a replica", at: []string{"database"}, make: func(s *answersSite) { s.host.failsCheck.Store(true) },
		traffic: "standby", word: "standby", why: "as a replica", healthy: 5, gone: 5,
	},
	{
		name: "a backup", at: anyKind, make: func(s *answersSite) { s.set(`"backup":true`) },
		traffic: "standby", word: "standby", why: "as a backup", gone: 5,
	},
	{
		name: "a backup that is needed", at: withChecks, make: func(s *answersSite) { s.set(`"backup":true`); s.other.failsCheck.Store(true) },
		getsRequests: true, traffic: "active", word: "up", why: "sends it requests", gone: 5,
	},
	{
		name: "says down", at: anyKind, make: func(s *answersSite) { s.set(`"state":"down"`) },
		traffic: "none", word: "down", why: "sends it no new requests", applied: 5, healthy: 5,
	},
	{
		name: "says down, and is the last", at: anyKind, make: func(s *answersSite) {
			nodetest.Set(s.t, s.client, drain.Key(s.other.key), "")
			s.set(`"state":"down"`)
		}, getsRequests: true, traffic: "active", word: "held", why: "sends it requests", healthy: 5, gone: 5,
	},
	{
		name: "drained while lbsync is dead", at: anyKind, make: func(s *answersSite) {
			s.lbsync.Stop(s.t, syscall.SIGKILL)
			s.drain()
		}, getsRequests: true, word: "drain", why: "stopped reporting", applied: 5, healthy: 5, gone: 7,
	},
}

// In each situation, what every command and the page say of a host agrees with the requests that it counts.
func TestOneAnswer(t *testing.T) {
	runsLong(t)
	var group sync.WaitGroup // They wait far more than they compute.
	for kind, check := range map[string]string{"haproxy": "/healthz", "database": "/primary", "nginx": ""} {
		group.Go(func() { t.Run(kind, func(t *testing.T) { testOneAnswer(t, kind, check) }) })
	}
	group.Wait()
}

func testOneAnswer(t *testing.T, kind, check string) {
	t.Helper()
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	log, _ := lbtest.NewLog(t)
	s := &answersSite{url: n.URL(), client: nodetest.NewClient(t, n.URL()), host: newCountingHost(t, 1), other: newCountingHost(t, 0)}
	s.keptBalancer = newKeptBalancer(t, log, "lb1", check, s.url)
	for _, want := range hostCases {
		if slices.Contains(want.at, kind) && !t.Failed() {
			t.Run(want.name, func(t *testing.T) {
				s.reset(t)
				s.t = t
				want.make(s)
				s.verify(t, want)
			})
		}
	}
}

// reset puts both hosts into service. They get requests as soon as undrain says so.
func (s *answersSite) reset(t *testing.T) {
	t.Helper()
	for _, h := range []*countingHost{s.other, s.host} {
		h.failsCheck.Store(false)
		nodetest.Set(t, s.client, h.key, h.addr)
		for _, args := range [][]string{{"undrain", h.key}, {"applied", h.key, "--healthy"}} {
			if code, out := s.ask(t.Context(), args...); code != 0 {
				t.Fatalf("%v: %d: %s", args, code, out)
			}
		}
		if !s.reaches(t.Context(), h) {
			t.Fatalf("%s is called healthy, and gets no request", h.name)
		}
	}
}

func (s *answersSite) ask(ctx context.Context, args ...string) (code int, output string) {
	return ask(ctx, append(args, "--endpoints", s.url)...)
}

func (s *answersSite) set(field string) {
	nodetest.Set(s.t, s.client, s.host.key, fmt.Sprintf(`{"addr":%q,%s}`, s.host.addr, field))
}

func (s *answersSite) drain() {
	t := s.t
	if code, out := s.ask(t.Context(), "drain", s.host.key); code != 0 {
		t.Fatal(out)
	}
}

// hold has the host work on a request until the test ends.
func (s *answersSite) hold() {
	t := s.t
	var visitors sync.WaitGroup
	t.Cleanup(func() {
		s.host.hurries.Store(true)
		visitors.Wait()
		s.host.hurries.Store(false)
	})
	s.other.hurries.Store(true)
	answered := make(chan struct{}, 1)
	answered <- struct{}{}
	lbtest.Eventually(t, answersTimeout, "the host has a request", func() bool {
		select {
		case <-answered: // by the other host
			visitors.Go(func() { s.visit(context.WithoutCancel(t.Context()), time.Hour); answered <- struct{}{} })
		default:
		}
		return s.host.open.Load() > 0
	})
}

func (s *answersSite) verify(t *testing.T, want hostCase) {
	t.Helper()
	var wrong []string
	defer func() {
		if t.Failed() {
			t.Log(strings.Join(wrong, "\n"))
		}
	}()
	pollSlowly(t, answersTimeout, "all agree", func() bool {
		wrong = s.disagreements(t, want)
		return wrong == nil
	})
	var waits sync.WaitGroup
	for flag, code := range map[string]int{"--min=1": want.applied, "--healthy": want.healthy, "--gone": want.gone} {
		limit := 3 * time.Second // Long enough for an answer.
		if code == 0 {
			limit = answersTimeout
		}
		waits.Go(func() {
			if got, out := s.ask(t.Context(), "applied", s.host.key, flag, "--timeout", limit.String()); got != code {
				t.Errorf("applied %s: exit code %d, want %d: %s", flag, got, code, out)
			}
		})
	}
	waits.Wait()
	if want.name == "a replica" {
		if code, out := s.ask(t.Context(), "undrain", s.host.key, "--wait", answersTimeout.String()); code != 0 {
			t.Errorf("undrain --wait: %d: %s", code, out)
		}
	}
	before, has := s.host.visits.Load(), s.host.open.Load() > 0
	s.reaches(t.Context(), s.host)
	if gets := s.host.visits.Load() > before; gets != want.getsRequests || has != want.hasRequest {
		t.Errorf("the host gets requests: %v, has one: %v", gets, has)
	}
}

// disagreements returns what those that do not wait say otherwise than the situation.
func (s *answersSite) disagreements(t *testing.T, want hostCase) (wrong []string) {
	t.Helper()
	expect := func(who, text, pattern string, is bool) {
		if regexp.MustCompile(pattern).MatchString(text) != is {
			wrong = append(wrong, fmt.Sprintf("%s: %q is to match: %v\n%s", who, pattern, is, text))
		}
	}
	isSilent := want.traffic == ""
	_, pool := s.ask(t.Context(), "pool", "/frontends")
	expect("pool", pool, `(?m)^fe1 +\S+ +`+want.word+` `, true)
	expect("pool", pool, `(?m)^fe1( +\S+){4} +lb1 \S+(  |$)`, want.getsRequests && !isSilent) // without a remark
	expect("pool", pool, `(?m)^fe1 .* lb1 \S+ \(unknown\)`, isSilent)
	_, why := s.ask(t.Context(), "why", s.host.key)
	expect("why", why, `lb1 .*`+want.why+`.*\n(?:[^l\n]*(?:l[^b][^l\n]*)*\n)*$`, true)
	page := nodetest.Answer(t, http.MethodGet, s.url+"/ui/host?key="+s.host.key, "")
	expect("the page", page, `<dt>State<dd[^>]*>`+want.word, true)
	expect("the page", page, `You can stop it now`, want.word == "drain" && want.gone == 0)
	if isSilent {
		return wrong
	}
	_, explained := ask(t.Context(), "lbsync", "explain", s.host.key, "--status", "http://"+s.status)
	expect("explain", explained, `: `+want.traffic+`: `, true)
	_, status := ask(t.Context(), "lbsync", "status", "--output", "json", "--status", "http://"+s.status)
	expect("status", status, `"addr":"`+s.host.addr+`"[^}]*"traffic":"`+want.traffic+`"`, true)
	working := strings.Count(status, `"traffic":"active"`) + strings.Count(status, `"traffic_reason":"backup"`)
	metrics := nodetest.Answer(t, http.MethodGet, "http://"+s.status+"/metrics", "")
	expect("metrics", regexp.MustCompile(`(?m)^rollcall_lbsync_target_working_servers.*`).FindString(metrics), fmt.Sprintf(` %d$`, working), true)
	return wrong
}

// After a reload HAProxy has every server up until its first check. That is not healthy.
func TestUncheckedIsNotHealthy(t *testing.T) {
	runsLight(t)
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	c := nodetest.NewClient(t, n.URL())
	log, _ := lbtest.NewLog(t)
	works := newCountingHost(t, 0)
	hangs := lbtest.Serve(t, "127.0.3.9:"+lbtest.FreePort(t), func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	nodetest.Set(t, c, works.key, works.addr)
	nodetest.Set(t, c, "/frontends/hangs", hangs)
	b := newKeptBalancer(t, log, "lb1", "/healthz", n.URL())
	if code, out := ask(t.Context(), "applied", works.key, "--healthy", "--endpoints", n.URL()); code != 0 {
		t.Fatal(out)
	}
	b.reload(t)
	if code, out := ask(t.Context(), "applied", "/frontends/hangs", "--healthy", "--timeout=5s", "--endpoints", n.URL()); code == 0 {
		t.Error(out)
	}
	for _, args := range [][]string{{"rm", works.key}, {"applied", works.key, "--gone"}} {
		if code, out := ask(t.Context(), append(args, "--endpoints", n.URL())...); code != 0 {
			t.Fatal(out)
		}
	}
	b.reload(t) // lbsync marks the last server up before its first check, to be able to fail open.
	if code, out := ask(t.Context(), "applied", "/frontends/hangs", "--healthy", "--timeout=5s", "--endpoints", n.URL()); code == 0 {
		t.Error("the last host:", out)
	}
}
