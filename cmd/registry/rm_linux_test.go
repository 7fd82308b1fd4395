package main

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/server/node/nodetest"
	"rollcall/registry/client"
)

func TestRmSaysWhatVisitorsLose(t *testing.T) {
	t.Parallel()
	_, keyboard := openTerminal(t) // Nobody types, as with "ssh -t" in a script.
	for name, c := range map[string]struct {
		key, flag, says                  string
		noScreen, noKeyboard, interrupts bool
		takes                            time.Duration
	}{
		"service":       {key: "/services/web", says: "leaves /services/web without hosts", takes: rmPause},
		"parent":        {key: "services/", says: "removes all hosts of /services/web.", takes: rmPause},
		"routes":        {key: "/_routes", says: "removes 2 routes: a.test, b.test.", takes: rmPause},
		"hosts' routes": {key: "/_routes/from_hosts", says: "removes 1 route: b.test.", takes: rmPause},
		"Ctrl-C":        {key: "/services/web", says: "Ctrl-C", interrupts: true, takes: time.Second},
		"one of two":    {key: "/services/web/fe1"},
		"other keys":    {key: "/serv"},
		"JSON":          {key: "/_routes", flag: "--json"},
		"no terminal":   {key: "/_routes", noScreen: true},
		"xargs":         {key: "/_routes", says: "removes 2 routes", noKeyboard: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleetToRemove(t)
			var stderr strings.Builder
			env := f.env(strings.Fields("rm -r " + c.key + " " + c.flag + " --endpoints " + f.url))
			env.stderr = text.NewTerminal(&stderr)
			if c.noScreen {
				env.stderr = &stderr
			}
			if !c.noKeyboard {
				env.stdin = keyboard
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			want := 0
			if c.interrupts {
				time.AfterFunc(time.Second, cancel)
				want = exitInterrupted
			}
			began := time.Now()
			code := run(ctx, env)
			if said := stderr.String(); !strings.Contains(said, c.says) || c.says == "" && said != "" {
				t.Errorf("%s: %q, want %q", name, said, c.says)
			}
			_, err := f.Get(t.Context(), c.key, client.GetOptions{})
			if code != want || time.Since(began) != c.takes || client.IsNotFound(err) == c.interrupts {
				t.Errorf("%s: exit code %d after %v; reading the key: %v", name, code, time.Since(began), err)
			}
		})
	}
}

func newFleetToRemove(t *testing.T) fleet {
	t.Helper()
	f := newMemoryFleet(t)
	for _, key := range []string{"/_routes/a.test", "/_routes/from_hosts/a.test", "/_routes/from_hosts/b.test", "/serv/x"} {
		nodetest.Set(t, f.Client, key, "web")
	}
	nodetest.Set(t, f.Client, "/services/web/fe1", "10.0.1.1:80")
	nodetest.Set(t, f.Client, "/services/web/fe2", "10.0.1.2:80")
	f.reportFor("/services/web", time.Minute, "lb1", "fe1 10.0.1.1:80 up 0 10.0.1.1:80", "fe2 10.0.1.2:80 up 0 10.0.1.2:80")
	return f
}
