package nginxcerts_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/test/testenv"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/nginx"
)

const (
	shop      = "shop.example.com"
	blog      = "blog.example.com"
	challenge = "/.well-known/acme-challenge/to-Ken_1"
	proxy     = "location / { proxy_pass BACKEND; }\n"
	catchAll  = "server {\nlisten ADDR:80;\n" + proxy + "}\n"
	ownPair   = "ssl_certificate ROOT/own.pem; ssl_certificate_key ROOT/own.pem;\n"
	mainFile  = `daemon off; pid ROOT/pid; error_log stderr; events {}
http {
access_log off; client_body_temp_path ROOT/t; proxy_temp_path ROOT/t;
fastcgi_temp_path ROOT/t; uwsgi_temp_path ROOT/t; scgi_temp_path ROOT/t;
`
)

var ca = httpstest.NewCA("test")

// A rig is a real nginx at a loopback address of its own, whose workers do not run as root.
type rig struct {
	t                *testing.T
	root, main, addr string
	backend          string
	daemon           lbtest.Daemon
	target           lbsync.Target
	goal             certs.Goal
	// claimedScheme is the X-Forwarded-Proto of each visit.
	claimedScheme string
}

func newRig(t *testing.T) *rig {
	t.Helper()
	testenv.Root(t)
	r := &rig{t: t, root: t.TempDir(), addr: fmt.Sprintf("127.%d.%d.%d", 100+rand.N(100), rand.N(256), 1+rand.N(254))}
	r.claimedScheme = "visitor"
	r.main = filepath.Join(r.root, "nginx.conf")
	r.goal = certs.Goal{Dir: certs.Dir(r.root + "/https"), Thumbprint: "thumb", Redirects: map[https.Name]bool{}, IsOptedIn: true}
	r.must(os.Chmod(filepath.Dir(r.root), 0o755))
	r.must(os.Chmod(r.root, 0o755))
	r.must(os.MkdirAll(r.goal.Dir.Certs(), 0o700))
	r.must(os.Rename(r.newFile("own.example.org").Path, r.root+"/own.pem"))
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		_, _ = io.WriteString(w, "host:"+req.Header.Get("X-Forwarded-Proto")+req.Header.Get("X-Own"))
	}))
	t.Cleanup(backend.Close)
	r.backend = backend.URL
	r.restartLbsync()
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *rig) command(args ...string) config.Command {
	return append(config.Command{lbtest.Program(r.t, "nginx"), "-c", r.main}, args...)
}

func (r *rig) restartLbsync() {
	settings := nginx.Settings{
		Config: r.root + "/pools.conf", Services: []string{"web"}, Check: r.command("-t"), Reload: r.command("-s", "reload"),
	}
	var err error
	r.target, err = nginx.NewTarget(settings, nginx.Options{})
	r.must(err)
}

func (r *rig) write(servers string) {
	text := strings.NewReplacer("ROOT", r.root, "ADDR", r.addr, "BACKEND", r.backend).Replace(mainFile + servers + "}\n")
	r.must(os.WriteFile(r.main, []byte(text), 0o644))
}

func (r *rig) start(servers string) {
	r.write(servers)
	r.daemon = lbtest.Start(r.t, r.command()...)
	lbtest.Eventually(r.t, time.Minute, "nginx has a worker", func() bool { return strings.ContainsAny(r.sync().Process, "123456789") })
}

func (r *rig) newFile(name https.Name) certs.File {
	pair := ca.Issue(time.Now().Add(-time.Hour), time.Now().Add(time.Hour), string(name))
	return r.store(name, pair)
}

func (r *rig) store(name https.Name, pair httpstest.Pair) certs.File {
	text := slices.Concat(pair.CertPEM(), ca.CertPEM(), pair.KeyPEM())
	f := certs.File{Name: name, Path: r.goal.Dir.File(name), PEM: text, Chain: []*x509.Certificate{pair.Cert, ca.Cert}}
	r.must(os.WriteFile(r.root+"/draft", f.PEM, 0o600))
	r.must(os.Rename(r.root+"/draft", f.Path)) // Newer nginx versions do not reread a file with the same inode and time.
	return f
}

// issue adds or renews certificates, with their challenges and redirects.
func (r *rig) issue(names ...https.Name) {
	for _, name := range names {
		r.remove(name)
		r.goal.Files = append(r.goal.Files, r.newFile(name))
		r.goal.Redirects[name] = true
		if !name.IsWildcard() {
			r.goal.Challenges = append(r.goal.Challenges, name)
		}
	}
}

