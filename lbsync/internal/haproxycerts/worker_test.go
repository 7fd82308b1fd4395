package haproxycerts_test

import (
	"bufio"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/haproxycerts"
	"rollcall/lbsync/lbtest"
)

var many = flag.Int("certificates", 60, "how many TestManyCertificates installs")

func TestDriftIsUndone(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	path := r.put("a.test", issue("a.test")).Path
	r.goal.Redirects = map[https.Name]bool{"a.test": true}
	r.applyByReload()
	other := issue("a.test", "b.test")
	expand := strings.NewReplacer("FILE", path, "DIR", r.goal.Dir.Certs(), "MAP", r.dir+"/https/redirects.map",
		"PEM", "<<\n"+string(other.CertPEM())+string(other.KeyPEM()))
	for _, commands := range [][]string{
		{"set ssl cert FILE PEM", "commit ssl cert FILE"},
		{"del ssl crt-list DIR FILE"},
		{"del ssl crt-list DIR FILE", "del ssl cert FILE"},
		{"del ssl crt-list DIR FILE", "del ssl cert FILE", "new ssl cert FILE", "set ssl cert FILE PEM"},
		{"new ssl cert DIR/b.pem", "set ssl cert DIR/b.pem PEM", "commit ssl cert DIR/b.pem", "add ssl crt-list DIR DIR/b.pem"},
		{"new ssl cert DIR/b.pem", "set ssl cert DIR/b.pem PEM"},
		{"clear map MAP"},
		{"set map MAP a.test no", "add map MAP a.test no", "add map MAP b.test yes", `add map MAP c\;d yes`},
	} {
		for _, command := range commands {
			t.Log(command, r.ask(expand.Replace(command)))
		}
		r.apply()
		r.visitAll()
		r.contains(r.served("b.test"), "unrecognized name")
		r.expect("http://a.test/", "308 https://a.test/")
		r.expect("http://b.test/", "200 b.test[] []")
	}
}

func TestOperatorsTransactionGetsTime(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	r.applyByReload()
	r.ask("new ssl cert /own.pem")
	r.ask("set ssl cert /own.pem <<\n" + string(issue("own.test").CertPEM()))
	r.put("a.test", issue("a.test"))
	if o := r.sync(); len(o.Loaded)+len(o.Refused) > 0 {
		t.Fatalf("during the transaction: %+v", o)
	}
	r.contains(r.ask("show ssl cert"), "*/own.pem")
	r.target.Certificates.(*haproxycerts.Outlet).Age(time.Minute)
	r.apply()
	r.visitAll()
}

// interrupt has lbsync's connections pass a relay, which calls a function before the first command with a prefix.
func (r *rig) interrupt(prefix string, event func()) {
	l := must(net.Listen("unix", r.dir+"/relay.sock"))
	r.Cleanup(func() { l.Close() })
	event = sync.OnceFunc(event)
	relay := func(client net.Conn) {
		server := must(net.Dial("unix", r.dir+"/admin.sock"))
		defer server.Close()
		var busy sync.Mutex
		go func() {
			_, _ = io.Copy(client, server)
			busy.Lock()
			defer busy.Unlock()
			client.Close()
		}()
		for rows := bufio.NewScanner(client); rows.Scan(); {
			if strings.HasPrefix(rows.Text(), prefix) {
				busy.Lock()
				event()
				busy.Unlock()
			}
			fmt.Fprintln(server, rows.Text())
		}
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			go relay(client)
		}
	}()
	r.edit("lbsync.yaml", "admin.sock", "relay.sock")
	r.open()
}

// The new worker has read the directory just before the file has changed.
func TestNewWorkerDuringSync(t *testing.T) {
	t.Parallel()
	for name, event := range map[string]func(*rig){
		"reload": func(r *rig) { r.ok(must(r.target.Driver.Reload(r.Context()))(r.Context())) },
		"restart": func(r *rig) {
			r.kill()
			r.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t).start()
			previous := r.put("a.test", issue("a.test"))
			before := r.applyByReload()
			r.put("a.test", issue("a.test"))
			r.write("https/certs/a.test.pem", string(previous.PEM))
			r.interrupt("commit ssl", func() { event(r) })
			if r.apply().Process == before.Process {
				t.Error("the outcome describes the previous worker")
			}
			r.visitAll()
		})
	}
}

