package guard

import (
	"net/netip"
	"testing"
	"time"
)

// A balancer has servers with "rise 1", and obeys overrides.
type balancer struct {
	Checks
	servers []Checked
}

// check has each server pass a check (+), fail it (-), refuse the connection (x), ignore it (t) or wait for its first one (?). It returns who
// is up (#) before lbsync sees that, and afterwards.
func (b *balancer) check(results string) (before, after string) {
	b.checkUnseen(results)
	before = b.up()
	b.decide()
	return before, b.up()
}

func (b *balancer) checkUnseen(results string) {
	for i, result := range results {
		s := &b.servers[i]
		s.Result, s.Left, s.Unreachable = ResultFailed, s.Left-1, result == 'x' || result == 't'
		s.TimedOut = result == 't'
		switch result {
		case '+':
			s.Result, s.Left, s.Starting = ResultPassed, s.Fall, false
		case '?':
			s.Result, s.Left, s.Starting = ResultNone, 0, true
		}
		s.Up = s.Left > 0
	}
}

func (b *balancer) decide() {
	for range 2 {
		o := b.Decide(time.Time{}, b.servers)
		for left, addrs := range map[int][]netip.AddrPort{b.servers[0].Fall: o.Up, 0: o.Down} {
			for _, addr := range addrs {
				s := &b.servers[hostNumber(addr)]
				s.Up, s.Left = left > 0, left
			}
		}
		for _, addr := range o.Probes {
			b.Answered(addr, map[bool]Answer{true: AnswerDead, false: AnswerGood}[b.servers[hostNumber(addr)].Unreachable])
		}
	}
}

func (b *balancer) up() string {
	var text []byte
	for _, s := range b.servers {
		text = append(text, map[bool]byte{true: '#', false: '.'}[s.Up])
	}
	return string(text)
}

func TestChecks(t *testing.T) {
	type step struct{ results, up string }
	firstIs := func(r Registration) func(*balancer) {
		return func(b *balancer) { b.Standing.Registrations = map[netip.AddrPort]Registration{hostAddr(0): r} }
	}
	obeyed := []step{{"----", "####"}, {"----", "...."}}
	for name, tt := range map[string]struct {
		change func(*balancer)
		steps  []step
	}{
		"one passes":                   {nil, []step{{"+---", "####"}, {"+---", "#..."}}},
		"one lost check":               {nil, []step{{"+---", "####"}, {"+---", "#..."}, {"----", "#..."}, {"+---", "#..."}}},
		"the role moves":               {nil, []step{{"+---", "####"}, {"+---", "#..."}, {"----", "#..."}, {"-+--", ".#.."}}},
		"none passes":                  {nil, []step{{"+---", "####"}, {"----", "#..."}, {"----", "####"}, {"----", "####"}, {"--+-", "..#."}}},
		"off":                          {func(b *balancer) { b.Policy.FailOpen = FailOpenOff }, obeyed},
		"strict":                       {func(b *balancer) { b.Backend.Strict = true }, obeyed},
		"fallback":                     {func(b *balancer) { b.Backend.Fallback = true }, obeyed},
		"share":                        {func(b *balancer) { withShare(&b.Policy) }, []step{{"+++-", "####"}, {"++--", "###."}, {"++--", "####"}}},
		"share is used up":             {func(b *balancer) { b.Policy.MaxUnavailable, b.Standing.Out = 0.4, 2 }, []step{{"+++-", "####"}, {"+++-", "####"}}},
		"backup":                       {func(b *balancer) { b.Policy.MaxUnavailable, b.servers[3].Backup = 0.4, true }, []step{{"---+", "####"}, {"---+", "...#"}}},
		"full accept queues":           {firstIs(Unconfirmed), []step{{"tttx", "####"}, {"tttx", ".##."}, {"tt+x", "..#."}}},
		"dead beside one that passes":  {func(b *balancer) { withShare(&b.Policy) }, []step{{"+ttt", "####"}, {"+ttt", "#..."}}},
		"no entry":                     {firstIs(Unregistered), []step{{"----", "####"}, {"----", ".###"}}},
		"reassigned":                   {firstIs(Reassigned), []step{{"----", "####"}, {"----", ".###"}}},
		"registry is away":             {firstIs(Unconfirmed), []step{{"----", "####"}, {"----", "####"}}},
		"dead, then another program":   {firstIs(Unconfirmed), []step{{"x+++", "####"}, {"x+++", ".###"}, {"----", ".###"}, {"----", ".###"}}},
		"restarted with a wrong check": {nil, []step{{"x+++", "####"}, {"x+++", ".###"}, {"----", ".###"}, {"----", "####"}}},
	} {
		b := &balancer{Policy: testPolicy(nil)}
		for n := range 4 {
			b.servers = append(b.servers, Checked{Addr: hostAddr(n), Up: true, Left: 2, Fall: 2})
		}
		if tt.change != nil {
			tt.change(b)
		}
		for i, s := range tt.steps {
			if before, after := b.check(s.results); after != s.up || before == "...." && after != before {
				t.Errorf("%s, step %d: %s and then %s, want %s without a gap", name, i, before, after, s.up)
			}
		}
	}
}

