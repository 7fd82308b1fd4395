package follow_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/route"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/haproxy"
)

// joinAs gives later followers a machine's certificate, and a load balancer.
func (n *twoNodes) joinAs(role pki.Role) {
	n.t.Helper()
	own := httpstest.NewCA("machine")
	ca, err := pki.NewCA(own.Key, time.Now())
	if err != nil {
		n.t.Fatal(err)
	}
	own.Cert, err = ca.Issue(pki.Identity{Role: role, Name: "lb"}, own.Key.Public(), nil, time.Now(), time.Hour)
	if err != nil {
		n.t.Fatal(err)
	}
	path := filepath.Join(n.t.TempDir(), "all.pem")
	if err := os.WriteFile(path, append(own.CertPEM(), own.KeyPEM()...), 0o600); err != nil {
		n.t.Fatal(err)
	}
	n.cfg.TLS = config.TLS{CACert: path, Cert: path, Key: path}
	n.cfg.Targets = []config.Target{&haproxy.Settings{}}
}

// wantCertificates takes the issuers of a.test, b.test and c.test, and the email address.
func (n *twoNodes) wantCertificates(f *follow.Follower, want string) {
	n.t.Helper()
	nodetest.Eventually(n.t, want, func() (got string) {
		state, err := f.Certificates.State()
		if state == nil {
			return fmt.Sprint(err)
		}
		for _, name := range []https.Name{"a.test", "b.test", "c.test"} {
			switch stored := state.Issued[name]; {
			case stored.Certificate != nil:
				got += stored.Certificate.Leaf().Issuer.CommonName + " "
			case stored.IsRemoved:
				got += "removed "
			default:
				got += "unknown "
			}
		}
		return got + state.Email
	})
}

func TestOutdatedNodeUndoesNoCertificate(t *testing.T) {
	t.Parallel()
	value := func(issuer string) string {
		return httpstest.NewCA(issuer).Issue(time.Now(), time.Now().Add(time.Hour), "a.test", "b.test", "c.test").Stored(https.Origin{}).Text()
	}
	for _, knowsIt := range []bool{true, false} {
		n := newTwoNodes(t, knowsIt)
		n.joinAs(pki.Balancer)
		for _, name := range []https.Name{"a.test", "b.test", "c.test"} {
			n.set(name.Key(https.IssuedDir), value("old"), n.first, n.second)
		}
		f, stop := n.follow(nil)
		n.set(https.IssuedDir+"/a.test", value("new"), n.first)
		n.set(https.IssuedDir+"/b.test", https.Removed, n.first)
		n.wantCertificates(f, "new removed old ")

		if err := n.stopFirst(); err != nil {
			t.Fatal(err)
		}
		n.set(https.EmailKey, "second", n.second)
		n.wantCertificates(f, "new removed old second")

		stop()
		saved, err := os.ReadFile(filepath.Join(n.cfg.StateDir, "registry-https.json"))
		if err != nil || strings.Contains(string(saved), "CERTIFICATE") {
			t.Errorf("the ledger has %d bytes: %v", len(saved), err)
		}
		f, _ = n.follow(nil)
		n.wantCertificates(f, "unknown removed old second")
	}
}

func TestCertificatesSeeAllRoutes(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t, false)
	n.joinAs(pki.Balancer)
	n.set(dirs.Routes+"/a.test", "web", n.first)
	n.set(dirs.Routes+"/b.test", "not a service", n.first)
	for _, limits := range []route.Limits{nil, {{Domains: []string{"other.test"}, Services: []string{"*"}}}} {
		n.cfg.Routes = limits
		f, stop := n.follow(nil)
		nodetest.Eventually(t, "a.test:true b.test:false ", func() string {
			var got []byte
			all, _ := f.Certificates.Routes()
			for _, e := range all {
				got = fmt.Appendf(got, "%s:%t ", e.Name, e.Fault == route.Fault{})
			}
			return string(got)
		})
		stop()
	}
	n.joinAs(pki.Host)
	if f, _ := n.follow(nil); f.Certificates != nil {
		t.Error("a host follows the certificates")
	}
}

// Without its route, a name would lose its redirect, and the answers to the CA's challenges.
func TestCertificatesSeeKeptRoutes(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t, false)
	n.joinAs(pki.Balancer)
	n.set(dirs.Routes+"/a.test", "blue", n.second)
	n.set(dirs.Routes+"/a.test", "green", n.first)
	f, _ := n.follow(nil)
	n.want(f, "a.test=green")
	nodetest.WantSoon(t, n.stopFirst)
	n.want(f, "")
	if all, _ := f.Certificates.Routes(); len(all) != 1 || all[0].Target != route.To("green") {
		t.Errorf("the routes are %v", all)
	}
}
