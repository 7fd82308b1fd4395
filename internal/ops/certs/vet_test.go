package certs_test

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"testing"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
)

var issuerCA = httpstest.NewCA("Issuer")

func inDays(days int) time.Time { return time.Now().AddDate(0, 0, days) }

func shopLeaf(ca httpstest.Pair) httpstest.Pair {
	return ca.Issue(inDays(-9), inDays(90), string(shop))
}

// filesOf returns a key, its certificate, and some others.
func filesOf(leaf httpstest.Pair, others ...httpstest.Pair) []byte {
	files := append(leaf.KeyPEM(), leaf.CertPEM()...)
	for _, other := range others {
		files = append(files, other.CertPEM()...)
	}
	return files
}

// customLeaf returns one with a given key. It says where its issuer's certificate is, as those of public CAs do.
func (c *cluster) customLeaf(ca httpstest.Pair, key crypto.Signer) httpstest.Pair {
	template := &x509.Certificate{DNSNames: []string{string(shop)}, NotBefore: inDays(-9), NotAfter: inDays(90)}
	template.IssuingCertificateURL = []string{"http://ca.test/issuer"}
	der, err := x509.CreateCertificate(rand.Reader, template, ca.Cert, key.Public(), ca.Key)
	c.check(err)
	cert, err := x509.ParseCertificate(der)
	c.check(err)
	return httpstest.Pair{Cert: cert, Key: key}
}

func TestFirstUpload(t *testing.T) {
	t.Parallel()
	below := func(root httpstest.Pair, days int) func(*cluster) []byte {
		return func(*cluster) []byte { return filesOf(shopLeaf(issuerCA), root.Certify(issuerCA, inDays(days))) }
	}
	crossSigned := func(*cluster) []byte {
		return filesOf(shopLeaf(issuerCA), publicCA.Certify(issuerCA, inDays(900)), privateCA.Certify(publicCA, inDays(-1)))
	}
	expiredAbove := func(*cluster) []byte {
		upper := httpstest.NewCA("Upper")
		return filesOf(shopLeaf(issuerCA), upper.Certify(issuerCA, inDays(900)), publicCA.Certify(upper, inDays(-1)))
	}
	namesake := func(*cluster) []byte {
		return filesOf(shopLeaf(issuerCA), publicCA.Certify(httpstest.NewCA("Issuer"), inDays(900)))
	}
	p521 := func(c *cluster) []byte {
		key, err := ecdsa.GenerateKey(elliptic.P521(), rand.Reader)
		c.check(err)
		return filesOf(c.customLeaf(publicCA, key))
	}
	publicLeaf := func(c *cluster) []byte { return filesOf(c.customLeaf(issuerCA, privateCA.Key)) }
	selfSigned := func(*cluster) []byte { return filesOf(shopLeaf(privateCA).SelfSigned()) }
	origin := func(*cluster) []byte { return filesOf(shopLeaf(privateCA)) }
	for name, test := range map[string]struct {
		files      func(*cluster) []byte
		code       int
		isHeldBack bool
		text       string
	}{
		"complete":                     {below(publicCA, 900), 0, false, "plain HTTP is redirected"},
		"an expired cross-signed root": {crossSigned, 0, false, "left out 1 certificate"},
		"a private CA":                 {below(privateCA, 900), 0, false, "--https no-redirect"},
		"a CDN's origin CA":            {origin, 0, false, "--https no-redirect"},
		"an early intermediate":        {below(publicCA, 10), 0, false, "an intermediate certificate expires at 2000-01-11"},
		"self-signed":                  {selfSigned, 0, true, "it is self-signed"},
		"a missing intermediate":       {publicLeaf, 0, true, `lacks the certificate of its issuer "CN=Issuer"`},
		"an expired intermediate":      {below(privateCA, -1), 4, false, "that it needs expired at 1999-12-31"},
		"an expired one above":         {expiredAbove, 4, false, "that it needs expired at 1999-12-31"},
		"another intermediate":         {namesake, 4, false, "its signature does not match"},
		"P-521":                        {p521, 4, false, "do not accept its P-521 key"},
	} {
		inCluster(t, name, func(c *cluster) {
			c.addRoute()
			c.files = test.files(c)
			c.run("set-files", test.code, test.text)
			if test.code != 0 {
				c.wantWritten("")
			}
			c.wantHeldBack(test.isHeldBack)
			c.run("set-files --force", 0, "")
			c.wantHeldBack(false)
		})
	}
}

func (c *cluster) wantHeldBack(want bool) {
	c.Helper()
	site, _ := c.state().Sites(nil, time.Now()).Find(shop)
	if site.IsHeldBack != want {
		c.Errorf("the redirect is held back: %t, want %t", site.IsHeldBack, want)
	}
}

func TestSuspectUpload(t *testing.T) {
	t.Parallel()
	inCluster(t, "ends the wait without a redirect", func(c *cluster) {
		c.files = filesOf(shopLeaf(privateCA).SelfSigned())
		c.run("set-files", 0, "plain HTTP is not redirected until")
		c.report(https.Served{ID: c.state().Uploaded[shop].Certificate.ID()})
		c.run("set-files --wait", 0, "serves HTTPS, but plain HTTP is not redirected")
		c.run("set-files --force", 0, "plain HTTP is redirected once")
	})
	inCluster(t, "ends no redirect", func(c *cluster) {
		c.set(shop.Key(https.ConfirmedDir), https.Yes)
		for range 2 {
			c.files = filesOf(shopLeaf(privateCA).SelfSigned())
			c.run("set-files", 0, "plain HTTP is redirected once")
		}
	})
	inCluster(t, "replaces no complete chain of a private CA", func(c *cluster) {
		c.files = filesOf(shopLeaf(issuerCA), privateCA.Certify(issuerCA, inDays(900)))
		c.run("set-files", 0, "")
		c.set(shop.Key(https.ConfirmedDir), https.Yes)
		c.files = filesOf(shopLeaf(issuerCA))
		c.run("set-files", 4, "would replace a complete chain for shop.example.com, and the chain lacks")
		c.files = filesOf(c.customLeaf(httpstest.NewCA("Next issuer"), privateCA.Key))
		c.run("set-files", 4, "would replace a complete chain for shop.example.com, and the chain lacks")
		c.files = filesOf(shopLeaf(privateCA).SelfSigned())
		c.run("set-files", 4, "would replace a complete chain for shop.example.com, and it is self-signed")
	})
}

func TestUploadIsJudgedByTheClustersClock(t *testing.T) {
	t.Parallel()
	inCluster(t, "ahead", func(c *cluster) {
		c.clockAhead = 48 * time.Hour
		c.files = filesOf(publicCA.Issue(inDays(1), inDays(90), string(shop)))
		c.run("set-files", 0, "")
		c.files = filesOf(publicCA.Issue(inDays(-1), inDays(1), string(shop)))
		c.run("set-files", 1, "expired at")
	})
}

func TestEnableAwaitsNoSuccessor(t *testing.T) {
	t.Parallel()
	inCluster(t, "of an overdue upload", func(c *cluster) {
		c.addRoute()
		c.files = filesOf(publicCA.Issue(inDays(-80), inDays(10), string(shop)))
		c.run("set-files", 0, "")
		c.run("enable --wait "+caURL, 0, "takes over before its upload expires")
	})
}