func TestOverlappingNames(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	r.applyByReload()
	shared := issue("a.test", "b.test", "c.test", "*.test")
	for _, name := range []https.Name{"a.test", "b.test", "c.test", "*.test"} {
		r.put(name, shared)
	}
	for _, change := range []func(){
		func() {},
		func() { r.put("b.test", issue("b.test")) },
		func() { r.put("b.test", issue("b.test")) },
		func() { r.put("d.test", issue("d.test")) },
		func() { r.ok(r.reload()) },
		func() { r.drop("a.test") },
	} {
		change()
		r.apply()
		r.visitAll()
	}
	r.put("e.test", issueRSA(2048, "e.test"))
	r.contains(r.sync().Refused["e.test"], "prefers the ECDSA certificate")
	r.contains(r.served("e.test"), r.served("any.test"))
}

// putLargest adds a file that is larger than any upload, by less than one certificate.
func (r *rig) putLargest() {
	leaf := issue("a.test")
	count := (https.MaxUpload-len(leaf.CertPEM())-len(leaf.KeyPEM()))/len(ca.CertPEM()) + 1
	r.put("a.test", leaf, slices.Repeat([]httpstest.Pair{ca}, count)...)
}

func TestLargestUploadNeedsNoReload(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	r.applyByReload()
	r.putLargest()
	names := []string{"b.test"}
	for len(issue(names...).CertPEM()) < https.MaxUpload-300 {
		names = append(names, fmt.Sprintf("n%d.test", len(names)))
	}
	r.put("b.test", issue(names...))
	r.apply()
	r.visitAll()
}

func TestSmallBufferNeedsReload(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	r.applyByReload()
	r.edit("haproxy.cfg", "maxconn", "tune.bufsize 8192\nmaxconn")
	r.edit("frontend.cfg", "h2,", "")
	r.ok(r.reload())
	r.putLargest()
	r.applyByReload()
	r.visitAll()
}

func TestBadFileCostsOnlyItsName(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	good := r.put("a.test", issue("a.test"))
	r.applyByReload()
	r.put("a.test", httpstest.Pair{Cert: issue("a.test").Cert, Key: ca.Key})
	r.put("b.test", issue("b.test"))
	r.put("c.test", httpstest.Pair{Cert: issue("c.test").Cert, Key: ca.Key})
	r.goal.Redirects = map[https.Name]bool{"a.test": true, "b.test": true, "c.test": true}
	if o := r.sync(); o.Refused["a.test"] == "" || o.Loaded["a.test"] || !o.Loaded["b.test"] {
		t.Errorf("outcome: %+v", o)
	}
	r.contains(r.served("a.test"), https.IDOf(good.Chain))
	r.expect("http://a.test/", "308 https://a.test/")
	r.expect("http://b.test/", "308 https://b.test/")
	r.expect("http://c.test/", "200 c.test[] []")
}

func TestCheck(t *testing.T) {
	t.Parallel()
	r := newRig(t, "ssl-default-bind-options ssl-min-ver TLSv1.2")
	r.edit("frontend.cfg", "mode http", "an unrelated fault")
	r.put("a.test", issue("a.test"))
	r.put("b.test", issueRSA(1024, "b.test"))
	r.put("c.test", issue("c.test"))
	r.put("d.test", httpstest.Pair{Cert: issue("d.test").Cert, Key: ca.Key})
	refused := must(r.target.Certificates.Check(t.Context(), r.goal.Files))
	t.Log(refused)
	if len(refused) != 2 || refused["b.test"] == "" || refused["d.test"] == "" {
		t.Errorf("refused: %q", refused)
	}
	r.edit("haproxy.cfg", "TLSv1.2", "invalid")
	if refused, err := r.target.Certificates.Check(t.Context(), r.goal.Files[:1]); err == nil {
		t.Errorf("an invalid setting is blamed on a file: %q", refused)
	}
}

