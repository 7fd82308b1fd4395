package main

import (
	"crypto/tls"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
)

// mutualProcess is a node whose clients need a certificate, and the files for them.
type mutualProcess struct {
	*nodetest.Process
	url        string
	ca         *tlstest.CA
	dir        tlstest.Dir
	nodeCert   string // path
	cacert     string // path
	cert, key  string // paths of a client's
	clientArgs []string
	clientVars []string
	known      *tlstest.Client
	unknown    *tlstest.Client // without a certificate
}

func startMutual(t *testing.T, pair tlstest.Cert, args ...string) *mutualProcess {
	t.Helper()
	ca := tlstest.NewCA(t, "a")
	p := &mutualProcess{ca: ca, dir: tlstest.NewDir(t)}
	cfg := nodetest.TLS(t, p.dir, ca.Issue(t, pair))
	p.nodeCert, p.cacert = cfg.Cert, p.dir.Write(t, "ca.pem", ca.PEM)
	own := ca.Issue(t, tlstest.Cert{Client: true})
	p.cert, p.key = p.dir.WritePair(t, "client", own)
	p.known, p.unknown = tlstest.NewClient(t, ca, own), tlstest.NewClient(t, ca)
	vars := []string{
		"PATH=" + os.Getenv("PATH"), "ROLLCALL_TLS_CERT=" + cfg.Cert, "ROLLCALL_TLS_KEY=" + cfg.Key, "ROLLCALL_TLS_CLIENT_CA=" + p.cacert,
	}
	p.Process = nodetest.StartProcess(t, vars, append([]string{nodetest.AnyPort, "--name=dot"}, args...)...)
	p.url = strings.Replace(p.Base, "http:", "https:", 1)
	p.clientArgs = []string{"--cacert", p.cacert, "--cert", p.cert, "--key", p.key, "--endpoints", p.url}
	p.clientVars = []string{"ROLLCALL_CACERT=" + p.cacert, "ROLLCALL_CERT=" + p.cert, "ROLLCALL_KEY=" + p.key, "ROLLCALL_ENDPOINTS=" + p.url}
	return p
}

// output runs a program that has to succeed.
func output(t *testing.T, vars []string, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), lbtest.Program(t, name), args...)
	cmd.Env = vars
	text, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("%v: %v\n%s", cmd.Args, err, text)
	}
	return string(text)
}

// Every command that asks a node does so over TLS.
func TestCommandsOverTLS(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	p := startMutual(t, tlstest.Cert{})
	for _, tt := range []struct {
		args []string
		want string
	}{
		{[]string{"set", "/d/a", "1"}, "1\n"},
		{[]string{"mk", "/d/b", "2"}, "2\n"},
		{[]string{"update", "/d/b", "3"}, "3\n"},
		{[]string{"mkdir", "/e"}, ""},
		{[]string{"get", "/d/b"}, "3\n"},
		{[]string{"ls", "/d"}, "/d/a\n/d/b\n"},
		{[]string{"rm", "/d/b"}, ""},
		{[]string{"members"}, "dot   " + p.url},
		{[]string{"backup", p.dir.Write(t, "backup", nil)}, "3 entries"},
		{[]string{"import", "--from", p.url, "--from-cacert", p.cacert, "--from-cert", p.cert, "--from-key", p.key}, "same: 3"},
	} {
		bare := runCommand(t.Context(), testEnv(tt.args, "ROLLCALL_ENDPOINTS="+p.url))
		if bare.code != exitUnavailable || !strings.Contains(bare.stderr, "certificate signed by unknown authority") {
			t.Errorf("%v without files: %+v", tt.args, bare)
		}
		got := runCommand(t.Context(), testEnv(append(tt.args, p.clientArgs...)))
		if got.code != 0 || !strings.Contains(got.stdout, tt.want) {
			t.Errorf("%v: %+v, want %q", tt.args, got, tt.want)
		}
	}
}

