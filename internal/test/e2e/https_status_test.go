//go:build linux

package e2e

import (
	"context"
	"sync"
	"testing"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/internal/test/testsite"
)

// wantNoHTTPSProblem judges the cluster several times a second, until ctx ends.
func (s *securedSite) wantNoHTTPSProblem(ctx context.Context, t *testing.T) {
	t.Helper()
	src := snapshot.Source{Client: s.Client, Reports: dirs.Reports, WithHTTPS: true}
	seen := map[string]bool{}
	for sleep.For(ctx, 100*time.Millisecond) {
		snap, err := src.Read(context.WithoutCancel(ctx))
		if err != nil {
			t.Error(err)
			return
		}
		for _, p := range new(status.Judge).Status(snap, status.Cluster{}).Problems {
			if p.Kind == status.OfSite && !seen[p.Text] {
				seen[p.Text] = true
				t.Errorf("%s: %s", p.Severity, p.Text)
			}
		}
	}
}

// Enabling HTTPS, a first certificate, a join, a restart and a renewal are no problem at any moment.
func TestHTTPSStatusIsSteady(t *testing.T) {
	runsLight(t)
	s := startSecuredSite(t, startPebbleCA(t, "127.0.0.1", time.Hour), testsite.Options{})
	first := s.addBalancer(t)
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	watching.Go(func() { s.wantNoHTTPSProblem(ctx, t) })

	s.run(t, "route set shop.example.com web --wait 1m")
	s.run(t, "https enable ops@example.com --wait 1m --ca "+s.ca.url)
	t.Log("lb2 joins")
	s.addBalancer(t)
	t.Log("lbsync restarts")
	first.Lbsync.Kill()
	must(t, first.Lbsync.Start())
	must(t, first.AwaitReady(t.Context()))
	t.Log("HAProxy restarts")
	first.Proxy.Kill()
	must(t, first.Proxy.Start())
	s.run(t, "https renew shop.example.com --wait 1m")
	t.Log("HAProxy restarts slowly, so that the CA finds its port closed")
	first.Proxy.Kill()
	first.Proxy.Args = append([]string{"/bin/sh", "-c", `sleep 2; exec "$@"`, "sh"}, first.Proxy.Args...)
	must(t, first.Proxy.Start())
	s.run(t, "https renew shop.example.com --wait 1m")
}
