package wait_test

import (
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/healthcheck"
	"rollcall/internal/model/hoststate"
)

// An older agent does not answer, and neither does curl.
func TestChecksWithoutAnswer(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		limit, upAfter time.Duration
		hasTTL         bool
		want           time.Duration
	}{
		"it stays up":  {time.Minute, 0, true, 7 * time.Second},
		"a short wait": {4 * time.Second, 0, true, 2 * time.Second},
		"it comes up":  {time.Minute, time.Second, true, 2 * time.Second},
		"no agent":     {time.Minute, 0, false, 0},
	} {
		inSite(t, func(s *site) {
			checks := wait.NewChecks(snapshot.Source{Client: s.Client}, tt.limit)
			began := time.Now()
			for ; time.Since(began) < tt.limit; time.Sleep(time.Second) {
				r := snapshot.Registration{Exists: time.Since(began) >= tt.upAfter, Value: value, HasTTL: tt.hasTTL}
				if lack, err := checks.Lacks(s.t.Context(), key, r); lack == "" && err == nil {
					break
				}
			}
			if got := time.Since(began); got != tt.want {
				s.t.Errorf("%s: it counts after %v, want %v", name, got, tt.want)
			}
		})
	}
}

func TestChecksAskFewHosts(t *testing.T) {
	t.Parallel()
	inSite(t, func(s *site) {
		src := snapshot.Source{Client: s.Client}
		checks := wait.NewChecks(src, time.Minute)
		entry := hoststate.Entry{Value: value, Left: time.Minute}
		service := &hoststate.Service{Prefix: "/web", Entries: map[string]hoststate.Entry{"a": entry, "b": entry, "c": entry}}
		step := func(when string, wantsEnough bool) {
			lack, err := checks.LackAmong(s.t.Context(), service, []string{"c", "b", "a"}, 1)
			if err != nil || (lack == "") != wantsEnough {
				s.t.Fatalf("%s: %q, %v", when, lack, err)
			}
		}
		question := func(name string) []string {
			text, _, _ := src.Value(s.t.Context(), "/_checks/web/"+name)
			return []string{healthcheck.Parse(text).Question}
		}
		step("at first", false)
		s.set("/_checks/web/a", healthcheck.Message{Passed: []string{"another wait"}}.Value())
		step("the question was overwritten", false)
		s.set("/_checks/web/a", healthcheck.Message{Pending: question("a"), Cause: "bad"}.Value())
		step("a fails", false)
		s.set("/_checks/web/b", healthcheck.Message{Passed: question("b")}.Value())
		step("b has passed", true)
		if question("c")[0] != "" {
			s.t.Error("c was asked without need")
		}
		service.Marks = hoststate.Marks{"/web/b": "{}"}
		checks.ForgetDrained(service, time.Now())
		step("b may have another release", false)
	})
}
