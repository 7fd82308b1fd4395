package e2e

import (
	"cmp"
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

	"rollcall/internal/model/drain"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// answersTimeout is more than a balancer needs to notice a change and report it.
const answersTimeout = 30 * time.Second

// An answersSite has one balancer, the host that all questions are about, and one more.
type answersSite struct {
	*site
	lb          *testsite.Balancer
	t           *testing.T // of the present case
	host, other *host
}

// A hostCase says what has to be true of the host, and what each command and the page have to say then.
type hostCase struct {
	name string
	at   []string // balancers
	make func(*answersSite)

	failsCheck, getsRequests, hasRequest bool
	// traffic is what explain and status say; word is what pool and the page say; why is the balancer's last line there.
	traffic, word, why string
	// The exit codes of applied, without a flag, with --healthy and with --gone.
	applied, healthy, gone int
}

var (
	withChecks = []string{"haproxy"}
	anyKind    = []string{"haproxy", "nginx"}
	anySetUp   = []string{"haproxy", "nginx", "by hand"}
)

var hostCases = []hostCase{
	{
		name: "registered", at: anySetUp, make: func(*answersSite) {},
		getsRequests: true, traffic: "active", word: "up", why: "sends it requests", gone: 5,
	},
	{
		name: "drained", at: anySetUp, make: (*answersSite).drain,
		traffic: "none", word: "drain", why: "sends it no new requests", applied: 5, healthy: 5,
	},
	{
		name: "drained with a request", at: anyKind, make: func(s *answersSite) { s.hold(); s.drain() },
		hasRequest: true, traffic: "draining", word: "drain", why: "sends it no new requests", applied: 5, healthy: 5, gone: 5,
	},
	{
		name: "fails the check", at: withChecks, make: func(*answersSite) {}, failsCheck: true,
		traffic: "unhealthy", word: "unhealthy", why: "fails the health check", healthy: 5, gone: 5,
	},
	{
		name: "a replica", at: []string{"database"}, make: func(*answersSite) {}, failsCheck: true,
		traffic: "standby", word: "standby", why: "as a replica", healthy: 5, gone: 5,
	},
	{
		name: "a backup", at: anyKind, make: func(s *answersSite) { s.set(`"backup":true`) },
		traffic: "standby", word: "standby", why: "as a backup", gone: 5,
	},
	{
		name: "a backup that is needed", at: withChecks, make: func(s *answersSite) { s.set(`"backup":true`); s.other.SetUnready(true) },
		getsRequests: true, traffic: "active", word: "up", why: "sends it requests", gone: 5,
	},
	{
		name: "says down", at: anyKind, make: func(s *answersSite) { s.set(`"state":"down"`) },
		traffic: "none", word: "down", why: "sends it no new requests", applied: 5, healthy: 5,
	},
	{
		name: "says down, and is the last", at: anyKind, make: func(s *answersSite) {
			nodetest.Set(s.t, s.Client, drain.Key(s.other.Key), "")
			s.set(`"state":"down"`)
		}, getsRequests: true, traffic: "active", word: "held", why: "sends it requests", healthy: 5, gone: 5,
	},
	{
		name: "drained while lbsync is dead", at: anyKind, make: func(s *answersSite) {
			endService(s.t, s.lb.Lbsync, syscall.SIGKILL)
			s.drain()
		}, getsRequests: true, word: "drain", why: "stopped reporting", applied: 5, healthy: 5, gone: 7,
	},
}

// sentences are what explain says in place of the traffic, where that is no word for people.
var sentences = map[string]string{"active": `: (still )?serves it`, "draining": `: (still 1 session|an old worker)`, "none": `: has no session with it`}

// In each situation, what every command and the page say of a host agrees with the requests that it counts.
func TestOneAnswer(t *testing.T) {
	runsManySites(t)
	var group sync.WaitGroup // They wait far more than they compute.
	for kind, check := range map[string]string{"haproxy": "/ready", "database": "/primary", "nginx": "", "by hand": "/ready"} {
		group.Go(func() { t.Run(kind, func(t *testing.T) { testOneAnswer(t, kind, check) }) })
		if slices.Contains(anyKind, kind) {
			group.Go(func() { t.Run("route at "+kind, func(t *testing.T) { testRouteAnswers(t, kind, check) }) })
		}
	}
	group.Wait()
}

// newAnswersSite has not started its load balancer. The host is one of the last service, and the other one of the first.
func newAnswersSite(t *testing.T, o testsite.Options, check string) *answersSite {
	t.Helper()
	s := startSite(t, o)
	return &answersSite{
		site:  s,
		lb:    s.joinChecking(t, "lb1", check),
		host:  s.startUnlisted(t, s.Services[len(s.Services)-1], 1),
		other: s.startUnlisted(t, s.Services[0], 0),
	}
}

// startUnlisted starts the host fe0, fe1 and so on. It has an IP of its own and a key, but no entry and no agent.
func (s *site) startUnlisted(t *testing.T, service string, number int) *host {
	t.Helper()
	h := startHost(t, testsite.AppOptions{Name: fmt.Sprint("fe", number), Service: service, IP: fmt.Sprint("127.0.3.", 1+number)})
	h.Key = s.keyOf(h)
	return h
}

// joinChecking joins an HAProxy that checks a path, or an nginx if that is empty.
func (s *site) joinChecking(t *testing.T, name, path string) *testsite.Balancer {
	t.Helper()
	b := s.joinBalancer(t, testsite.BalancerOptions{Name: name, Nginx: path == ""})
	if path != "" {
		must(t, b.Configure(fmt.Sprintf("services: {%s: {http_check: {path: %s}}}", s.Services[0], path)))
	}
	if path != "" && len(s.Services) > 1 {
		must(t, b.Configure("services: {others: {http_check: {path: "+path+"}}}"))
	}
	return b
}

func testOneAnswer(t *testing.T, kind, check string) {
	t.Helper()
	s := newAnswersSite(t, testsite.Options{ByHand: kind == "by hand"}, check)
	if check == "" { // "lbsync init" keeps what an operator's upstream did, and that never failed open.
		must(t, s.lb.Configure("services: {web: {fail_open: true}}"))
	}
	must(t, s.lb.Start(t.Context()))
	for _, want := range hostCases {
		if slices.Contains(want.at, kind) && !t.Failed() {
			t.Run(want.name, func(t *testing.T) {
				s.reset(t)
				s.t = t
				s.host.SetUnready(want.failsCheck)
				want.make(s)
				s.verify(t, want)
			})
		}
	}
}

// reset puts both hosts into service. They get requests as soon as undrain says so.
func (s *answersSite) reset(t *testing.T) {
	t.Helper()
	for _, h := range []*host{s.other, s.host} {
		s.repair(t, h)
		if !reaches(t, s.lb, h) {
			t.Fatalf("%s is called healthy, and gets no request", h.Name)
		}
	}
}

// repair makes a host healthy again, and waits until the load balancers say so.
func (s *answersSite) repair(t *testing.T, h *host) {
	t.Helper()
	h.SetUnready(false)
	s.list(t, h)
	s.mustRun(t, "undrain", h.Key)
	s.mustRun(t, "applied", h.Key, "--healthy")
}

func (s *answersSite) set(field string) {
	nodetest.Set(s.t, s.Client, s.host.Key, fmt.Sprintf(`{"addr":%q,%s}`, s.host.Addr(), field))
}

func (s *answersSite) drain() { s.mustRun(s.t, "drain", s.host.Key) }

// hold has the host work on a request until the test ends.
func (s *answersSite) hold() {
	t := s.t
	var visitors sync.WaitGroup
	t.Cleanup(func() {
		s.host.Hurries.Store(true)
		visitors.Wait()
		s.host.Hurries.Store(false)
	})
	s.other.Hurries.Store(true)
	answered := make(chan struct{}, 1)
	answered <- struct{}{}
	lbtest.Eventually(t, answersTimeout, "the host has a request", func() bool {
		select {
		case <-answered: // by the other host
			visitors.Go(func() { post(context.WithoutCancel(t.Context()), s.lb, time.Hour); answered <- struct{}{} })
		default:
		}
		return s.host.Open.Load() > 0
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
			if got, out := s.ask(t.Context(), "applied", s.host.Key, flag, "--timeout", limit.String()); got != code {
				t.Errorf("applied %s: exit code %d, want %d: %s", flag, got, code, out)
			}
		})
	}
	waits.Wait()
	if want.name == "a replica" {
		if code, out := s.ask(t.Context(), "undrain", s.host.Key, "--wait", answersTimeout.String()); code != 0 {
			t.Errorf("undrain --wait: %d: %s", code, out)
		}
	}
	before, has := s.host.Visits.Load(), s.host.Open.Load() > 0
	reaches(t, s.lb, s.host)
	if gets := s.host.Visits.Load() > before; gets != want.getsRequests || has != want.hasRequest {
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
	page := s.page(t, "/ui/host?key="+s.host.Key)
	expect("the page", page, `<dt>State<dd[^>]*>`+want.word, true)
	expect("the page", page, `You can stop it now`, want.word == "drain" && want.gone == 0)
	if wrong != nil { // Each further answer costs a process.
		return wrong
	}
	isSilent := want.traffic == ""
	_, pool := s.ask(t.Context(), "pool", s.Prefix(s.Services[0]))
	expect("pool", pool, `(?m)^fe1 +\S+ +`+want.word+` `, true)
	expect("pool", pool, `(?m)^fe1( +\S+){4} +lb1(  |$)`, want.getsRequests && !isSilent) // without a remark
	expect("pool", pool, `(?m)^fe1 .* lb1 \(unknown\)`, isSilent)
	if wrong != nil {
		return wrong
	}
	_, why := s.ask(t.Context(), "why", s.host.Key)
	if want.failsCheck { // The cause follows with the next traffic report.
		why = regexp.MustCompile(`.*: failed check: .*503.*\n$`).ReplaceAllString(why, "")
	}
	expect("why", why, `lb1\b.*`+want.why+`.*\n(?:[^l\n]*(?:l[^b][^l\n]*)*\n)*$`, true)
	if isSilent {
		return wrong
	}
	_, explained := s.ask(t.Context(), "lbsync", "explain", s.host.Key, "--status", "http://"+s.lb.Status)
	expect("explain", explained, cmp.Or(sentences[want.traffic], want.traffic+`: `), true)
	_, status := s.ask(t.Context(), "lbsync", "status", "--output", "json", "--status", "http://"+s.lb.Status)
	expect("status", status, `"addr":"`+s.host.Addr()+`"[^}]*"traffic":"`+want.traffic+`"`, true)
	working := strings.Count(status, `"traffic":"active"`) + strings.Count(status, `"traffic_reason":"backup"`)
	metrics := nodetest.Answer(t, http.MethodGet, "http://"+s.lb.Status+"/metrics", "")
	expect("metrics", regexp.MustCompile(`(?m)^rollcall_lbsync_target_working_servers.*`).FindString(metrics), fmt.Sprintf(` %d$`, working), true)
	return wrong
}

// After a reload HAProxy has every server up until its first check. That is not healthy.
func TestUncheckedIsNotHealthy(t *testing.T) {
	runsLight(t)
	s := newAnswersSite(t, testsite.Options{}, "/ready")
	works, hangs := s.other.Key, s.host.Key
	s.list(t, s.other)
	s.host.set(t, testsite.Hanging)
	s.list(t, s.host)
	must(t, s.lb.Start(t.Context()))
	s.mustRun(t, "applied", works, "--healthy")
	reloadBehindLbsync(t, s.lb)
	if code, out := s.ask(t.Context(), "applied", hangs, "--healthy", "--timeout=5s"); code == 0 {
		t.Error(out)
	}
	s.mustRun(t, "rm", works)
	s.mustRun(t, "applied", works, "--gone")
	reloadBehindLbsync(t, s.lb) // lbsync marks the last server up before its first check, to be able to fail open.
	if code, out := s.ask(t.Context(), "applied", hangs, "--healthy", "--timeout=5s"); code == 0 {
		t.Error("the last host:", out)
	}
}