func TestStoppedHAProxyStartsWithTheFiles(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.contains(r.sync().Advice, "not running")
	r.start().applyByReload()
	r.kill()
	r.put("a.test", issue("a.test"))
	r.goal.Redirects = map[https.Name]bool{"a.test": true}
	if o := r.apply(); o.Process != "" {
		t.Errorf("process %q", o.Process)
	}
	r.start().visitAll()
	r.expect("http://a.test/", "308 https://a.test/")
}

func TestWithoutRuntimeSocket(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	r.edit("lbsync.yaml", "runtime_socket:", "#")
	r.edit("lbsync.yaml", "routes_map:", "#")
	r.open()
	r.put("a.test", issue("a.test"))
	r.contains(r.sync().ReloadReason, "lines")
	r.ok(r.reload())
	r.apply()
	r.put("b.test", issue("b.test"))
	if o := r.sync(); !o.Loaded["a.test"] || o.Loaded["b.test"] {
		t.Errorf("before the reload: %+v", o)
	}
	r.applyByReload()
	r.visitAll()
	r.open()
	r.apply()
}

func TestCertificatesProlongTheCheck(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	settings := haproxy.Settings{Config: r.dir + "/pools.cfg", Services: []string{"web"}, Check: []string{"true"}}
	r.target = must(haproxy.NewTarget(settings, haproxy.Options{CheckTimeout: time.Nanosecond}))
	r.goal.Files = slices.Repeat([]certs.File{r.put("a.test", issue("a.test"))}, 1000)
	r.sync()
	r.ok(r.target.Driver.CheckCandidate(t.Context(), settings.Config))
}

func TestManyCertificates(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	r.applyByReload()
	r.goal.Redirects = map[https.Name]bool{}
	for i := range *many {
		name := https.Name(fmt.Sprintf("n%04d.test", i))
		r.put(name, issue(string(name)), ca)
		r.goal.Redirects[name] = true
		r.goal.Challenges = append(r.goal.Challenges, name)
	}
	began := time.Now()
	took := func(step string) {
		t.Logf("%s: %v", step, time.Since(began).Round(time.Millisecond))
		began = time.Now()
	}
	must(r.target.Certificates.Check(t.Context(), r.goal.Files))
	took("check of all drafts")
	r.apply()
	took("first installation")
	r.apply()
	took("idle")
	r.put("n0000.test", issue("n0000.test"))
	r.apply()
	took("renewal")
	r.open()
	r.apply()
	took("start of lbsync")
	r.ok(r.target.Driver.CheckCandidate(t.Context(), r.dir+"/pools.cfg"))
	took("check of the configuration")
	r.ok(r.reload())
	took("reload")
	r.interrupt("set ssl", func() { t.Error("an unchanged certificate is sent again") })
	r.apply()
	r.apply()
	r.visitAll()
}

// After some failed reloads, HAProxy 3.1 and later serve without the runtime socket.
func TestLostRuntimeSocket(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	r.put("a.test", issue("a.test"))
	r.applyByReload()
	r.ok(os.Remove(r.dir + "/admin.sock"))
	if outcome := r.sync(); outcome.ReloadReason != "" || outcome.Process == "" {
		t.Errorf("without a change: %+v", outcome)
	}
	added := r.put("b.test", issue("b.test"))
	r.contains(r.sync().ReloadReason, "lost its runtime socket")
	verify, err := r.target.Driver.Reload(t.Context())
	r.ok(err)
	r.ok(verify(t.Context()))
	r.apply()
	lbtest.Eventually(t, waitLimit, "visitors get the certificate", func() bool { return r.served("b.test") == https.IDOf(added.Chain) })
}

// A socket that hides the certificates is no proof that HAProxy lacks the lines, so they stay.
func TestSocketWithoutAdminLevel(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	r.put("a.test", issue("a.test"))
	r.applyByReload()
	r.edit("haproxy.cfg", "level admin", "level operator")
	r.ok(r.reload())
	_, err := r.target.Certificates.Sync(t.Context(), r.goal)
	r.contains(fmt.Sprint(err), "level admin")
	r.contains(r.read("frontend.cfg"), ":443")
	r.visitAll()
}