// A server that has just failed may be dead. The others keep their requests until it has answered better than they do.
func TestUnprobedServerDisplacesNoOther(t *testing.T) {
	for answer, want := range map[Answer]string{AnswerDead: "###.", AnswerTimeout: "####", AnswerGood: "...#"} {
		b := &balancer{Policy: testPolicy(withShare)}
		for n := range 4 {
			b.servers = append(b.servers, Checked{Addr: hostAddr(n), Up: true, Left: 2, Fall: 2})
		}
		b.check("---+")
		b.check("---+")
		for n := range 3 {
			b.Answered(hostAddr(n), AnswerTimeout)
		}
		b.servers[3] = Checked{Addr: hostAddr(3), Result: ResultFailed, Fall: 2} // A visitor's connection was refused.
		if o := b.Decide(time.Time{}, b.servers); len(o.Down) > 0 {
			t.Errorf("%v are taken out before the last one has answered", o.Down)
		}
		b.Answered(hostAddr(3), answer)
		b.decide()
		if got := b.up(); got != want {
			t.Errorf("after the answer %d: %s, want %s", answer, got, want)
		}
	}
}

// A pool of new servers fails open only when each of them has failed a check. One that joins later does not close it again.
func TestFirstChecksComeBeforeFailingOpen(t *testing.T) {
	b := &balancer{Policy: testPolicy(nil), servers: []Checked{{Addr: hostAddr(0), Fall: 2}, {Addr: hostAddr(1), Fall: 2}}}
	for _, step := range []struct{ results, up string }{{"??", ".."}, {"-?", ".."}, {"--", "##"}, {"-?", "#."}, {"-+", ".#"}} {
		if _, up := b.check(step.results); up != step.up {
			t.Errorf("after %s: %s, want %s", step.results, up, step.up)
		}
	}
}

// A server that has joined again shows the result of its last check from before that, until its next one ends.
func TestOutdatedResultIsNoSignOfDeath(t *testing.T) {
	rejoined := Checked{Addr: hostAddr(0), Result: ResultFailed, Unreachable: true, Up: true, Left: 2, Fall: 2}
	b := &balancer{Policy: testPolicy(nil), servers: []Checked{rejoined}}
	b.Standing.Registrations = map[netip.AddrPort]Registration{hostAddr(0): Unconfirmed}
	b.decide()
	for n := range 3 {
		if before, after := b.check("-"); before+after != "##" {
			t.Errorf("after check %d: %s and then %s", n, before, after)
		}
	}
}

// With "fall 3", lbsync may miss any one check without a moment in which no server is up. The third failed check still is the one that counts.
func TestLateDecisionLeavesNoGap(t *testing.T) {
	for missed := range 5 {
		b := &balancer{Policy: testPolicy(nil), servers: []Checked{{Addr: hostAddr(0), Up: true, Left: 3, Fall: 3}}}
		for n := 1; n <= 5; n++ {
			if n == missed {
				b.checkUnseen("-")
			} else if before, after := b.check("-"); before+after != "##" || (len(b.Failing()) > 0) != (n >= 3) {
				t.Errorf("check %d missed, after check %d: %s and then %s, failing %v", missed, n, before, after, b.Failing())
			}
		}
	}
}

// A server that was marked up while all failed leaves after "fall" checks in sum, if another one has recovered.
func TestForgivenChecksStillCount(t *testing.T) {
	b := &balancer{Policy: testPolicy(nil), servers: []Checked{{Addr: hostAddr(0), Fall: 3}, {Addr: hostAddr(1), Fall: 3}}}
	for i, step := range []struct{ results, up string }{{"++", "##"}, {"--", "##"}, {"+-", "##"}, {"+-", "#."}} {
		if _, up := b.check(step.results); up != step.up {
			t.Errorf("step %d: %s, want %s", i, up, step.up)
		}
	}
}
