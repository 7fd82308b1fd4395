package charts_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rollcall/internal/model/route/haproxyrules"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/lbtest"
)

const nodeService = "http://" + release + "-rollcall:4001"

// renderWith renders a value set with a further values file.
func renderWith(t *testing.T, set, values string) []object {
	t.Helper()
	file := filepath.Join(t.TempDir(), "values.yaml")
	writeFile(t, file, values)
	stdout, stderr, err := helm(t, "template", release, chartDir, "--namespace", namespace, "--kube-version", kubeVersion, "-f", valuesFile(set), "-f", file)
	if err != nil {
		t.Fatalf("%v: %s", err, stderr)
	}
	return objects(t, stdout)
}

func balancerFile(t *testing.T, all []object, name string) string {
	t.Helper()
	return at[string](find(t, all, "ConfigMap", release+"-rollcall-balancer"), "data", name)
}

func setKeys(t *testing.T, url string, keysAndValues ...string) {
	t.Helper()
	for i := 0; i < len(keysAndValues); i += 2 {
		if out, err := runRegistry(t, "set", keysAndValues[i], keysAndValues[i+1], "--endpoints="+url); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
}

// await waits until the pod's HAProxy answers a host name with a path as wanted.
func (p balancerPod) await(t *testing.T, hostAndPath, want string) {
	t.Helper()
	(&routetest.Balancer{Kind: "haproxy", Port: p.ports[0]}).Await(t, hostAndPath, want)
}

func TestRouteRulesAreThoseOfLbsync(t *testing.T) {
	t.Parallel()
	config := strings.ReplaceAll(balancerFile(t, objects(t, mustRender(t, "balancer")), "haproxy.cfg"), "\n    ", "\n")
	lookups, choices := haproxy.RouteRules("/run/rollcall/routes.map")
	const refuseGRPC = "http-request deny deny_status 503 if { stopping } { req.hdr(content-type) -m beg application/grpc }"
	unavailable := []string{"backend " + haproxy.Unavailable, "mode http", refuseGRPC, haproxyrules.Retry}
	for _, lines := range [][]string{{haproxyrules.Close}, lookups, choices, unavailable} {
		if want := strings.Join(lines, "\n"); !strings.Contains(config, "\n"+want+"\n") {
			t.Errorf("haproxy.cfg lacks\n%s", want)
		}
	}
}

func TestBalancerFollowsRoutes(t *testing.T) {
	t.Parallel()
	all := renderWith(t, "balancer", "balancer: {services: {all: {prefix: /services/*}}}")
	url := startOneNode(t, "balancer")
	host := func(name string) string { return lbtest.NewBackend(t, name, "127.0.0.2").Addr }
	setKeys(t, url, "/frontends/one", host("frontends"), "/api/one", host("api"), "/_routes/shop.test:api", "api", "/_routes/from_hosts/host.test", "api")
	pod := newBalancerPod(t, all, nodeService, url)
	pod.start(t)
	eventually(t, "the balancer is ready", func() error { return pod.probe(t) })
	setKeys(t, url, "/services/shop/one", host("shop"), "/_routes/api.shop.test", "shop", "/_routes/unknown.test", "nosuch")
	pod.await(t, "api.shop.test/", "shop")
	pod.await(t, "unknown.test/", "503")
	for request, want := range map[string]string{"shop.test/api": "api", "shop.test/apix": "frontends", "api.test/": "api", "host.test/": "frontends"} {
		pod.await(t, request, want)
	}
}

// Without its routes, a new pod would send their requests to the default service.
func TestBalancerIsNotReadyWithoutRoutes(t *testing.T) {
	t.Parallel()
	pod := newBalancerPod(t, objects(t, mustRender(t, "balancer")), nodeService, "http://127.0.0.1:"+lbtest.FreePort(t))
	pod.start(t)
	eventually(t, "lbsync has asked for the routes", func() error { return fetch("http://127.0.0.1:"+pod.ports[1]+"/status", "list /_routes") })
	writeFile(t, filepath.Join(pod.dir, "run", "pools.cfg"), "# rollcall_gen\n")
	if pod.probe(t) == nil {
		t.Error("the balancer is ready")
	}
}

// During an upgrade the previous pods get the new ConfigMap. They have no map.
func TestPreviousPodTakesTheConfigurationWithRoutes(t *testing.T) {
	t.Parallel()
	url := startOneNode(t, "balancer")
	pod := newBalancerPod(t, renderWith(t, "balancer", "balancer: {routes: []}"), nodeService, url)
	previous := readFile(t, filepath.Join(pod.dir, "config", "lbsync.yaml"))
	pod.mount(t, objects(t, mustRender(t, "balancer")))
	write(t, filepath.Join(pod.dir, "config", "lbsync.yaml"), previous) // Its lbsync has read that.
	pod.start(t)
	setKeys(t, url, "/frontends/one", lbtest.NewBackend(t, "frontends", "127.0.0.2").Addr)
	pod.await(t, "any.test/", "frontends")
	eventually(t, "the balancer is ready", func() error { return pod.probe(t) })
	if _, err := os.Stat(filepath.Join(pod.dir, "run", "routes.map")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("it has a map: %v", err)
	}
}

// The example in docs/guides/kubernetes.md works, and the operator's own rule wins.
func TestOwnConfigurationWithRoutes(t *testing.T) {
	t.Parallel()
	_, example, _ := strings.Cut(string(readFile(t, "../docs/guides/kubernetes.md")), "\n    global\n")
	example, _, _ = strings.Cut(example, "\n\n")
	config := "global" + strings.ReplaceAll("\n"+example, "\n    ", "\n")
	url := startOneNode(t, "balancer")
	all := renderWith(t, "balancer", fmt.Sprintf("balancer: {haproxyConfig: %q}", config))
	if want := strings.Join(haproxyrules.Open("/run/rollcall/routes.map"), "\n    "); !strings.Contains(balancerFile(t, all, "haproxy.cfg"), want) {
		t.Errorf("haproxy.cfg lacks\n%s", want)
	}
	pod := newBalancerPod(t, all, nodeService, url)
	pod.start(t)
	setKeys(t, url, "/api/one", lbtest.NewBackend(t, "api", "127.0.0.2").Addr, "/_routes/a.test", "api", "/_routes/b.test", "nosuch",
		"/_routes/admin.example.com", "api")
	pod.await(t, "a.test/", "api")
	pod.await(t, "admin.example.com.:80/", "403")
	pod.await(t, "b.test/internal", "api")
}

func TestRoutesAreOffWhereTheyCannotWork(t *testing.T) {
	t.Parallel()
	const target = "balancer: {lbsync: {extraConfig: {haproxy: [{config: /run/rollcall/haproxy.cfg%s}]}}}"
	for values, want := range map[string]bool{
		"balancer: {routes: []}":                                      false,
		"balancer: {routes: null}":                                    false, // as with --reuse-values
		"balancer: {haproxyConfig: defaults}":                         false,
		fmt.Sprintf(target, ""):                                       false,
		fmt.Sprintf(target, ", routes_map: /run/rollcall/routes.map"): true,
	} {
		all := renderWith(t, "balancer", values)
		for name, text := range map[string]string{
			"lbsync.yaml": balancerFile(t, all, "lbsync.yaml"), "haproxy.cfg": balancerFile(t, all, "haproxy.cfg"),
			"the pod": fmt.Sprint(find(t, all, "Deployment", release+"-rollcall-balancer")["spec"]),
		} {
			if got := strings.Contains(text, "routes"); got != want {
				t.Errorf("%s: %s has routes: %v, want %v", values, name, got, want)
			}
		}
	}
}

func TestSyncMayCreateRoutesOnlyWithFromHosts(t *testing.T) {
	t.Parallel()
	for _, fromHosts := range []bool{false, true} {
		all := renderWith(t, "access", fmt.Sprintf("balancer: {routes: [{domains: [a.test], services: [web], from_hosts: %v}]}", fromHosts))
		if rules := at[string](find(t, all, "ConfigMap", "rc-rollcall-access"), "data", "access.yaml"); strings.Contains(rules, "routes: true") != fromHosts {
			t.Errorf("from_hosts %v:\n%s", fromHosts, rules)
		}
	}
}
