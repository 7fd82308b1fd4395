package certs_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/registry/client"
)

func TestEnable(t *testing.T) {
	t.Parallel()
	inCluster(t, "the CA stays unless it is for trials", func(c *cluster) {
		c.run("enable staging", 0, "For real certificates: registry https enable ops@example.com")
		c.wantWritten("url email enabled")
		c.run("enable", 0, "CA at "+https.LetsEncrypt)
		c.wantWritten("first-url url email enabled")
		c.enable()
		c.run("enable", 0, "CA at "+caURL)
		if first := c.state().ScriptCA; !strings.Contains(first, "staging") {
			c.Errorf("the first CA is %s", first)
		}
	})
	inCluster(t, "an exemption from before ends no wait", func(c *cluster) {
		exempt := https.Report{Name: "lb1", Config: "/lb.cfg", Member: "lb1", IsExempt: true, AwaitsOptIn: true}
		c.set(reports.HTTPS.Key(root, exempt.Header), exempt.Text())
		time.AfterFunc(10*time.Second, func() { c.report(https.Served{}) })
		c.run("enable --wait "+caURL, 0, "lb1: is ready")
	})
	inCluster(t, "disable neither begins nor ends the opt-in", func(c *cluster) {
		c.set(https.CAKey, caURL)
		c.set(https.EmailKey, "ops@example.com")
		c.run("disable", 0, "")
		c.wantWritten("")
		c.enable()
		c.run("disable", 0, "")
		if !c.state().IsOptedIn() {
			c.Error("a load balancer that joins now would serve no HTTPS")
		}
	})
	inCluster(t, "older machines", func(c *cluster) {
		c.isOlder = true
		c.run("enable "+caURL, 4, "upgrade the nodes")
		c.run("set shop.example.com", 4, "upgrade the nodes")
		c.wantWritten("")
		c.isOlder = false
		c.join("lb2", false)
		c.run("enable "+caURL, 0, "lb2: its lbsync is too old")
		c.run("enable --wait", 5, "lb2: its lbsync is too old")
	})
	inCluster(t, "a previous CA's certificate ends no wait", func(c *cluster) {
		c.addRoute()
		c.serve()
		c.run("enable --wait "+caURL, 0, "adds port 443")
		c.run("enable --wait "+caURL+"2", 5, "has not issued")
		c.run("disable", 0, "shop.example.com: is served until its certificate expires on 2000-04-01")
		c.run("disable", 0, "A redirect stays after that")
	})
}

func TestUploadsKeepWhatIsNeeded(t *testing.T) {
	t.Parallel()
	// Each word is an upload, and each letter a name. The keys are those that the last upload writes.
	for _, test := range []struct{ uploads, keys, served string }{
		{"a a", "a", "map[a:a]"},
		{"a b", "b", "map[a:a b:b]"},
		{"ab ba", "b a", "map[a:ba b:ba]"},
		{"ab b", "b", "map[a:ab b:b]"},
		{"ab a", "b a", "map[a:a b:ab]"},
		{"ab b a", "a", "map[a:a b:b]"},
		{"bc ab a", "c b a", "map[a:a b:ab c:bc]"},
		{"b c abc", "a b c", "map[a:abc b:abc c:abc]"},
	} {
		inCluster(t, test.uploads, func(c *cluster) {
			for upload := range strings.FieldsSeq(test.uploads) {
				c.run("set "+strings.Join(strings.Split(upload, ""), " "), 0, "")
			}
			c.wantWritten("uploaded/" + strings.ReplaceAll(test.keys, " ", " uploaded/"))
			served := map[https.Name]string{}
			for _, s := range c.state().Sites(nil, time.Now()) {
				served[s.Name] = strings.Join(s.Certificate.Leaf().DNSNames, "")
			}
			if fmt.Sprint(served) != test.served {
				c.Errorf("got %v, want %s", served, test.served)
			}
		})
	}
}

func TestUntrustedUpload(t *testing.T) {
	t.Parallel()
	inCluster(t, "over the CA's", func(c *cluster) {
		c.enable()
		c.serve()
		c.run("set-private *.example.com", 4, "would replace a trusted one for shop.example.com")
		c.wantWritten("")
		c.run("set-private *.example.com --force", 0, "an intermediate certificate is missing")
		c.run("set-private *.example.com", 0, "Warning:")
	})
	inCluster(t, "over a wildcard", func(c *cluster) {
		c.run("set *.example.com", 0, "")
		c.run("set-private shop.example.com", 4, "--force")
		time.Sleep(2 * time.Hour)
		c.run("set-private shop.example.com", 0, "Warning:")
		c.run("set *.example.com", 0, "shop.example.com: keeps an upload")
	})
}

