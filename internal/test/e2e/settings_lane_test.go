package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/model/setting"
)

// A cookieJudge knows whether new visitors of a service must get its cookie.
type cookieJudge struct {
	service string
	// isSticky is nil while a change is under way.
	isSticky atomic.Pointer[bool]
	judged   atomic.Int64
}

// watch makes a wrong answer an error of a client. It leaves out kept connections, which may still lead to HAProxy's previous worker.
func (j *cookieJudge) watch(c *http.Client) {
	if transport, ok := c.Transport.(*http.Transport); ok && transport.DisableKeepAlives {
		c.Transport = judgedTransport{transport, j}
	}
}

// change allows any answer while a function runs, and only one kind afterwards.
func (j *cookieJudge) change(isSticky bool, run func()) {
	j.isSticky.Store(nil)
	run()
	j.isSticky.Store(&isSticky)
}

// awaitVisitors returns when some more visitors have been judged.
func (j *cookieJudge) awaitVisitors(t *testing.T) {
	t.Helper()
	before := j.judged.Load()
	pollSlowly(t, time.Minute, "new visitors come to "+j.service, func() bool { return j.judged.Load() >= before+20 })
}

type judgedTransport struct {
	next  http.RoundTripper
	judge *cookieJudge
}

// RoundTrip is http.RoundTripper's.
func (v judgedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	want := v.judge.isSticky.Load()
	resp, err := v.next.RoundTrip(r)
	if err != nil || resp.StatusCode != http.StatusOK || want == nil || want != v.judge.isSticky.Load() {
		return resp, err
	}
	v.judge.judged.Add(1)
	if setsCookie(resp, v.judge.service) != *want {
		resp.Body.Close()
		return nil, fmt.Errorf("sticky is %t, but a new visitor gets the cookies %v", *want, resp.Cookies())
	}
	return resp, nil
}

func setsCookie(resp *http.Response, service string) bool {
	return slices.ContainsFunc(resp.Cookies(), func(c *http.Cookie) bool { return c.Name == setting.CookieName(service) })
}

// A settingsLane changes the settings of a service under load. The promise: no request fails, and from a successful wait until the next
// change, each new visitor sees the confirmed stickiness.
type settingsLane struct {
	cookieJudge
	// command runs one as an administrator, and returns its exit code and output.
	command  func(args ...string) (int, string)
	patience time.Duration
	rand     *rand.Rand
	// hasOwnCookie is true if lbsync.yaml has a cookie, which wins.
	hasOwnCookie bool
}

// A settingsEvent happens to a settingsLane.
type settingsEvent struct {
	name string
	run  func(*settingsLane, *testing.T)
}

var settingsEvents = []settingsEvent{
	{"sticky is set", (*settingsLane).setSticky},
	{"an invalid value is written", (*settingsLane).writeInvalid},
	{"a timeout is set", (*settingsLane).setTimeout},
	{"all are unset", (*settingsLane).unset},
}

func (l *settingsLane) anyEvent() settingsEvent {
	return settingsEvents[l.rand.IntN(len(settingsEvents))]
}

func (l *settingsLane) insist(t *testing.T, args ...string) {
	t.Helper()
	insistOn(t, l.patience, l.command, args)
}

func (l *settingsLane) setSticky(t *testing.T) {
	t.Helper()
	set := []string{"service", "set", l.service, "--sticky=cookie", "--wait=10s"}
	if !l.hasOwnCookie {
		l.change(true, func() { l.insist(t, set...) })
		return
	}
	code, said := l.command(set...)
	if code == 0 {
		t.Errorf("the wait succeeds, although lbsync.yaml has another cookie: %s", said)
	}
	l.unset(t)
}

// The last good value stays.
func (l *settingsLane) writeInvalid(t *testing.T) {
	t.Helper()
	values := []string{"yes", "cookie SRV", "none\nbalance first"}
	l.insist(t, "set", setting.Key(l.service, setting.Sticky), values[l.rand.IntN(len(values))])
}

func (l *settingsLane) setTimeout(t *testing.T) {
	t.Helper()
	name := []setting.Name{setting.ResponseTimeout, setting.IdleTimeout}[l.rand.IntN(2)]
	l.insist(t, "service", "set", l.service, fmt.Sprintf("--%s=%ds", name, 60+l.rand.IntN(600)), "--wait=10s")
}

func (l *settingsLane) unset(t *testing.T) {
	t.Helper()
	l.change(false, func() {
		l.insist(t, "service", "unset", l.service, "sticky", "response-timeout", "idle-timeout", "--wait=10s")
	})
}
