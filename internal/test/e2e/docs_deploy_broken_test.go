package e2e

import (
	"io"
	"net/http"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// Each rolling deploy of the manual stops at the first host if the release passes its health check and fails its pages.
// Probation cannot help here: the site has nginx, three hosts and no traffic.
func TestRollingDeployOfBrokenRelease(t *testing.T) {
	runsLight(t)
	lbtest.Program(t, "nginx")
	site := startSite(t, testsite.Options{})
	lb, err := site.JoinBalancer(t.Context(), testsite.BalancerOptions{Name: "lb", Nginx: true})
	must(t, err)
	must(t, lb.Start(t.Context()))
	d := &nodetest.LbsyncDir{Path: t.TempDir()}
	job := inJob(t, site, "web") + inDeployDir
	broken := map[string]*atomic.Bool{"fe1": {}, "fe2": {}, "fe3": {}}
	addresses := map[string]string{}
	for name, isBroken := range broken {
		addresses[name] = startBreakableHost(t, site, name, isBroken)
		runScript(t, d.Path, job+"registry applied --healthy /services/web/"+name)
	}
	writeDeployExamples(t, d, addresses, func(_ http.ResponseWriter, r *http.Request) {
		if isBroken := broken[r.FormValue("host")]; isBroken != nil { // Ansible also calls ssh to probe its options.
			isBroken.Store(true)
		}
	})

	for _, example := range []struct{ name, script string }{
		{"CI job", "./job"},
		{"shell", "./deploy-all fe1 fe2 fe3"},
		{"Ansible", runPlaybook},
		{"Kamal", "for host in fe1 fe2 fe3; do export KAMAL_HOSTS=$host; ./pre; ssh $host; ./post; done"},
	} {
		t.Run(example.name, func(t *testing.T) {
			cmd := exec.CommandContext(t.Context(), "sh", "-ec", job+example.script)
			cmd.Dir = d.Path
			out, err := cmd.CombinedOutput()
			if err == nil || !strings.Contains(string(out), brokenPageError) {
				t.Errorf("the broken page does not stop the deploy: %v\n%s", err, out)
			}
			const visits = 12
			if got := lbtest.Answers(t.Context(), lb.Port, visits); got["fe2"]+got["fe3"] != visits {
				t.Errorf("visitors get %v, want only fe2 and fe3", got)
			}
			for name, isBroken := range broken {
				wasBroken := isBroken.Swap(false)
				if wasBroken != (name == "fe1") {
					t.Errorf("%s has the broken release: %t", name, wasBroken)
				}
			}
			runScript(t, d.Path, job+"registry undrain web/fe1 --reason deploy; registry undrain fe1 --reason deploy --wait 1m")
		})
	}
}

// startBreakableHost joins a host whose check always passes, and returns its address. Its pages have its name, unless it is broken.
func startBreakableHost(t *testing.T, site *testsite.Site, name string, broken *atomic.Bool) string {
	t.Helper()
	address := lbtest.Serve(t, "127.0.0.1:0", func(w http.ResponseWriter, r *http.Request) {
		if broken.Load() && r.URL.Path != "/health" {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		_, _ = io.WriteString(w, name)
	})
	h, err := site.JoinHost(t.Context(), testsite.HostOptions{Name: name, Address: address, Check: "/health"})
	must(t, err)
	must(t, h.Agent.Start())
	return address
}
