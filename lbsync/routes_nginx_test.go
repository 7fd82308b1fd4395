package lbsync_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"

	"rollcall/internal/model/route"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/nginx"
)

// A browser connects before it has a request. nginx's old worker keeps that connection, with its routes.
func TestRouteWaitsForOldNginxWorkers(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{})
	s := routedSite{routetest.Nginx(t, "lb1", n.URL(), routetest.AllowAll), nodetest.NewClient(t, n.URL())}
	routetest.AddHost(t, s.client, "blue", "one")
	routetest.AddHost(t, s.client, "green", "one")
	routetest.Set(t, s.client, "b.test", "blue")
	s.run(t)
	s.shift(t, "blue")
	early, err := new(net.Dialer).DialContext(t.Context(), "tcp", "127.0.0.1:"+s.Port)
	if err != nil {
		t.Fatal(err)
	}
	defer early.Close()
	s.Await(t, "a.test/", "blue") // The worker has accepted the earlier connection, too.

	routetest.Set(t, s.client, "a.test", "green")
	s.awaitAnswer(t, "a.test", "green", route.OldWorkers)
	s.awaitAnswer(t, "b.test", "blue", "")
	transport := &http.Transport{DialContext: func(context.Context, string, string) (net.Conn, error) { return early, nil }}
	if got := s.GetWith(t.Context(), transport, "a.test/"); got != "blue" {
		t.Errorf("the old worker answers %q", got)
	}
	s.awaitAnswer(t, "a.test", "green", "")
}

func TestRouteRulesInAnIncludeWithinALine(t *testing.T) {
	t.Parallel()
	rules := strings.Join(nginx.RouteRules, "\n")
	s := editedNginx(t, "\n"+rules, " include rules.inc;")
	s.Write(t, "rules.inc", rules)
	s.run(t)
	s.shift(t, "web")
	s.Await(t, "a.test/", "web")
}