func TestRemove(t *testing.T) {
	t.Parallel()
	inCluster(t, "from an upload to the CA's, and to none", func(c *cluster) {
		c.enable()
		c.addRoute()
		c.run("set www.example.com shop.example.com", 0, "")
		c.set(shop.Key(https.ConfirmedDir), https.Yes)
		c.run("renew shop.example.com", 4, "was uploaded")
		c.run("rm www.example.com", 4, "registry https add shop.example.com --wait")
		c.report(https.Served{ID: c.state().Uploaded["www.example.com"].Certificate.ID(), Redirects: true})
		c.run("add shop.example.com --wait", 5, "has not issued the certificate yet\n  no node has begun an order")
		c.serve()
		c.run("rm shop.example.com", 4, "only certificate of www.example.com")
		c.run("rm shop.example.com --force --wait", 0, "visitors get the certificate from Public")
		c.wantWritten("uploaded/www.example.com")
		c.run("rm shop.example.com", 4, "--force")
		c.run("rm shop.example.com --force --wait", 5, "still serves")
		c.wantWritten("certs/shop.example.com added/shop.example.com")
		c.report(https.Served{})
		c.run("rm shop.example.com --wait", 0, "has removed")
		c.run("ls", 0, "its certificate was removed")
		c.run("route shop.example.com blue off", 0, "")
		c.run("add shop.example.com", 0, "")
		c.run("ls", 0, "shop.example.com  ordering")
	})
	inCluster(t, "an upload that a site behind a CDN needs", func(c *cluster) {
		c.run("set example.com *.example.com", 0, "")
		c.run("route shop.example.com blue no-redirect", 0, "")
		c.run("rm example.com", 4, "shop.example.com")
		c.wantWritten("")
		c.run("rm example.com --force", 0, "visits by HTTPS fail")
	})
	inCluster(t, "wildcards", func(c *cluster) {
		c.run("rm shop.example.com", 4, "has no certificate")
		c.run("set shop.example.com", 0, "")
		c.set(shop.Key(https.ConfirmedDir), https.Yes)
		c.run("route *.example.com blue", 0, "")
		c.run("rm shop.example.com", 4, "are redirected")
		c.run("set *.example.com", 0, "")
		c.run("rm shop.example.com", 0, "visitors get the uploaded certificate")
		c.run("rm www.example.com", 4, "name '*.example.com'")
	})
}

func TestListSaysWhyNot(t *testing.T) {
	t.Parallel()
	for key, want := range map[string]string{
		route.Name(shop).HostKey():                             "a host has created its route",
		route.Name("*.example.com").Key():                      "a wildcard needs a DNS challenge",
		route.Name(shop + "/.well-known/acme-challenge").Key(): "another ACME client",
	} {
		inCluster(t, want, func(c *cluster) {
			c.enable()
			c.set(key, "blue")
			c.run("ls", 0, want)
			c.report(https.Served{}, "bind :443")
			c.run("ls", 0, "\n    bind :443\n")
		})
	}
}

func TestWait(t *testing.T) {
	t.Parallel()
	serving := func(served https.Served, lines ...string) func(*cluster) {
		return func(c *cluster) {
			served.ID = c.issue(https.SealedKey)
			c.report(served, lines...)
		}
	}
	beside := func(knowsHTTPS bool, keyType string) func(*cluster) {
		return func(c *cluster) {
			c.join("lb2", knowsHTTPS)
			c.report(https.Served{ID: c.issue(keyType)})
		}
	}
	for name, test := range map[string]struct {
		event   func(*cluster)
		code    int
		isEarly bool
		text    string
	}{
		"served":           {(*cluster).serve, 0, true, "serves HTTPS, and redirects"},
		"not installed":    {func(c *cluster) { c.issue(https.SealedKey) }, 5, false, "has not installed"},
		"not redirected":   {serving(https.Served{}), 5, false, "does not redirect plain HTTP yet"},
		"no redirect line": {serving(https.Served{}, "redirect"), 0, true, "Warning:"},
		"staging":          {serving(https.Served{IsUntrusted: true}), 0, true, "not trusted"},
		"refused":          {func(c *cluster) { c.fail(true) }, 5, true, "NXDOMAIN\n  likely cause: check DNS"},
		"unreachable":      {func(c *cluster) { c.fail(false) }, 5, false, "NXDOMAIN"},
		"silent":           {beside(true, https.SealedKey), 7, false, "lb2"},
		"older":            {beside(false, https.SealedKey), 5, true, "too old"},
		"script":           {beside(false, https.ScriptKey), 0, true, "cannot confirm"},
	} {
		inCluster(t, name, func(c *cluster) {
			c.enable()
			c.addRoute()
			c.serve()
			c.fail(true) // Neither the previous certificate nor the previous refusal ends the wait.
			time.AfterFunc(10*time.Second, func() { test.event(c) })
			c.run("renew shop.example.com --wait", test.code, test.text)
			if c.took < 10*time.Second || c.took < limit != test.isEarly {
				c.Errorf("the wait took %v", c.took)
			}
		})
	}
}

// A wait without any name also needs an answer from a load balancer that the registry loses.
func TestEnableMissesAVanishedBalancer(t *testing.T) {
	t.Parallel()
	inCluster(t, "enable", func(c *cluster) {
		c.join("lb2", true)
		time.AfterFunc(5*time.Second, func() {
			_, err := c.Client.Delete(c.Context(), reports.MemberDir(root)+"/lb2.lb2", client.DeleteOptions{})
			c.check(err)
		})
		c.run("enable "+caURL+" --wait", 7, "lb2: it vanished")
	})
}
