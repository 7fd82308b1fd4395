package haproxycerts_test

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/haproxycerts"
)

// manage gives the goal names that wait for their first certificates.
func (r *rig) manage(names ...https.Name) {
	r.goal.Challenges = names
	r.goal.Placeholders = names
}

// answerForCDN fetches a challenge by HTTPS without verifying the certificate. It returns the response, or the error.
func (r *rig) answerForCDN(name string) string {
	conn, err := tls.Dial("tcp", r.ip+":443", &tls.Config{ServerName: name, InsecureSkipVerify: true})
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	fmt.Fprintf(conn, "GET %stoken HTTP/1.0\r\nHost: %s\r\n\r\n", challenge, name)
	response, _ := io.ReadAll(conn)
	return string(response)
}

func TestChallengeIsAnsweredByHTTPSBeforeTheFirstCertificate(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	r.manage("a.test", "b.test")
	for _, apply := range []func() certs.Outcome{r.applyByReload, r.apply} {
		if o := apply(); !o.Answers["a.test"] {
			t.Errorf("outcome: %+v", o)
		}
		r.contains(r.answerForCDN("a.test"), "token.thumb")
		r.contains(r.answerForCDN("b.test"), "token.thumb")
		r.contains(r.answerForCDN("c.test"), "unrecognized name")
		r.expect("http://a.test/", "200 a.test[] []")
		r.ok(r.reload())
	}
	r.apply()

	r.manage()
	issued := r.put("a.test", issueRSA(2048, "a.test"))
	r.goal.Redirects = map[https.Name]bool{"a.test": true}
	atRedirect := make(chan string, 1)
	r.interrupt("add map", func() { atRedirect <- r.served("a.test") })
	r.apply()
	r.contains(<-atRedirect, https.IDOf(issued.Chain))
	r.contains(r.answerForCDN("b.test"), "unrecognized name")
}

func TestPlaceholderShadowsNothing(t *testing.T) {
	t.Parallel()
	onlyCommonName := issue("a.w.test")
	onlyCommonName.Cert.DNSNames = nil
	onlyCommonName.Cert = must(x509.ParseCertificate(must(
		x509.CreateCertificate(rand.Reader, onlyCommonName.Cert, ca.Cert, onlyCommonName.Key.Public(), ca.Key))))
	for name, c := range map[string]struct {
		own     httpstest.Pair
		options string
	}{
		"name":        {issue("other.test", "A.w.test"), "crt OWN strict-sni"},
		"common name": {onlyCommonName, "crt OWN strict-sni"},
		"wildcard":    {issueRSA(2048, "other.test", "*.w.test"), "crt OWN strict-sni"},
		"default":     {issue("other.test"), "crt OWN"},
		"filter":      {issue("other.test"), "crt-list LIST strict-sni"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t).start()
			r.manage("a.w.test", "b.test")
			r.applyByReload()
			r.write("own.pem", string(c.own.CertPEM())+string(c.own.KeyPEM()))
			r.write("own.list", r.dir+"/own.pem *.w.test b.test\n")
			r.edit("frontend.cfg", "strict-sni", strings.NewReplacer("OWN", r.dir+"/own.pem", "LIST", r.dir+"/own.list").Replace(c.options))
			r.ok(r.reload())
			if o := r.apply(); !o.Answers["a.w.test"] {
				t.Errorf("outcome: %+v", o)
			}
			conn := must(tls.Dial("tcp", r.ip+":443", &tls.Config{ServerName: "a.w.test", InsecureSkipVerify: true}))
			defer conn.Close()
			if leaf := conn.ConnectionState().PeerCertificates[0]; !leaf.Equal(c.own.Cert) {
				t.Errorf("visitors get the certificate of %s", leaf.Subject)
			}
			r.contains(r.answerForCDN("b.test"), "token.thumb")
		})
	}
}

func TestPlaceholderShadowsNoUnusualFile(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	r.manage("a.w.test", "a.v.test")
	added := r.put("w.test", issue("w.test", "*.w.test"))
	r.applyByReload()
	r.contains(r.served("a.w.test"), https.IDOf(added.Chain))

	own := issue("*.v.test")
	r.write("own/*.v.test.pem", string(own.CertPEM())+string(own.KeyPEM()))
	r.edit("frontend.cfg", "strict-sni", "crt "+r.dir+"/own strict-sni")
	r.ok(r.reload())
	r.apply()
	r.contains(r.served("a.v.test"), https.IDOf([]*x509.Certificate{own.Cert}))
}

func TestAnswerIsReportedWithItsPlaceholder(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	r.applyByReload()
	r.ask("new ssl cert /own.pem")
	r.ask("set ssl cert /own.pem <<\n" + string(issue("own.test").CertPEM()))
	r.manage("a.test")
	if r.apply().Answers["a.test"] {
		t.Error("the nodes would order while the operator's transaction keeps the placeholder out")
	}
	r.target.Certificates.(*haproxycerts.Outlet).Age(time.Minute)
	if !r.apply().Answers["a.test"] {
		t.Error("the nodes would never order")
	}
	r.contains(r.answerForCDN("a.test"), "token.thumb")
}

func TestPort80AnswersWithoutAPlaceholder(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	r.applyByReload()
	r.ok(os.Remove(r.dir + "/admin.sock"))
	r.manage("a.test")
	if o := r.apply(); !o.Answers["a.test"] {
		t.Errorf("outcome: %+v", o)
	}
	r.expect("http://a.test"+challenge+"token", "200 token.thumb")
}
