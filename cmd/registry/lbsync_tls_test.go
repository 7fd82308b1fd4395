package main

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"

	"rollcall/internal/lbsyncd"
	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
)

// tlsLbsync is an lbsync whose port speaks TLS, and what clients need.
type tlsLbsync struct {
	*nodetest.LbsyncDir
	s      *lbsyncd.Supervisor
	log    *lbtest.Log
	reload func()
	ca     *tlstest.CA
	pems   tlstest.Dir
	cacert string // path
	url    string
}

func startTLSLbsync(t *testing.T, more string) *tlsLbsync {
	t.Helper()
	l := &tlsLbsync{ca: tlstest.NewCA(t, "a"), pems: tlstest.NewDir(t)}
	l.cacert = l.pems.Write(t, "ca.pem", l.ca.PEM)
	cert, key := l.pems.WritePair(t, "lb", l.ca.Issue(t, tlstest.Cert{}))
	l.LbsyncDir = nodetest.NewLbsyncDir(t, nodetest.Endpoints(nodetest.StartRegistry(t, http.StatusOK, nodetest.ListingOfTwo)))
	l.YAML += fmt.Sprintf("listen_tls: {cert: %q, key: %q%s}\n", cert, key, strings.ReplaceAll(more, "CA", l.cacert))
	l.Write(t, "lbsync.yaml", l.YAML)
	l.s, l.log, l.reload = nodetest.RunLbsync(t, l.LbsyncDir)
	l.url = "https://" + l.s.Addr()
	lbtest.Eventually(t, patience, "the file is applied", func() bool { return l.s.Stats().Targets[0].InSync })
	return l
}

// command runs an lbsync command.
func (l *tlsLbsync) command(t *testing.T, args ...string) outcome {
	t.Helper()
	return runCommand(t.Context(), testEnv(append([]string{"lbsync"}, args...)))
}

// curl runs the real program and returns what it prints and its exit code.
func curl(t *testing.T, args ...string) (string, int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), lbtest.Program(t, "curl"), append([]string{"--silent", "--show-error", "--max-time", "10"}, args...)...)
	out, err := cmd.CombinedOutput()
	if err != nil && cmd.ProcessState == nil {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// The port of lbsync speaks TLS: to curl, to the commands, and to nobody who does not trust it.
func TestLbsyncPortOverTLS(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	l := startTLSLbsync(t, "")
	for path, want := range map[string]string{
		"/livez": "ok\n", "/status": `"services":[{"name":"frontends"`, "/feeds/prometheus": "10.0.1.1", "/metrics": "rollcall_tls_last_reload_success 1\n",
	} {
		if got, code := curl(t, "--cacert", l.cacert, l.url+path); code != 0 || !strings.Contains(got, want) {
			t.Errorf("%s: exit %d, %.300s; want %q", path, code, got, want)
		}
	}
	if got, code := curl(t, l.url+"/livez"); code != 60 {
		t.Errorf("curl without the authority: exit %d, %s", code, got)
	}
	if got, code := curl(t, "--cacert", l.pems.Write(t, "other.pem", tlstest.NewCA(t, "b").PEM), l.url+"/livez"); code != 60 {
		t.Errorf("curl with another authority: exit %d, %s", code, got)
	}
	plain := strings.Replace(l.url, "https:", "http:", 1)
	if got, code := curl(t, "--write-out", "%{http_code}", plain+"/livez"); code != 0 || got != "Client sent an HTTP request to an HTTPS server.\n400" {
		t.Errorf("plain HTTP: exit %d, %q", code, got)
	}
	for _, tt := range []struct {
		args []string
		want outcome
	}{
		{[]string{"status", "--status", l.url, "--cacert", l.cacert}, outcome{0, "frontends  /frontends  2 ", ""}},
		{[]string{"explain", "10.0.1.1", "--status", l.url, "--cacert", l.cacert}, outcome{0, "10.0.1.1:8080 in frontends: up\n", ""}},
		{[]string{"release", "frontends", "--status", l.url, "--cacert", l.cacert}, outcome{0, "frontends: 0 hosts released\n", ""}},
		{[]string{"status", "--status", l.url}, outcome{exitUnavailable, "", "lbsync at " + l.url + ": tls: failed to verify certificate: x509: certificate signed by unknown authority\n"}},
		{[]string{"status", "--status", plain}, outcome{exitUnavailable, "", "lbsync at " + plain + " expects TLS; use https://\n"}},
		{[]string{"status", "--status", l.url, "--cacert", "/none"}, outcome{exitFailure, "", "open /none: no such file"}},
		{[]string{"status", "--status", l.url, "--cert", "/none"}, outcome{exitFailure, "", "the certificate and its key must be set together"}},
		{[]string{"status", "--status", "https://" + startLbsync(t, fakeState{})[len("http://"):]}, outcome{exitUnavailable, "", "server gave HTTP response to HTTPS client"}},
	} {
		got := l.command(t, tt.args...)
		if got.code != tt.want.code || !strings.Contains(got.stdout, tt.want.stdout) || !strings.Contains(got.stderr, tt.want.stderr) {
			t.Errorf("%q: %+v, want %+v", tt.args, got, tt.want)
		}
	}
}

// With client_ca only probes and metrics go without a certificate.
func TestLbsyncWantsCertificates(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	l := startTLSLbsync(t, ", client_ca: CA")
	cert, key := l.pems.WritePair(t, "client", l.ca.Issue(t, tlstest.Cert{Client: true}))
	strange, strangeKey := l.pems.WritePair(t, "strange", tlstest.NewCA(t, "b").Issue(t, tlstest.Cert{Client: true}))
	show := func(path, cert, key string, args ...string) (string, int) {
		args = append(args, "--cacert", l.cacert, "--write-out", "%{http_code}", l.url+path)
		if cert != "" {
			args = append(args, "--cert", cert, "--key", key)
		}
		return curl(t, args...)
	}
	for _, path := range []string{"/livez", "/readyz", "/metrics"} {
		if got, code := show(path, "", ""); code != 0 || !strings.HasSuffix(got, "\n200") {
			t.Errorf("%s without a certificate: exit %d, %.200s", path, code, got)
		}
	}
	const release = "/v1/services/frontends/release"
	for path, args := range map[string][]string{"/status": nil, "/feeds/prometheus": nil, release: {"-XPOST"}, "/v3/discovery:endpoints": {"-d", "{}"}} {
		if got, _ := show(path, "", "", args...); got != "a client certificate is required (--cert and --key)\n401" {
			t.Errorf("%s without a certificate: %q", path, got)
		}
		if got, _ := show(path, strange, strangeKey, args...); !strings.Contains(got, "client certificate: x509: ") || !strings.HasSuffix(got, "401") {
			t.Errorf("%s with a certificate of another authority: %q", path, got)
		}
		if got, _ := show(path, cert, key, args...); !strings.HasSuffix(got, "200") {
			t.Errorf("%s with a certificate: %q", path, got)
		}
	}
	if got := l.command(t, "status", "--status", l.url, "--cacert", l.cacert); got.code != exitRefused ||
		!strings.Contains(got.stderr, "lbsync at "+l.url+": a client certificate is required (--cert and --key)\n") {
		t.Errorf("status without a certificate: %+v", got)
	}
	got := runCommand(t.Context(), testEnv([]string{"lbsync", "status"}, "ROLLCALL_STATUS="+l.url, "ROLLCALL_CACERT="+l.cacert, "ROLLCALL_CERT="+cert, "ROLLCALL_KEY="+key))
	if got.code != 0 || !strings.Contains(got.stdout, "frontends") {
		t.Errorf("status by the environment: %+v", got)
	}
}

// lbsyncCert is the certificate that a new client gets.
func (l *tlsLbsync) lbsyncCert(t *testing.T) []byte {
	t.Helper()
	conn, err := (&tls.Dialer{Config: tlstest.NewClient(t, l.ca).Conf}).DialContext(t.Context(), "tcp", l.s.Addr())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: conn.(*tls.Conn).ConnectionState().PeerCertificates[0].Raw})
}

