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
	site := startSite(t, testsite.Options{})
	lb := site.addBalancer(t, withNginx)
	d := &nodetest.LbsyncDir{Path: t.TempDir()}
	job := inJob(t, site, "web") + inDeployDir
	broken := map[string]*atomic.Bool{"fe1": {}, "fe2": {}, "fe3": {}}
	addresses := map[string]string{}
	for name, isBroken := range broken {
		h := site.addNamed(t, name, "", "")
		h.Handle(func(w http.ResponseWriter, _ *http.Request) {
			if isBroken.Load() {
				w.WriteHeader(http.StatusInternalServerError)
			}
			_, _ = io.WriteString(w, name)
		}, nil)
		addresses[name] = h.Addr()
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
