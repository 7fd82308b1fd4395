package lbsync_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/pki"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// A reloadingOutlet asks for a reload until one has worked. It gets no certificate.
type reloadingOutlet struct {
	certs.Outlet
	balancer *balancer
}

func (o reloadingOutlet) Sync(context.Context, certs.Goal) (certs.Outcome, error) {
	outcome := certs.Outcome{Process: "1", IsConfigured: true}
	if o.balancer.reloads() == 0 {
		outcome.ReloadReason = "new lines"
	}
	return outcome, nil
}

// join gives the rig a real node with HTTPS, and a joined load balancer's certificate.
func (r *rig) join(t *testing.T) *client.Client {
	t.Helper()
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	own := httpstest.NewCA("machine")
	ca, err := pki.NewCA(own.Key, time.Now())
	check(err)
	own.Cert, err = ca.Issue(pki.Identity{Role: pki.Balancer, Name: "lb"}, own.Key.Public(), nil, time.Now(), time.Hour)
	check(err)
	path := filepath.Join(t.TempDir(), "cert.pem")
	check(os.WriteFile(path, own.CertPEM(), 0o600))
	r.tls = config.TLS{CACert: path, Cert: path}
	n, _ := nodetest.Run(t, node.Config{Name: "dot"})
	r.source, err = follow.NewRegistrySource([]string{n.URL()}, client.Options{})
	check(err)
	c := nodetest.NewClient(t, n.URL())
	nodetest.Set(t, c, https.UploadedDir+"/a.test", https.Removed)
	return c
}

func TestFailingCertificateReloadDelaysNoHost(t *testing.T) {
	t.Parallel()
	r := newRig(t, "a")
	c := r.join(t)
	r.dynamic = true
	r.prepare = func(target *lbsync.Target) { target.Certificates = reloadingOutlet{balancer: &r.balancer} }
	r.breakAt(lbsync.StepReload, errBroken)
	nodetest.Set(t, c, "/a/one", "127.0.0.1")
	r.start(t)
	r.fails(t, lbsync.StepReload, 2)

	nodetest.Set(t, c, "/a/two", "127.0.0.2")
	lbtest.Eventually(t, waitLimit, "the host is served and in the file", func() bool {
		return r.target().InSync && len(strings.Fields(r.now())) == 3 && r.file(t) == r.now()
	})
	r.breakAt(lbsync.StepReload, nil)
	lbtest.Eventually(t, waitLimit, "the reload is repeated", func() bool { return r.reloads() == 1 })
}
