//go:build linux

package e2e

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
)

// A securedSite is a joined cluster with Pebble and one host.
type securedSite struct {
	*site
	ca        *pebbleCA
	balancers []securedBalancer
}

type securedBalancer struct {
	*testsite.Balancer
	tlsVisitor
}

func startSecuredSite(t *testing.T, ca *pebbleCA, o testsite.Options) *securedSite {
	t.Helper()
	o.Env = ca.env
	s := &securedSite{site: startSite(t, o), ca: ca}
	s.list(t, startStreamingHost(t))
	return s
}

// addBalancer returns when the new HAProxy is ready. A reload cuts its streams after a second, in place of five minutes.
func (s *securedSite) addBalancer(t *testing.T) securedBalancer {
	t.Helper()
	number := len(s.balancers) + 1
	b := s.joinBalancer(t, testsite.BalancerOptions{Name: fmt.Sprint("lb", number), Bind: s.ca.balancerBind(number)})
	must(t, b.Edit(b.Frontend, "hard-stop-after 12h", "hard-stop-after 1s"), b.Start(t.Context()))
	added := securedBalancer{b, tlsVisitor{s.ca.balancerBind(number), s.ca.roots}}
	s.balancers = append(s.balancers, added)
	must(t, b.AwaitReady(t.Context()))
	return added
}

// wantServed fails unless a URL leads to HTTPS at every load balancer right now.
func (s *securedSite) wantServed(t *testing.T, url string) {
	t.Helper()
	for _, b := range s.balancers {
		_, err := b.visit(t.Context(), url)
		must(t, err)
	}
}

// awaitRenewal waits until all load balancers serve certificates that were issued after now. No visit may fail meanwhile.
func (s *securedSite) awaitRenewal(t *testing.T, names []string) {
	t.Helper()
	began := time.Now()
	for _, b := range s.balancers {
		for _, name := range names {
			pollSlowly(t, time.Minute, b.Name+" has a new certificate for "+name, func() bool {
				leaf, err := b.visit(t.Context(), "https://"+name)
				must(t, err)
				return leaf.NotBefore.After(began)
			})
		}
	}
}

// Certificates of 40 seconds are renewed while nodes are killed, hung and cut off. No visit fails, and no stream is cut.
func TestHTTPSRenewsThroughFailures(t *testing.T) {
	runsLong(t)
	l := newLab(t)
	o := testsite.Options{Nodes: 3}
	for i := range o.Nodes {
		n := l.plug(1 + i)
		n.name = fmt.Sprint("n", 1+i)
		l.nodes = append(l.nodes, n)
		o.Places = append(o.Places, testsite.Place{Namespace: n.ns, IP: n.addr})
	}
	s := startSecuredSite(t, startPebbleCA(t, l.subnet+".254", 40*time.Second), o)
	s.addBalancer(t)
	s.addBalancer(t)
	s.run(t, "applied /services/web/one --healthy --min=2")
	s.run(t, "https enable ops@example.com --ca "+s.ca.url)
	names := []string{"shop.example.com", "blog.example.com", "api.example.com"}
	s.run(t, "route set "+names[0]+" web --wait 1m")
	s.wantServed(t, "http://"+names[0])
	s.addBalancer(t)
	for _, b := range s.balancers {
		b.keepVisiting(t, names[0], b.download, b.chat)
	}
	for _, name := range names[1:] {
		s.run(t, "route set "+name+" web --wait 1m")
		s.wantServed(t, "http://"+name)
	}

	t.Log("n1 is killed, and n2 hangs")
	s.Nodes[0].Kill()
	must(t, s.Nodes[1].Signal(syscall.SIGSTOP))
	s.awaitRenewal(t, names)
	must(t, s.Nodes[1].Signal(syscall.SIGCONT), s.Nodes[0].Start(), s.Nodes[0].AwaitReady(t.Context()))

	t.Log("n3, which the load balancers follow, is cut off from the other nodes")
	l.cut(l.nodes[2:], l.nodes[:2])
	s.awaitRenewal(t, names)
	for _, n := range l.nodes {
		n.dropNothing()
	}

	t.Log("n1 is cut off from everything")
	l.nodes[0].drop("iifname eth0")
	s.awaitRenewal(t, names)
	l.nodes[0].dropNothing()
	pollSlowly(t, time.Minute, "the status is ok", func() bool { return s.Command(t.Context(), "status").Run() == nil })
	t.Logf("%d certificates for %d names", s.ca.issued(t), len(names))
}
