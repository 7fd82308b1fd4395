package haproxycerts_test

import (
	"cmp"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/pool"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync"
	"rollcall/lbsync/balancers"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/setup"
)

const waitLimit = time.Minute

var (
	ca   = httpstest.NewCA("CA")
	rigs atomic.Int32
)

func TestMain(m *testing.M) {
	lbtest.AddSbinToPath()
	m.Run()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func issue(names ...string) httpstest.Pair {
	return ca.Issue(time.Now().Add(-time.Hour), time.Now().Add(time.Hour), names...)
}

func issueRSA(bits int, names ...string) httpstest.Pair {
	var key crypto.Signer = must(rsa.GenerateKey(rand.Reader, bits))
	der := must(x509.CreateCertificate(rand.Reader, issue(names...).Cert, ca.Cert, key.Public(), ca.Key))
	return httpstest.Pair{Cert: must(x509.ParseCertificate(der)), Key: key}
}

// A rig is an HAProxy with the files of "registry join", on a loopback address of its own. The test plays the rest of lbsync.
type rig struct {
	*testing.T
	dir, ip string
	fresh   setup.Fresh
	command []string
	daemon  lbtest.Daemon
	target  lbsync.Target
	goal    certs.Goal
}

func newRig(t *testing.T, global ...string) *rig {
	t.Helper()
	testenv.Root(t)
	lbtest.Program(t, "haproxy")
	dir := lbtest.ShortDir(t)
	r := &rig{T: t, dir: dir, ip: fmt.Sprintf("127.43.%d.%d", os.Getpid()%256, rigs.Add(1)%250+1)}
	r.goal = certs.Goal{Dir: certs.Dir(dir + "/https"), Thumbprint: "thumb"}
	r.fresh = setup.Fresh{
		File: dir + "/haproxy.cfg", ServiceFile: dir + "/default", Config: dir + "/lbsync.yaml", StateDir: dir + "/state",
		Endpoints: []string{"http://127.0.0.1:1"}, Bind: r.ip + ":80",
	}
	r.write("haproxy.cfg", lbtest.HAProxy{Socket: dir + "/admin.sock", Global: append(global, "maxconn 100")}.Text())
	r.write("default", `EXTRAOPTS="-S `+dir+`/master.sock"`+"\n")
	plan := must(r.fresh.Plan(t.Context()))
	for _, f := range plan.Files {
		r.write(filepath.Base(f.Path), string(f.Content))
	}
	r.command = plan.Command
	r.open()
	r.setHosts(r.host(echo))
	return r
}

// echo answers with what a host learns about a request.
func echo(w http.ResponseWriter, r *http.Request) {
	fmt.Fprint(w, r.Host, r.Header["X-Forwarded-Proto"], r.Header["X-Forwarded-Ssl"])
}

func (r *rig) ok(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *rig) read(name string) string { return string(must(os.ReadFile(filepath.Join(r.dir, name)))) }

func (r *rig) write(name, text string) {
	path := filepath.Join(r.dir, name)
	r.ok(os.MkdirAll(filepath.Dir(path), 0o700))
	r.ok(os.WriteFile(path, []byte(text), 0o600))
}

func (r *rig) edit(name, from, to string) {
	r.Helper()
	r.contains(r.read(name), from)
	r.write(name, strings.Replace(r.read(name), from, to, 1))
}

func (r *rig) contains(text, part string) {
	r.Helper()
	if !strings.Contains(text, part) {
		r.Fatalf("%q lacks %q", text, part)
	}
}

// open is a start of lbsync.
func (r *rig) open() {
	cfg := must(balancers.Parse(r.fresh.Config, []byte(r.read("lbsync.yaml"))))
	cfg.Expand(func(string) []string { return nil })
	r.target = must(cfg.Targets[0].(lbsync.Opener).Open("", cfg.Services))
}

// host speaks HTTP/1.1 and HTTP/2.
func (r *rig) host(handler http.HandlerFunc) string {
	l := must(net.Listen("tcp", r.ip+":0"))
	server := &http.Server{Handler: handler, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	go func() { _ = server.Serve(l) }()
	r.Cleanup(func() { server.Close() })
	return l.Addr().String()
}

func (r *rig) setHosts(addrs ...string) {
	web := pool.Pool{Name: "web"}
	for i, addr := range addrs {
		web.Servers = append(web.Servers, pool.Server{Key: fmt.Sprint("h", i), Addr: netip.MustParseAddrPort(addr), Weight: 1})
	}
	r.write("pools.cfg", string(must(r.target.Driver.Render([]pool.Pool{web}))))
}

func (r *rig) start() *rig {
	r.daemon = lbtest.Start(r.T, r.command...)
	lbtest.Eventually(r.T, waitLimit, "HAProxy answers", func() bool { return strings.Contains(r.ask("show info"), "Pid:") })
	return r
}

func (r *rig) kill() {
	r.daemon.Kill(r.T)
	lbtest.Eventually(r.T, waitLimit, "HAProxy has ended", func() bool { return r.ask("show info") == "stopped" })
}

// ask is an operator at the socket.
func (r *rig) ask(command string) string {
	conn, err := net.Dial("unix", r.dir+"/admin.sock")
	if err != nil {
		return "stopped"
	}
	defer conn.Close()
	fmt.Fprintln(conn, command)
	reply, _ := io.ReadAll(conn)
	return string(reply)
}

// reload returns when the previous worker has ended, because that may still accept a connection.
func (r *rig) reload() error {
	_, info, _ := strings.Cut(r.ask("show info"), "\nPid: ")
	verify, err := r.target.Driver.Reload(r.Context())
	if err == nil {
		err = verify(r.Context())
	}
	if err != nil {
		return err
	}
	lbtest.Eventually(r.T, waitLimit, "the previous worker has ended", func() bool {
		_, err := os.Stat("/proc/" + strings.Fields(info)[0])
		return err != nil
	})
	return nil
}

func (r *rig) sync() certs.Outcome {
	r.Helper()
	outcome, err := r.target.Certificates.Sync(r.Context(), r.goal)
	r.ok(err)
	return outcome
}

// apply expects one Sync to reach the goal.
func (r *rig) apply() certs.Outcome {
	r.Helper()
	o := r.sync()
	if !o.IsConfigured || o.ReloadReason != "" || o.Advice != "" || len(o.Refused) > 0 || len(o.Loaded) != len(r.goal.Files) {
		r.Fatalf("the goal is not reached: %+v", o)
	}
	return o
}

// applyByReload expects the goal to need one reload.
func (r *rig) applyByReload() certs.Outcome {
	r.Helper()
	for range 2 {
		if o := r.sync(); o.ReloadReason == "" {
			r.Fatalf("no reload is requested: %+v", o)
		}
	}
	r.ok(r.reload())
	return r.apply()
}

// put adds a file to the goal. It has empty lines, as many CAs' files do.
func (r *rig) put(name https.Name, leaf httpstest.Pair, chain ...httpstest.Pair) certs.File {
	f := certs.File{Name: name, Path: r.goal.Dir.File(name)}
	for _, one := range append([]httpstest.Pair{leaf}, chain...) {
		f.Chain = append(f.Chain, one.Cert)
		f.PEM = fmt.Appendf(f.PEM, "%s\n", one.CertPEM())
	}
	f.PEM = append(f.PEM, leaf.KeyPEM()...)
	r.drop(name)
	r.write(strings.TrimPrefix(f.Path, r.dir), string(f.PEM))
	r.goal.Files = append(r.goal.Files, f)
	slices.SortFunc(r.goal.Files, func(a, b certs.File) int { return cmp.Compare(a.Name, b.Name) })
	return f
}

func (r *rig) drop(name https.Name) {
	r.goal.Files = slices.DeleteFunc(r.goal.Files, func(f certs.File) bool { return f.Name == name })
	os.Remove(r.goal.Dir.File(name))
}

func trusting(name string, protocols ...string) *tls.Config {
	roots := x509.NewCertPool()
	roots.AddCert(ca.Cert)
	return &tls.Config{RootCAs: roots, ServerName: name, NextProtos: protocols}
}

// served returns the ID of the chain that a visitor gets, or the error.
func (r *rig) served(name string) string {
	conn, err := tls.Dial("tcp", r.ip+":443", trusting(name))
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	return https.IDOf(conn.ConnectionState().PeerCertificates)
}

// visitAll expects each name to have its own file.
func (r *rig) visitAll() {
	r.Helper()
	for _, f := range r.goal.Files {
		if got := r.served(strings.Replace(string(f.Name), "*", "any", 1)); got != https.IDOf(f.Chain) {
			r.Fatalf("%s serves %s, want %s", f.Name, got, https.IDOf(f.Chain))
		}
	}
}

// send reaches the rig whatever the URL's name and port are. HTTPS uses HTTP/2.
func (r *rig) send(request *http.Request) *http.Response {
	r.Helper()
	transport := &http.Transport{TLSClientConfig: trusting(""), ForceAttemptHTTP2: true, DisableKeepAlives: true}
	transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", r.ip+":"+request.URL.Scheme)
	}
	response, err := transport.RoundTrip(request)
	r.ok(err)
	if response.TLS != nil && response.ProtoMajor != 2 {
		r.Fatalf("%s is served by %s", request.URL, response.Proto)
	}
	return response
}

// get returns the status, and the location or the body of a success.
func (r *rig) get(url string, header ...string) string {
	r.Helper()
	request := must(http.NewRequestWithContext(r.Context(), http.MethodGet, url, nil))
	for pair := range slices.Chunk(header, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	response := r.send(request)
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return strings.TrimSpace(fmt.Sprint(response.StatusCode, " ", response.Header.Get("Location")))
	}
	return "200 " + string(must(io.ReadAll(response.Body)))
}

func (r *rig) expect(url, want string, header ...string) {
	r.Helper()
	if got := r.get(url, header...); got != want {
		r.Errorf("%s: got %q, want %q", url, got, want)
	}
}
