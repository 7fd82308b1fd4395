package haproxycerts_test

import (
	"crypto/tls"
	"net"
	"os"
	"strings"
	"testing"

	"rollcall/internal/model/https"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/haproxycerts"
	"rollcall/lbsync/lbtest"
)

// expectAdvice expects a Sync to leave the frontend with a text.
func (r *rig) expectAdvice(frontend, advice string) certs.Outcome {
	r.Helper()
	o := r.sync()
	r.contains(o.Advice, advice)
	if o.IsConfigured || o.ReloadReason != "" || len(o.Lines) == 0 || r.read("frontend.cfg") != frontend {
		r.Fatalf("outcome %+v, with\n%s", o, r.read("frontend.cfg"))
	}
	return o
}

func TestReleasedFrontendNeedsConsent(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.edit("frontend.cfg", haproxycerts.Promise, "lbsync never changes it.")
	r.ok(os.Rename(r.dir+"/frontend.cfg", r.dir+"/linked"))
	r.ok(os.Symlink("linked", r.dir+"/frontend.cfg"))
	r.ok(os.Chmod(r.dir+"/linked", 0o664))
	joinAgain := func() {
		if plan := must(r.fresh.Plan(t.Context())); len(plan.Files) > 0 || !plan.HasRoutes {
			t.Errorf("a repeated join: %+v", plan)
		}
		r.ok(os.Rename(r.fresh.Config, r.dir+"/kept"))
		must(r.fresh.Plan(t.Context()))
		r.ok(os.Rename(r.dir+"/kept", r.fresh.Config))
	}
	joinAgain()
	r.start().expectAdvice(r.read("frontend.cfg"), "registry https enable")
	r.goal.IsOptedIn = true
	r.sync()
	r.open() // lbsync restarts before the reload.
	r.applyByReload()
	r.contains(r.read("linked"), haproxycerts.Promise)
	r.contains(must(os.Stat(r.dir+"/linked")).Mode().String(), "-rw-rw-r--")
	joinAgain()
}

func TestPortInUse(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	before := r.read("frontend.cfg")
	for _, event := range []func(){
		func() {},
		func() {
			if r.reload() == nil {
				t.Fatal("HAProxy has bound a port that is in use")
			}
		},
		r.kill,
	} {
		other := must(net.Listen("tcp", r.ip+":443"))
		event()
		r.expectAdvice(before, "cannot add")
		other.Close()
		if r.ask("show info") == "stopped" {
			r.start()
		}
		r.contains(r.sync().ReloadReason, "lines")
	}
	r.applyByReload()
}

func TestFailedReloadIsNotRepeated(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	before := r.read("frontend.cfg")
	r.sync()
	r.edit("haproxy.cfg", "maxconn", "invalid")
	if r.reload() == nil {
		t.Fatal("the reload has worked")
	}
	r.edit("haproxy.cfg", "invalid", "maxconn")
	r.expectAdvice(before, "failed to reload")
	r.expectAdvice(before, "failed to reload")
	r.ok(r.reload())
	r.applyByReload()
}

func TestFailedCheckTakesLinesBack(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	before := r.read("frontend.cfg")
	r.sync()
	r.goal.ReloadErr = os.ErrInvalid
	r.expectAdvice(before, "does not accept")
	r.goal.ReloadErr = nil
	r.applyByReload()
}

func TestFrontendStays(t *testing.T) {
	t.Parallel()
	for advice, lines := range map[string]string{
		"does not accept": "secret",
		"uses port 443":   "frontend own\nbind 127.0.0.9:440-450",
		"cannot assign":   "bind 192.0.2.1:80",
	} {
		t.Run(advice, func(t *testing.T) {
			r := newRig(t).start()
			r.edit("frontend.cfg", "default_backend web", "default_backend web\n"+lines)
			if o := r.expectAdvice(r.read("frontend.cfg"), advice); strings.Contains(o.Advice, "secret") {
				t.Errorf("the advice quotes the file: %s", o.Advice)
			}
		})
	}
}

func TestAdviceWorks(t *testing.T) {
	t.Parallel()
	for _, advice := range []string{"above the rules of frontend www", `append "crt `} {
		r := newRig(t)
		own := issue("own.test")
		r.write("own.pem", string(own.CertPEM())+string(own.KeyPEM()))
		text := "frontend www\nbind " + r.ip + ":80\n"
		if strings.HasPrefix(advice, "append") {
			text += "bind " + r.ip + ":443 ssl crt " + r.dir + "/own.pem\n"
		}
		r.write("frontend.cfg", text)
		o := r.start().expectAdvice(text, advice)
		r.write("frontend.cfg", strings.Replace(text, "own.pem", "own.pem crt "+r.goal.Dir.Certs()+"/", 1)+strings.Join(o.Lines, "\n")+"\n")
		r.contains(r.sync().Advice, "has not loaded")
		r.ok(r.reload())
		r.put("a.test", issue("a.test"))
		r.apply()
		r.visitAll()
	}
}