// lbsync uses new files after the next read and after SIGHUP, also if lbsync.yaml is wrong then. It logs files that it cannot use, and
// keeps the previous ones.
func TestLbsyncTLSFilesChange(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	l := startTLSLbsync(t, "")
	stays := tlstest.NewClient(t, l.ca)
	stays.Want(t, l.url+"/livez", http.StatusOK, "ok\n")
	next := l.ca.Issue(t, tlstest.Cert{})
	l.pems.WritePair(t, "lb", next)
	lbtest.Eventually(t, patience, "the new certificate is served", func() bool { return bytes.Equal(l.lbsyncCert(t), next.Cert) })
	l.Write(t, "lbsync.yaml", "nonsense")
	last := l.ca.Issue(t, tlstest.Cert{})
	l.pems.WritePair(t, "lb", last)
	l.reload()
	lbtest.Eventually(t, patience, "the files are read although lbsync.yaml is invalid", func() bool { return bytes.Equal(l.lbsyncCert(t), last.Cert) })
	lbtest.Eventually(t, patience, "an error", func() bool { // Without a signal, a file that keeps changing is not logged.
		l.pems.Write(t, "lb.key", []byte(rand.Text()))
		l.reload()
		return l.log.Has("failed to reload TLS files; keeping the previous ones", "of=lbsync", "listen_tls.cert ", "listen_tls.key ")
	})
	if !bytes.Equal(l.lbsyncCert(t), last.Cert) {
		t.Error("a faulty key has taken the certificate away")
	}
	stays.Want(t, l.url+"/metrics", http.StatusOK, "rollcall_tls_last_reload_success 0\n")
	plain, _, _ := strings.Cut(l.YAML, "listen_tls:")
	l.Write(t, "lbsync.yaml", plain)
	l.reload()
	lbtest.Eventually(t, patience, "a warning", func() bool { return l.log.Has("changing listen_tls requires a restart") })
	stays.Want(t, l.url+"/livez", http.StatusOK, "ok\n")
}

// A node that speaks plain HTTP may run an lbsync whose port does not, and the other way round.
func TestLbsyncInANodeOverTLS(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	ca, pems := tlstest.NewCA(t, "a"), tlstest.NewDir(t)
	cert, key := pems.WritePair(t, "lb", ca.Issue(t, tlstest.Cert{}))
	d := nodetest.NewLbsyncDir(t, "")
	listen := nodetest.FreeAddress(t)
	d.Write(t, "lbsync.yaml", strings.Replace(d.YAML, "127.0.0.1:0", listen, 1)+fmt.Sprintf("listen_tls: {cert: %q, key: %q}\n", cert, key))
	n, _ := nodetest.Run(t, node.Config{Name: "dot", Lbsync: d.File("lbsync.yaml")})
	tlstest.NewClient(t, ca).Want(t, "https://"+listen+"/metrics", http.StatusOK, "rollcall_tls_last_reload_success 1\n")
	resp := nodetest.Request(t, http.MethodGet, n.URL()+"/metrics", "")
	body, err := io.ReadAll(resp.Body)
	if err != nil || strings.Contains(string(body), "rollcall_tls_") {
		t.Errorf("the plain port of the node shows figures of TLS, %v", err)
	}
}