// The flags come from the environment, too, and by etcdctl's older names.
func TestWatchOverTLS(t *testing.T) {
	t.Parallel()
	p := startMutual(t, tlstest.Cert{})
	watch := start(t, testEnv([]string{"watch", "/d/w"}, p.clientVars...))
	lbtest.Eventually(t, patience, "the watch waits", func() bool {
		_, body, err := p.unknown.Ask(t, http.MethodGet, p.url+"/metrics", "")
		return err == nil && strings.Contains(body, "\nrollcall_watchers 1\n")
	})
	if got := runCommand(t.Context(), testEnv([]string{"set", "/d/w", "4"}, p.clientVars...)); got.code != 0 {
		t.Errorf("set: %+v", got)
	}
	watch.want(t, "4")
	watch.wantCode(t, 0)
	got := runCommand(t.Context(), testEnv([]string{"get", "/d/w", "--ca-file", p.cacert, "--cert-file", p.cert, "--key-file", p.key, "--endpoint", p.url}))
	if got != (outcome{0, "4\n", ""}) {
		t.Errorf("with etcdctl's flags: %+v", got)
	}
}

// An error names the file that is missing or wrong.
func TestCommandsWithWrongFiles(t *testing.T) {
	t.Parallel()
	p := startMutual(t, tlstest.Cert{})
	got := runCommand(t.Context(), testEnv([]string{"get", "/d/w", "--cacert", p.cacert, "--endpoints", p.url}))
	if got.code != exitRefused || !strings.Contains(got.stderr, "110: The request requires user authentication (a client certificate is required (--cert and --key))") {
		t.Errorf("without a certificate: %+v", got)
	}
	// Applied waits for balancers that are not there, at a node that it reaches.
	got = runCommand(t.Context(), testEnv([]string{"applied", "/d/a", "--timeout", "100ms"}, p.clientVars...))
	if got.code != exitTimeout || strings.Contains(got.stderr, "certificate") {
		t.Errorf("applied: %+v", got)
	}
	for want, args := range map[string][]string{
		"open /none: no such file":                         {"--cacert", "/none"},
		"no PEM certificate found":                         {"--cacert", p.key},
		"the certificate and its key must be set together": {"--cert", p.cert},
		"certificate " + p.cert + " and key /none: ":       {"--cert", p.cert, "--key", "/none"},
	} {
		if got := runCommand(t.Context(), testEnv(append([]string{"get", "/a"}, args...))); got.code != exitFailure || !strings.Contains(got.stderr, want) {
			t.Errorf("%v: %+v, want %q", args, got, want)
		}
	}
}

func TestOtherClientsOverTLS(t *testing.T) {
	t.Parallel()
	p := startMutual(t, tlstest.Cert{})
	vars := []string{"ETCDCTL_API=2"}
	curl := []string{"-sS", "--cacert", p.cacert, "--cert", p.cert, "--key", p.key, p.url + "/v2/keys/a"}
	if got := output(t, vars, "curl", append(curl, "-XPUT", "-dvalue=1")...); !strings.Contains(got, `"value":"1"`) {
		t.Errorf("curl: %s", got)
	}
	if got := output(t, vars, "curl", "-sS", "--cacert", p.cacert, "-w%{http_version} %{http_code}", p.url+"/readyz"); got != "ok\n1.1 200" {
		t.Errorf("a probe by curl: %s", got)
	}
	if got := output(t, vars, "curl", "-sS", "--cacert", p.cacert, p.url+"/v2/keys/a"); !strings.Contains(got, `"errorCode":110`) {
		t.Errorf("curl without a certificate: %s", got)
	}
	// It asks for the members first and then uses the URLs in the answer.
	etcdctl := []string{"--endpoints", p.url, "--ca-file", p.cacert, "--cert-file", p.cert, "--key-file", p.key}
	if got := output(t, vars, "etcdctl", append(etcdctl, "set", "/b", "2")...); got != "2\n" {
		t.Errorf("etcdctl set: %s", got)
	}
	if got := output(t, vars, "etcdctl", append(etcdctl, "ls", "--sort")...); got != "/a\n/b\n" {
		t.Errorf("etcdctl ls: %s", got)
	}
}

