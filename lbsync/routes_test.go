package lbsync_test

import (
	"fmt"
	"strings"
	"testing"

	"rollcall/internal/node"
	"rollcall/internal/node/nodetest"
	"rollcall/internal/route"
	"rollcall/internal/route/routetest"
	"rollcall/lbsync/config"
	"rollcall/lbsync/drain"
	"rollcall/registry/client"
)

// A routedSite is a node, and one real load balancer with routes.
type routedSite struct {
	*routetest.Balancer
	client *client.Client
}

func eachRoutedSite(t *testing.T, limits string, test func(*testing.T, routedSite)) {
	t.Helper()
	for kind, start := range routetest.Kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			n, _ := nodetest.Run(t, node.Config{})
			test(t, routedSite{start(t, "lb1", n.URL(), limits), nodetest.NewClient(t, n.URL())})
		})
	}
}

// report returns the load balancer's; zero if there is none.
func (s routedSite) report(t *testing.T) (report route.Report) {
	t.Helper()
	if resp, err := s.client.Get(t.Context(), route.ReportDir(config.DefaultReport), client.GetOptions{}); err == nil {
		for _, n := range resp.Node.Nodes {
			if r, err := route.ParseReport(n.Value); err == nil {
				report = r
			}
		}
	}
	return report
}

// awaitAnswer asks for a name, and waits until the load balancer reports a target for it, with a fault or none.
func (s routedSite) awaitAnswer(t *testing.T, name route.Name, target string, reason route.Reason) {
	t.Helper()
	id := drain.NewID()
	nodetest.Set(t, s.client, name.QuestionKey(id), "")
	defer nodetest.Remove(t, s.client, name.QuestionKey(id))
	nodetest.Eventually(t, fmt.Sprint(name, target, reason), func() string {
		answer := s.report(t).Answers[id]
		return fmt.Sprint(answer.Name, answer.Target.String(), answer.Reason)
	})
}

// matchingCases returns routes with their targets, and requests with who answers them.
func matchingCases() (map[route.Name]string, map[string]string) {
	long := strings.Repeat(strings.Repeat("l", 60)+".", 4) + "test"
	routes := map[route.Name]string{
		"a.test": "web", "a.test/api": "api", "a.test/api/v2": "web", "a.test/a.b": "api", "a.test/own": "api", "only.test/api": "api",
		"*.w.test": "web", "*.w.test/api": "api", "x.w.test/x": "api", "y.w.test": "web",
		route.Name(long): "api", route.Name("*." + long): "web", route.Name(strings.Repeat("m", 41) + ".test"): "api", route.Name(strings.Repeat("m", 42) + ".test"): "api",
		"include": "api", "default": "api", "hostnames": "api", "unknown.test": "nosuch", "empty.test": "empty", "half.test": "empty=90 web=10",
		"all.test": "api=100 web=0", "none.test": "api=0 web=100", "internal.test": "own_app",
	}
	requests := map[string]string{
		"a.test/": "web", "A.Test/": "web", "a.test:8080/": "web", "a.test./": "web", "A.test.:80/api": "api",
		"a.test/api": "api", "a.test/api/": "api", "a.test/api/x": "api", "a.test/api?x=1": "api", "a.test/apix": "web", "a.test/API": "web",
		"a.test/api/v2": "web", "a.test/api/v22": "api", "a.test/a.b": "api", "a.test/axb": "web", "a.test/?/api": "web",
		"a.test//api": "web", "a.test/%61pi": "web", "a.test/x/../api": "web", "a.test/api/../x": "api",
		"a.test/own": routetest.Own, "xa.test/": routetest.Default, "a.test.x/": routetest.Default, "a.tes/": routetest.Default,
		"only.test/api": "api", "only.test/": routetest.Default,
		"z.w.test/": "web", "z.w.test/api": "api", "w.test/": routetest.Default, "y.z.w.test/": routetest.Default,
		"x.w.test/x": "api", "x.w.test/": "web", "x.w.test/api": "api", "y.w.test/api": "web",
		long + "/": "api", "x." + long + "/": "web", strings.Repeat("m", 41) + ".test/": "api", strings.Repeat("m", 42) + ".test/": "api",
		"include/": "api", "default/": "api", "hostnames/": "api",
		"unknown.test/": "503", "empty.test/": "503", "half.test/": "web", "all.test/": "api", "none.test/": "web", "internal.test/": "503",
	}
	return routes, requests
}

func TestRoutesMatchAlike(t *testing.T) {
	t.Parallel()
	routes, requests := matchingCases()
	eachRoutedSite(t, routetest.AllowAll, func(t *testing.T, s routedSite) {
		routetest.AddHost(t, s.client, "web", "one")
		routetest.AddHost(t, s.client, "api", "one")
		nodetest.Set(t, s.client, "/services/empty/one", "invalid")
		for name, target := range routes {
			routetest.Set(t, s.client, name, target)
		}
		nodetest.RunLbsync(t, s.LbsyncDir)
		s.awaitAnswer(t, "all.test", "api=100 web=0", "")
		for request, want := range requests {
			if got := s.Get(t.Context(), request); got != want {
				t.Errorf("%s: got %q, want %q", request, got, want)
			}
		}
	})
}
