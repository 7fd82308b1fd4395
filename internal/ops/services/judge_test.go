package services

import (
	"strings"
	"testing"

	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
)

var outcomes = map[wait.Outcome]string{
	wait.Met: "met", wait.Pending: "pending", wait.Stalled: "stalled", wait.Refused: "refused", wait.Unverifiable: "unverifiable",
}

func TestJudge(t *testing.T) {
	t.Parallel()
	answer := func(seen string, s setting.State) *setting.Answer {
		return &setting.Answer{Registry: setting.Values{setting.Sticky: seen}, States: setting.States{setting.Sticky: s}}
	}
	follows := answer("cookie", setting.State{Value: "cookie", Source: setting.FromRegistry})
	overrides := answer("none", setting.State{Value: "cookie", Source: setting.FromYAML, Ignored: "none", Help: "remove it"})
	substitutes := answer("cookie", setting.State{Value: "by address", Source: setting.FromBalancer, Help: "no cookie"})
	awaits := &setting.Answer{Registry: follows.Registry, States: follows.States, AwaitsHost: true}
	lacksName := &setting.Answer{States: setting.States{setting.Balance: {}}}
	for name, c := range map[string]struct {
		report      setting.Report
		answer      *setting.Answer
		value, want string
	}{
		"follows":            {answer: follows, value: "cookie", want: "met: runs sticky cookie"},
		"no answer":          {value: "cookie", want: "pending"},
		"previous value":     {answer: follows, value: "none", want: "pending"},
		"not yet unset":      {answer: follows, want: "pending"},
		"overridden":         {answer: overrides, value: "none", want: "refused: does not follow sticky none: remove it"},
		"an earlier refusal": {answer: overrides, value: "cookie", want: "pending"},
		"its own way":        {answer: substitutes, value: "cookie", want: "met: runs sticky by address (no cookie)"},
		"no host yet":        {answer: awaits, value: "cookie", want: "met: will run"},
		"unknown name":       {answer: lacksName, value: "cookie", want: "refused: its lbsync does not know"},
		"unknown name unset": {answer: lacksName, want: "met"},
		"error":              {setting.Report{Error: "disk full"}, nil, "cookie", "stalled: cannot apply changes: disk full"},
		"stopped":            {setting.Report{Stopped: true}, follows, "cookie", "met: is stopped"},
		"stopped, behind":    {setting.Report{Stopped: true}, follows, "none", "pending"},
		"unverified":         {setting.Report{Unverified: true}, follows, "cookie", "unverifiable"},
		"feed":               {setting.Report{Kind: reports.KindFeed}, follows, "cookie", "met: offers"},
	} {
		if c.answer != nil {
			c.report.Answers = map[string]setting.Answer{"q": *c.answer}
		}
		r := judge(c.report, "q", setting.Values{setting.Sticky: c.value})
		if got := outcomes[r.Outcome] + ": " + r.Text; !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestEachEditIsNamedOnce(t *testing.T) {
	t.Parallel()
	wanted := setting.Values{setting.ResponseTimeout: "5m", setting.IdleTimeout: "8h", setting.Sticky: "cookie"}
	answers := map[string]setting.Answer{"q": {Registry: wanted, States: setting.States{
		setting.ResponseTimeout: {Ignored: "5m", Help: "add x"},
		setting.IdleTimeout:     {Ignored: "8h", Help: "add x"},
		setting.Sticky:          {Ignored: "cookie", Help: "add y"},
	}}}
	var roll reports.Roll[setting.Report]
	for _, name := range []string{"a", "b"} {
		roll.Reports = append(roll.Reports, setting.Report{Name: name, Config: "f", Answers: answers})
	}
	_, lines := explain(wait.NewTally(roll, func(r setting.Report) wait.Answer { return judge(r, "q", wanted) }).Answers)
	const want = "a f, b f: does not follow response-timeout 5m, idle-timeout 8h: add x\na f, b f: does not follow sticky cookie: add y"
	if got := strings.Join(lines, "\n"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