func (r *rig) remove(name https.Name) {
	r.goal.Files = slices.DeleteFunc(r.goal.Files, func(f certs.File) bool { return f.Name == name })
	r.goal.Challenges = slices.DeleteFunc(r.goal.Challenges, func(other https.Name) bool { return other == name })
	delete(r.goal.Redirects, name)
}

func (r *rig) sync() certs.Outcome {
	r.t.Helper()
	outcome, err := r.target.Certificates.Sync(r.t.Context(), r.goal)
	r.must(err)
	return outcome
}

// dump returns the output of "nginx -T", which must have no warning.
func (r *rig) dump() string {
	r.t.Helper()
	command := r.command("-T")
	out, err := exec.CommandContext(r.t.Context(), command[0], command[1:]...).CombinedOutput()
	if err != nil || strings.Contains(string(out), "[warn]") {
		r.t.Fatalf("nginx -T: %v\n%.2000s", err, out)
	}
	return string(out)
}

func (r *rig) beginReload() lbsync.Verify {
	r.t.Helper()
	r.dump()
	verify, err := r.target.Driver.Reload(r.t.Context())
	r.must(err)
	return verify
}

// apply checks that a change needs exactly one reload.
func (r *rig) apply() certs.Outcome {
	r.t.Helper()
	before := r.sync()
	if before.ReloadReason == "" {
		r.t.Fatalf("the change asks for no reload: %+v", before)
	}
	r.must(r.beginReload()(r.t.Context()))
	after := r.sync()
	if after.ReloadReason != "" || after.Process == before.Process {
		r.t.Fatalf("after the reload: %+v", after)
	}
	return after
}

// paste follows the advice, after which there must be none.
func (r *rig) paste() {
	r.t.Helper()
	lines := r.sync().Lines
	r.t.Log("\n" + strings.Join(lines, "\n"))
	text, err := os.ReadFile(r.main)
	r.must(err)
	r.must(os.WriteFile(r.main, []byte(testsite.FollowNginxAdvice(string(text), lines)), 0o644))
	if after := r.sync(); after.Advice != "" || !after.IsConfigured {
		r.t.Fatalf("after the edit: %+v", after)
	}
}

// want visits a URL on a new connection, and returns the certificate. The result is an error, a redirect, or the protocol and the body.
func (r *rig) want(url, part string) (leaf *x509.Certificate) {
	r.t.Helper()
	roots := x509.NewCertPool()
	roots.AddCert(ca.Cert)
	transport := &http.Transport{ForceAttemptHTTP2: true, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots}}
	transport.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(addr)
		return (&net.Dialer{}).DialContext(ctx, network, net.JoinHostPort(r.addr, port))
	}
	req, err := http.NewRequestWithContext(r.t.Context(), http.MethodGet, url, http.NoBody)
	r.must(err)
	req.Header.Set("X-Forwarded-Proto", r.claimedScheme)
	resp, err := transport.RoundTrip(req)
	result := fmt.Sprint(err)
	if err == nil {
		defer func() { _ = resp.Body.Close() }()
		body, _ := io.ReadAll(resp.Body)
		result = fmt.Sprintf("%s %d %s%s", resp.Proto, resp.StatusCode, resp.Header.Get("Location"), body)
		if resp.TLS != nil {
			leaf = resp.TLS.PeerCertificates[0]
		}
	}
	if !strings.Contains(result, part) {
		r.t.Errorf("%s: got %q, want %q", url, result, part)
	}
	return leaf
}

// wantSite checks all that a name gets, and that the outcome says so.
func (r *rig) wantSite(name https.Name) {
	r.t.Helper()
	host := string(name)
	r.want("http://"+host+challenge, "200 to-Ken_1.thumb")
	r.want("http://"+host+"/a?b", " https://"+host+"/a?b")
	leaf := r.want("https://"+host, "200 host:https")
	if !slices.ContainsFunc(r.goal.Files, func(f certs.File) bool { return f.Chain[0].Equal(leaf) }) {
		r.t.Errorf("%s is not served with its latest certificate", name)
	}
	if out := r.sync(); !out.Loaded[name] || !out.Answers[name] || !out.Redirects[name] || out.Advice != "" || out.Thumbprint != "thumb" {
		r.t.Errorf("outcome for %s: %+v", name, out)
	}
}
