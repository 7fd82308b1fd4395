package routes_test

import (
	"testing"
	"time"

	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
)

// Whether a command ends before its time is up.
const (
	early = true
	late  = false
)

// startWait changes a.test, which leads to blue on lb1 and lb2.
func (s *site) startWait(line string) *command {
	s.setRoutes(keys{"a.test": "blue"})
	s.publish(lb1, lb2)
	return s.start(line + " --wait")
}

func (c *command) endsWait(want exit, isEarly bool, text string) {
	c.Helper()
	c.ends(want, text)
	if isEarly != (c.took < limit/2) {
		c.Errorf("it took %v of %v", c.took, limit)
	}
	if c.question() != "" {
		c.Error("the question stays")
	}
}

// a.test changes from blue to green. lb2 confirms that, and each row is an answer of lb1.
func TestWhichAnswersConfirmARoute(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		when    string
		from    balancer
		has     string
		reason  route.Reason
		want    exit
		isEarly bool
		text    string
	}{
		{"it serves", lb1, "green", "", succeeds, early, "lb1: serves green"},
		{"it is a feed", lb1.feed(), "green", "", succeeds, early, "lb1 feed: offers green"},
		{"it is stopped", lb1.stopped(), "green", route.NoHealthyHost, succeeds, early, "lb1: is stopped"},
		{"it has other domains", lb1.allowing("b.test", "*"), "", route.OtherDomain, succeeds, early, "does not serve this domain"},
		{"it has other services", lb1.allowing("*", "web"), "", route.ServiceDenied, succeeds, early, "does not publish this route"},
		{"an unsafe rule", lb1.reporting("green", route.UnsafeRule), "green", "", succeeds, early, "Warning:  lb1: a request can"},

		{"the previous target", lb1, "blue", "", fails, late, "still has blue\nTo undo: registry route set a.test blue"},
		{"no route", lb1, "", "", fails, late, "still has no route"},
		{"old workers", lb1, "green", route.OldWorkers, fails, late, "an old worker may still use the previous route"},
		{"no healthy host", lb1, "green", route.NoHealthyHost, fails, late, "has no healthy host"},
		{"no check yet", lb1, "green", route.NotChecked, fails, late, "has passed a check yet"},
		{"it is stopped without the service", lb1.stopped(), "green", route.UnknownService, fails, late, "has no HTTP service"},

		{"it allows only the previous target", lb1.allowing("*", "blue"), "blue", route.ServiceDenied, fails, early, "does not allow"},
		{"it denies another target than ours", lb1, "", route.ServiceDenied, fails, early, "does not allow"},
		{"its own rule answers", lb1, "green", route.Answered, succeeds, early, "no visitor reaches green"},
		{"its own rule answers, and it lacks the service", lb1, "blue", route.Answered, succeeds, early, "no visitor reaches green"},
		{"its own rule wins", lb1, "green", route.Shadowed, fails, early, "own configuration takes all its requests"},
		{"it sees no client's address", lb1, "green", route.SharesIgnored, fails, early, "cannot keep its shares"},
		{"it refuses the route", lb1, "green", route.Refused, fails, early, "the load balancer refuses it"},
	} {
		inSite(t, tt.when, func(s *site) {
			c := s.startWait("set a.test green")
			s.answer(lb2, "green", "")
			s.answer(tt.from, tt.has, tt.reason)
			c.endsWait(tt.want, tt.isEarly, tt.text)
			s.wantRoutes(keys{"a.test": "green"}) // Nothing rolls back by itself.
		})
	}
}