func TestBindTemplateGetsAdvice(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.edit("lbsync.yaml", "    check:", "    bind: "+r.ip+":8080\n    check: [haproxy, -c, -f, '{file}'] #")
	r.open()
	r.setHosts()
	r.contains(r.expectAdvice(r.read("frontend.cfg"), "template").Lines[0], "bind "+r.ip+":443 ssl")
}

func TestEditedLines(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	r.goal.Redirects = map[https.Name]bool{"a.test": true}
	r.applyByReload()
	r.edit("frontend.cfg", ":443", ":444")
	r.edit("frontend.cfg", "http-request redirect prefix", "#")
	edited := r.read("frontend.cfg")
	if o := r.apply(); !o.Redirects["a.test"] || o.Listeners[0].Addr.Port() != 443 {
		t.Errorf("before the reload: %+v", o)
	}
	r.ok(r.reload())
	if o := r.apply(); o.Redirects["a.test"] || o.Listeners[0].Addr.Port() != 444 || r.read("frontend.cfg") != edited {
		t.Errorf("after the reload: %+v", o)
	}
	if o := r.apply(); len(o.Lines) == 0 || o.Advice != "" {
		t.Errorf("want the lines for the redirect, without advice: %+v", o)
	}
}

func TestBothFamilies(t *testing.T) {
	t.Parallel()
	if !lbtest.PrivateNetwork(t) {
		return
	}
	r := newRig(t)
	r.edit("frontend.cfg", r.ip+":80", ":80\nbind [::]:80 v6only")
	r.start().applyByReload()
	r.put("a.test", issue("a.test"))
	listeners := r.apply().Listeners
	for i, want := range []string{"127.0.0.1:443", "[::1]:443"} {
		r.contains(listeners[i].Addr.String(), want)
		must(tls.Dial("tcp", want, trusting("a.test"))).Close()
	}
}

// scriptLines are what rollcall-https of e629514d has added.
const scriptLines = `frontend rollcall.http
    bind IP:443 ssl crt DIR/certs strict-sni
    acl rc_challenge path_reg ^/[.]well-known/acme-challenge/[A-Za-z0-9_-]+$
    http-request return status 200 content-type text/plain lf-string %[path,field(-1,/)].thumb if rc_challenge
    http-request redirect scheme https code 308 if !{ ssl_fc } { req.fhdr(host),lower,field(1,:),rtrim(.) -m str -f DIR/names }
    http-request del-header ^(forwarded|x.forwarded.(proto|protocol|scheme|ssl))$ -m reg
    http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]`

func TestScriptsLines(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.edit("frontend.cfg", "frontend rollcall.http", strings.NewReplacer("IP", r.ip, "DIR", string(r.goal.Dir)).Replace(scriptLines))
	before := r.read("frontend.cfg")
	r.put("old.test", issue("old.test"))
	r.write("https/names", "old.test\n")
	r.start().drop("old.test")
	r.put("a.test", issue("a.test"))
	r.goal.Challenges = []https.Name{"a.test"}
	r.goal.Redirects = map[https.Name]bool{"a.test": true, "*.test": true, "cdn.test": false}
	if o := r.apply(); len(o.Redirects) != 1 || !o.Answers["a.test"] || r.read("https/names") != "a.test\n" {
		t.Errorf("outcome: %+v", o)
	}
	r.visitAll()
	r.expect("http://a.test/", "308 https://a.test/")
	r.expect("http://old.test/", "200 old.test[http] []")
	r.goal.Thumbprint = "next"
	o := r.sync()
	r.contains(o.Advice, "replace thumb there with next")
	if o.Thumbprint != "thumb" || r.read("frontend.cfg") != before {
		t.Errorf("with another account: %+v", o)
	}
}

func TestNamedIn(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	path := r.put("a.test", issue("a.test")).Path
	r.write("list", path+" a.test\n")
	r.write("relative", "a.test.pem\n")
	base := "\nglobal\ncrt-base " + r.goal.Dir.Certs()
	links := t.TempDir()
	if err := os.Symlink(path, links+"/site.pem"); err != nil {
		t.Fatal(err)
	}
	for options, want := range map[string]string{
		"crt " + r.goal.Dir.Certs() + " strict-sni # " + path:             "",
		"crt " + r.goal.Dir.Certs() + " strict-sni\nglobal\nzero-warning": r.dir + "/frontend.cfg",
		"crt /own.pem crt " + r.goal.Dir.Certs():                          "",
		"crt " + r.goal.Dir.Certs():                                       r.dir + "/frontend.cfg",
		"crt " + path:                                                     r.dir + "/frontend.cfg",
		"crt-list " + r.dir + "/list":                                     r.dir + "/list",
		"crt a.test.pem" + base:                                           r.dir + "/frontend.cfg",
		"crt b.test.pem" + base:                                           "",
		"crt-list " + r.dir + "/relative" + base:                          r.dir + "/relative",
		"crt " + links:                                                    r.dir + "/frontend.cfg",
		"crt " + links + "/site.pem":                                      r.dir + "/frontend.cfg",
	} {
		r.write("frontend.cfg", "frontend www\nbind :443 ssl "+options+"\n")
		if got := r.target.Certificates.ReadUsers(r.goal.Dir)(path); got != want {
			t.Errorf("%s: got %q, want %q", options, got, want)
		}
	}
}
