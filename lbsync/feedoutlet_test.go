package lbsync_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/route"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync"
	"rollcall/lbsync/balancers"
	"rollcall/lbsync/feed"
	"rollcall/lbsync/lbtest"
)

const feedsYAML = `endpoints: [http://127.0.0.1:1]
listen: 127.0.0.1:0
routes: ` + routetest.AllowAll + `
services:
  web: {prefix: /web, probe: none}
  secure: {prefix: /secure, probe: none, tls: {verify: false}}
`

// The feeds confirm only the routes that a reader can serve.
func TestFeedsConfirmRoutes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		registry := &lbtest.Registry{}
		for name, target := range map[string]string{"web.test": "web", "secure.test": "secure"} {
			registry.Set(dirs.Routes, name, target)
			registry.Set(dirs.Routes, name+"@"+target, "")
		}
		cfg, err := balancers.Parse("lbsync.yaml", []byte(feedsYAML))
		if err != nil {
			t.Fatal(err)
		}
		s, err := lbsync.New(cfg, lbsync.Options{Source: registry})
		if err != nil {
			t.Fatal(err)
		}
		lbtest.Run(t, s)
		read := func(path string) {
			feed.HandlerWithRoutes(s.Pools, s.Routes).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, path, http.NoBody))
		}
		want := func(when, web, secure string) {
			t.Helper()
			time.Sleep(6 * time.Second)
			s.Status() // It is no reader.
			for question, want := range map[string]string{"web": web, "secure": secure} {
				if got := feedAnswer(registry, question); got != want {
					t.Errorf("%s: the route to %s is %s, want %s", when, question, got, want)
				}
			}
		}
		want("without a reader", "offered", "refused")
		read(feed.PathEnvoy)
		want("Traefik may still come", "pending", "pending")
		want("Envoy is the only reader", "refused", "refused")
		read(feed.PathTraefik)
		want("Traefik reads, too", "offered", "refused")
	})
}

func feedAnswer(registry *lbtest.Registry, question string) string {
	for _, text := range registry.Reports() {
		report, _ := route.ParseReport(text) // Other reports have no answers.
		if answer, has := report.Answers[question]; has && answer.Reason == route.Refused {
			return "refused"
		} else if has {
			return "offered"
		}
	}
	return "pending"
}
