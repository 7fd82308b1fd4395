//go:build linux

package e2e

import (
	"crypto/rand"
	"crypto/x509"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
)

// ownCertificateBlocks are the last blocks of by-hand.md. TestSecureOpenCluster runs the others.
const ownCertificateBlocks = 3

// The commands of by-hand.md make certificates that a node takes, and so does lbsync with the settings of tls.md.
func TestDocumentedTLS(t *testing.T) {
	runsLight(t)
	d := openDocument(t, "docs/guides/by-hand.md")
	d.blocks = d.blocks[len(d.blocks)-ownCertificateBlocks:]
	dir := t.TempDir()
	term := openTerminal(t, nil, "env", "--chdir", dir)
	serve, files, clients := d.sh("registry serve "), d.sh("new="), d.sh("curl ")
	term.run(files)
	serve.text = strings.Replace(serve.text, " serve ", " serve --check-config ", 1) // The address is another machine's.
	term.run(serve)
	file := func(name string) string { return "=" + filepath.Join(dir, name) }
	p := nodetest.StartProcess(t, nil, nodetest.AnyPort, "--tls-cert"+file("node.pem"), "--tls-key"+file("node.key"), "--tls-client-ca"+file("ca.pem"))
	clients.text = strings.ReplaceAll(clients.text, "10.0.0.1:4001", strings.TrimPrefix(p.Base, "http://"))
	got := term.run(clients)
	if !strings.Contains(got, `"value":"10.0.0.4:8080"`) || !strings.HasSuffix(got, "/services/web/vm4\n/services/web/vm4\nok\n") {
		t.Errorf("got %s", got)
	}

	d = openDocument(t, "docs/reference/tls.md")
	d.sh("openssl x509 ") // TestRenewCA runs it.
	port := d.take("yaml", "listen: 10.0.0.6:4002\nlisten_tls: ")
	l := nodetest.NewLbsyncDir(t, nodetest.Endpoints(nodetest.StartRegistry(t, http.StatusOK, nodetest.ListingOfTwo)))
	l.YAML = strings.Replace(l.YAML, "listen: 127.0.0.1:0\n", strings.NewReplacer(
		"10.0.0.6:4002", "127.0.0.1:0", "/etc/rollcall/lb", filepath.Join(dir, "node"), "/etc/rollcall", dir).Replace(port.text), 1)
	l.Write(t, "lbsync.yaml", l.YAML)
	s, _, _ := nodetest.RunLbsync(t, l)
	l.Has(t, "haproxy.cfg", "# 10.0.1.1:8080\n")
	status := d.sh("registry lbsync status ")
	status.text = strings.Replace(status.text, "10.0.0.6:4002", s.Addr(), 1)
	if got := term.run(status); !strings.Contains(got, "frontends  /frontends  2 ") {
		t.Errorf("%s: %s", status.where, got)
	}
}

// The status warns of a CA that expires, and the command of tls.md renews it, also after it has expired.
func TestRenewCA(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	lb := s.addBalancer(t, withHAProxy)
	h := s.addHost(t, "web", "")
	node := s.Nodes[0]
	const file = "etc/rollcall/ca.pem"
	install := func(text []byte) {
		must(t, node.Write(file, string(text)), lb.Write(file, string(text)), h.Write(file, string(text)))
		for _, service := range []*testsite.Service{node.Service, lb.Lbsync, h.Agent} {
			service.Kill()
			must(t, service.Start())
		}
	}
	ca, err := enroll.ReadCA(node.Path(file), node.Path("etc/rollcall/ca.key"))
	must(t, err)
	expiresIn := func(d time.Duration) []byte {
		template := *ca.Cert
		template.NotBefore = time.Now().AddDate(-20, 0, 0)
		template.NotAfter = time.Now().Add(d)
		der, err := x509.CreateCertificate(rand.Reader, &template, &template, ca.Key.Public(), ca.Key)
		must(t, err)
		return pki.EncodeCerts(&x509.Certificate{Raw: der})
	}
	job := inJob(t, s, "web")
	install(expiresIn(170 * 24 * time.Hour))
	s.awaitExit(t, 3, "tls.md#renew-the-ca", "status")

	expired := expiresIn(-time.Hour)
	own, err := enroll.ReadCert(node.Path("var/lib/rollcall/node/cert.pem"))
	must(t, err, node.Write(file, string(expired)), node.Write("var/lib/rollcall/node/cert.pem", string(pki.EncodeCerts(own))+string(expired)))
	dir := t.TempDir()
	runScript(t, dir, strings.ReplaceAll(fenced(t, "reference/tls.md", "sh")[0], "/etc/rollcall", node.Path("etc/rollcall")))
	renewed, err := os.ReadFile(dir + "/ca.pem")
	must(t, err)
	install(renewed)
	s.awaitExit(t, 0, "", "status")
	runScript(t, dir, job+"registry applied "+h.Key+" --healthy")
}