// a.test changes from blue to green. lb2 confirms that, and then something happens.
func TestEventsDuringAWait(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		when    string
		event   func(*site)
		want    exit
		isEarly bool
		text    string
	}{
		{"lb1 does not answer", func(*site) {}, fails, late, "lb1: its lbsync has not confirmed"},
		{"lb1 has an error", func(s *site) { s.publish(lb1.failing("disk full")) }, fails, late, "failed to apply routes: disk full"},
		{"lb1 answers another wait", func(s *site) {
			b := lb1
			b.Answers = map[string]route.State{"other": stateOf("green", "")}
			s.publish(b)
		}, fails, late, "has not confirmed"},
		{"lb1 gets the question before the change", func(s *site) {
			time.Sleep(5 * time.Second)
			s.answer(lb1, "", route.ServiceDenied)
			time.Sleep(time.Second / 2)
			s.answer(lb1.green(route.Unchecked), "", route.ServiceDenied)
			s.answer(lb1, "green", "")
		}, succeeds, early, "lb1: serves green"},
		{"the question is lost", func(s *site) {
			s.remove(route.Name("a.test").QuestionKey(s.question()))
			time.Sleep(wait.RenewPeriod)
			s.answer(lb1, "green", "")
		}, succeeds, early, "lb1: serves green"},

		{"lb1 falls silent", func(s *site) { s.remove(reports.Routes.Key(root, lb1.Header)) }, unknown, late, "--forget lb1.00000001"},
		{"lb1 falls silent, and lb2 goes back", func(s *site) {
			s.remove(reports.Routes.Key(root, lb1.Header))
			s.answer(lb2, "blue", "")
		}, fails, late, "still has blue"},
		{"the registry loses lb1", func(s *site) {
			s.remove(reports.Routes.Key(root, lb1.Header))
			s.remove(lb1.member().Key(root))
		}, unknown, late, "lb1: it vanished"},
		{"lb1 is forgotten", func(s *site) {
			m := lb1.member()
			m.Ended = true
			s.set(m.Key(root), m.Text())
		}, succeeds, early, "lb2: serves green"},
		{"lb1 turns routes off", func(s *site) { s.turnRoutesOff(lb1) }, succeeds, early, "lb2: serves green"},
		{"all turn routes off", func(s *site) { s.turnRoutesOff(lb2, lb1) }, fails, late, "no load balancer takes routes"},
		{"all drop the domain", func(s *site) {
			s.answer(lb2.allowing("b.test", "*"), "", route.OtherDomain)
			s.answer(lb1.allowing("b.test", "*"), "", route.OtherDomain)
		}, fails, early, "no load balancer lists the domain"},

		{"it is changed", func(s *site) { s.set("/_routes/a.test", "web") }, fails, early, "somebody else has changed it to web"},
		{"it is damaged", func(s *site) { s.set("/_routes/a.test", "?") }, fails, early, "changed it to an invalid target"},
		{"it is undone", func(s *site) { s.set("/_routes/a.test", "blue") }, fails, early, "somebody else has undone"},
		{"only a host's route is left", func(s *site) {
			s.set("/_routes/from_hosts/a.test", "green")
			s.remove("/_routes/a.test")
		}, fails, early, "somebody else has"},
		{"it is removed", func(s *site) { s.remove("/_routes/a.test") }, fails, early, "somebody else has removed it"},
	} {
		inSite(t, tt.when, func(s *site) {
			c := s.startWait("set a.test green")
			s.answer(lb2, "green", "")
			tt.event(s)
			c.endsWait(tt.want, tt.isEarly, tt.text)
		})
	}
}

func (s *site) turnRoutesOff(all ...balancer) {
	for _, b := range all {
		m := b.member()
		m.Routes = false
		s.set(m.Key(root), m.Text())
	}
}

// a.test is removed. lb2 confirms that, and then something happens.
func TestWaitForARemoval(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		when    string
		event   func(*site)
		want    exit
		isEarly bool
		text    string
	}{
		{"lb1 confirms", func(s *site) { s.answer(lb1, "", "") }, succeeds, early, "lb1: has removed the route"},
		{"a feed confirms", func(s *site) { s.answer(lb1.feed(), "", "") }, succeeds, early, "no longer offers the route"},
		{"lb1 keeps it", func(s *site) { s.answer(lb1, "blue", "") }, fails, late, "is not removed everywhere"},
		{"an old worker keeps it", func(s *site) { s.answer(lb1, "", route.OldWorkers) }, fails, late, "an old worker"},
		{"a host asks for it", func(s *site) { s.set("/_routes/from_hosts/a.test", "blue") }, fails, early, "has created it again"},
	} {
		inSite(t, tt.when, func(s *site) {
			c := s.startWait("rm a.test")
			s.answer(lb2, "", "")
			tt.event(s)
			c.endsWait(tt.want, tt.isEarly, tt.text)
		})
	}
}