// A process reads the files again at SIGHUP and goes on.
func TestTLSHangup(t *testing.T) {
	t.Parallel()
	p := startMutual(t, tlstest.Cert{})
	p.dir.WritePair(t, "node", p.ca.Issue(t, tlstest.Cert{Name: "other.example"}))
	p.Hangup(t)
	conf := p.known.Conf.Clone()
	conf.ServerName = "other.example"
	lbtest.Eventually(t, patience, "the other certificate is served", func() bool {
		conn, err := (&tls.Dialer{Config: conf}).DialContext(t.Context(), "tcp", strings.TrimPrefix(p.Base, "http://"))
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
	if code := p.Stop(t, syscall.SIGTERM); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

// lbsync in the node's own process needs no files, whatever name the certificate has; it goes on when that changes.
func TestServeWithLbsyncAndTLS(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	d := nodetest.NewLbsyncDir(t, "")
	d.Write(t, "lbsync.yaml", strings.Replace(d.YAML, "report: none", "report: /_lbsync", 1))
	p := startMutual(t, tlstest.Cert{Name: "node.example"}, "--lbsync="+d.File("lbsync.yaml"))
	p.known.Conf.ServerName = "node.example"
	put := func(key, value string) {
		t.Helper()
		if status, body, err := p.known.Ask(t, http.MethodPut, p.url+"/v2/keys"+key, "value="+value); err != nil || status >= 300 {
			t.Errorf("PUT %s: %d %s %v", key, status, body, err)
		}
	}
	put("/frontends/fe1", "10.0.1.1")
	d.Has(t, "haproxy.cfg", "# one\n# 10.0.1.1:8080\n")
	p.dir.WritePair(t, "node", p.ca.Issue(t, tlstest.Cert{Name: "node.example"}))
	d.Write(t, "lbsync.yaml", strings.Replace(d.YAML, "8080", "9090", 1))
	p.Hangup(t)
	d.Has(t, "haproxy.cfg", "# 10.0.1.1:9090\n")
	put("/frontends/fe2", "10.0.1.2")
	d.Has(t, "haproxy.cfg", "# 10.0.1.2:9090\n")
	if code := p.Stop(t, syscall.SIGTERM); code != 0 {
		t.Errorf("exit code %d", code)
	}
}

// lbsync takes the files from lbsync.yaml and from its flags, which win.
func TestLbsyncOverTLS(t *testing.T) {
	t.Parallel()
	p := startMutual(t, tlstest.Cert{})
	if got := runCommand(t.Context(), testEnv([]string{"set", "/frontends/fe1", "10.0.1.1"}, p.clientVars...)); got.code != 0 {
		t.Fatalf("set: %+v", got)
	}
	files := "\ntls: {cacert: " + p.cacert + ", cert: " + p.cert + ", key: " + p.key + "}"
	for name, tt := range map[string]struct {
		yaml string
		args []string
		code int
		want string // on standard error
	}{
		"file":                {files, nil, 0, ""},
		"flags":               {"", p.clientArgs[:6], 0, ""},
		"flags win":           {strings.ReplaceAll(files, ".pem", ".none"), p.clientArgs[:6], 0, ""},
		"none":                {"", nil, exitUnavailable, "certificate signed by unknown authority"},
		"no certificate":      {"", p.clientArgs[:2], exitRefused, "a client certificate is required"},
		"files that are away": {strings.ReplaceAll(files, ".pem", ".none"), nil, exitFailure, "ca.none: no such file"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := nodetest.NewLbsyncDir(t, nodetest.Endpoints(p.url)+tt.yaml)
			got := runCommand(t.Context(), testEnv(append([]string{"lbsync", "--once", "--config", d.File("lbsync.yaml")}, tt.args...)))
			if got.code != tt.code || !strings.Contains(got.stderr, tt.want) {
				t.Errorf("%+v, want %d %q", got, tt.code, tt.want)
			}
			if tt.code == 0 {
				d.Has(t, "haproxy.cfg", "# 10.0.1.1:8080\n")
			}
		})
	}
}
