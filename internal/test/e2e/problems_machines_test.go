package e2e

import (
	"fmt"
	"html"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// awaitProblem waits until the status has a problem with some words, the page has the same sentence, and the metrics have its kind.
func (s *site) awaitProblem(t *testing.T, code int, kind, words string) {
	t.Helper()
	counted := regexp.MustCompile(`rollcall_problems\{kind="` + kind + `".*\} [1-9]`)
	eventually(t, statusPatience, func() string {
		status := s.status(t)
		i := slices.IndexFunc(status.Problems, func(p siteProblem) bool { return strings.Contains(p.Text, words) })
		switch {
		case i < 0 || status.code != code:
			return fmt.Sprintf("want code %d and %q, but status is %+v", code, words, status)
		case !strings.Contains(html.UnescapeString(s.page(t, "/ui")), withoutFiles(status.Problems[i].Text)):
			return "the page lacks: " + status.Problems[i].Text
		case !counted.MatchString(s.page(t, "/metrics")):
			return "the metrics lack the kind " + kind
		}
		return ""
	})
}

// reissue replaces a machine's certificate with one of some age, as if the machine had been off for that long.
func (s *site) reissue(t *testing.T, m *testsite.Machine, role pki.Role, age time.Duration) {
	t.Helper()
	node := s.Nodes[0]
	file := m.Path("var/lib/rollcall/" + string(role) + "/cert.pem")
	ca, err1 := enroll.ReadCA(node.Path("etc/rollcall/ca.pem"), node.Path("etc/rollcall/ca.key"))
	cert, err2 := enroll.ReadCert(file)
	must(t, err1, err2)
	id, _ := pki.IdentityOf(cert)
	cert, err := ca.Issue(id, cert.PublicKey, pki.Addresses(cert), time.Now().Add(-age), enroll.DefaultLifetime)
	must(t, err)
	must(t, enroll.WriteFile(file, pki.EncodeCerts(cert, ca.Cert)))
}

// The only load balancer shuts down, and returns after its certificate has expired. It serves, so no wait may overlook it.
func TestReturnWithExpiredCertificate(t *testing.T) {
	runsLight(t)
	if !lbtest.PrivateProcesses(t) {
		return
	}
	s := startShop(t, "haproxy", "green")
	lb := s.balancers[0]
	webs := s.addServing(t, "web", "web1", "web2")
	s.addServing(t, "green", "green1")
	endService(t, lb.Proxy, syscall.SIGUSR1)
	endService(t, lb.Lbsync, syscall.SIGTERM)
	s.awaitProblem(t, 8, "balancer", "lb1 is off")
	s.wantOutage(t)

	s.addBalancer(t, testsite.BalancerOptions{Name: "lb2"})
	s.wantNoProblem(t)
	s.mustRun(t, "drain", webs[0].Key, "--wait", statusPatience.String())

	s.reissue(t, lb.Machine, pki.Balancer, 2*enroll.DefaultLifetime)
	must(t, lb.Start(t.Context()))
	s.awaitProblem(t, 7, "certificate", "balancer lb1 has expired")
	s.wantServed(t, "", webs...)
	for _, wait := range []string{"drain " + webs[0].Key, "route set " + shopRoute + " green"} {
		if code, out := s.ask(t.Context(), strings.Fields(wait+" --wait 2s")...); code != 7 || !strings.Contains(out, "lb1") {
			t.Errorf("%s: exit code %d: %s", wait, code, out)
		}
	}

	s.reissue(t, lb.Machine, pki.Balancer, 0)
	s.mustRun(t, "drain", webs[0].Key, "--wait", statusPatience.String())
	if _, reached := s.sample(t, "", webs[0]); len(reached) > 0 {
		t.Error("the drained host gets requests")
	}
	s.wantNoProblem(t)

	endService(t, webs[0].Agent, syscall.SIGTERM)
	s.reissue(t, webs[0].Machine, pki.Host, 2*enroll.DefaultLifetime)
	must(t, webs[0].Agent.Start())
	s.awaitProblem(t, 3, "certificate", "host web1 has expired")
	s.mustRun(t, "machines", "revoke", "web1")
	s.wantNoProblem(t)
}

// After a reboot, a typo leaves an lbsync without last good settings no host to report on. HAProxy serves those in its file.
func TestReturnWithoutServices(t *testing.T) {
	runsLight(t)
	if !lbtest.PrivateProcesses(t) {
		return
	}
	s := startShop(t, "haproxy", "blue")
	lb := s.balancers[0]
	blues := s.addServing(t, "blue", "blue1", "blue2")
	s.routeShop(t, "blue")
	s.addBalancer(t, testsite.BalancerOptions{Name: "lb2"})
	s.wantNoProblem(t)

	endService(t, lb.Proxy, syscall.SIGUSR1)
	endService(t, lb.Lbsync, syscall.SIGTERM)
	copies, err := filepath.Glob(lb.Path("var/lib/rollcall/lbsync/*/last-good.yaml"))
	must(t, err, os.Remove(strings.Join(copies, "")))
	must(t, lb.Edit(testsite.LbsyncFile, "/services/*", "/servces/*"), lb.Start(t.Context()))
	s.awaitProblem(t, 7, "silent_balancer", "lb1 pools.cfg does not report")
	if code, out := s.ask(t.Context(), "drain", blues[0].Key, "--wait", "2s"); code != 7 {
		t.Errorf("exit code %d: %s", code, out)
	}
	s.wantServed(t, shopRoute, blues...)

	must(t, lb.Edit(testsite.LbsyncFile, "/servces/*", "/services/*"))
	lb.Lbsync.Reload()
	s.mustRun(t, "drain", blues[0].Key, "--wait", statusPatience.String())
	s.wantNoProblem(t)
}

// The first node knows what the status knows of the others, and of tokens.
func testNodeProblems(t *testing.T) {
	t.Helper()
	s := startSite(t, testsite.Options{Nodes: 3})
	nodes := s.Nodes
	must(t, nodes[1].Edit("etc/rollcall/access.yaml", "{enrolled: reader, role: reader}", "{enrolled: reader, role: admin}"))
	s.awaitProblem(t, 3, "node", "Nodes differ in their access rules")

	endService(t, nodes[1].Service, syscall.SIGTERM)
	s.wantNoProblem(t)
	nodes[2].Kill()
	s.awaitProblem(t, 3, "node", nodes[2].Name+" is missing")
	s.mustRun(t, "members", "--forget", nodes[2].Name)
	s.awaitProblem(t, 3, "node", "no redundancy: "+nodes[1].Name+" is off")
	s.mustRun(t, "machines", "revoke", nodes[1].Name)
	s.wantNoProblem(t)

	token := inventory.Token{
		ID: "template", Role: pki.Host, Reusable: true, Created: time.Now().AddDate(-1, 0, 0),
		Expires: time.Now().Add(time.Hour),
	}
	s.mustRun(t, "set", "/_access/tokens/template", text.MustJSON("token", token))
	s.awaitProblem(t, 3, "token", "token template expires")
}
