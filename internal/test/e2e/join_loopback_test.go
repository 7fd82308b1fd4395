//go:build linux

package e2e

import (
	"strings"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
)

const (
	unreachedHost = "but not where load balancers connect"
	onlyLoopback  = "the application listens only on the loopback of another machine"
)

// answersAlone fails unless a load balancer sends all requests to one host, as soon as it has confirmed that host.
func (s *rootDir) answersAlone(host *rootDir) {
	s.t.Helper()
	s.run("applied web/" + host.name)
	if got := s.visit(); got != strings.Repeat(host.place.addr+"\n", 6) {
		s.t.Errorf("the visitors of %s get %q", s.name, got)
	}
}

// An application on loopback gets the requests of its own machine's load balancer, and no other load balancer takes it for what
// listens on its own loopback.
func TestApplicationOnLoopback(t *testing.T) {
	testApplicationOnLoopback(t, (*rootDir).installHAProxy)
}

func TestApplicationOnLoopbackWithJoinedNginx(t *testing.T) {
	testApplicationOnLoopback(t, (*rootDir).installNginx)
}

func testApplicationOnLoopback(t *testing.T, install func(*rootDir)) {
	t.Helper()
	runsLight(t)
	l := newClosedLab(t)
	first, second := l.newRented(1), l.newRented(2)
	install(first)
	install(second)
	first.serve("127.0.0.1:8080")
	second.serve("127.0.0.1:8080")
	first.run("init")
	host := "join 10.0.0.1 --service web --port 8080 --check /health --token " + first.invite("--role host --service web --reusable").Token
	balancer := first.invite("--role balancer --reusable").Command

	first.says(host, "once this machine has joined as a load balancer")
	first.run(balancer)
	first.answersAlone(first)
	first.eventually("status", "Status:          ok")

	second.says(balancer, "cannot reach web/vm1: "+onlyLoopback)
	first.eventually("status", "vm2 cannot reach web/vm1: "+onlyLoopback)
	first.says("applied web/vm1 --healthy", "vm2: cannot reach it")
	if got := second.visit(); strings.Count(got, "<h1>503 Service") != 6 {
		t.Errorf("the visitors of the second load balancer get %q", got)
	}

	second.says(host, "only this machine's load balancer")
	second.answersAlone(second)
	first.answersAlone(first)
	first.eventually("status", "Status:          ok")

	// The other load balancer keeps using the same address on loopback.
	first.says("drain web/vm1 --wait 20s", "vm1: has no session with it")
	second.answersAlone(second)
	if got := first.visit(); strings.Contains(got, "10.0.0.") {
		t.Errorf("after the drain, visitors get %q", got)
	}
	first.says("undrain web/vm1 --wait 20s", "vm1: serves it")
	first.answersAlone(first)

	first.serve("10.0.0.1:8080")
	first.says(host, "Updated")
	second.awaitHosts(first, second)
}

// A host on loopback is a mistake until its machine is a load balancer.
func TestHostOnLoopbackJoinsFirst(t *testing.T) {
	runsLight(t)
	l := newClosedLab(t)
	node, both := l.newRented(1), l.newRented(2)
	both.serve("[::1]:8080")
	node.run("init")
	host := "join 10.0.0.1 --service web --port 8080 --check /health --token " + node.invite("--role host --service web").Token

	both.installHAProxy()
	both.refuses(host, 1, unreachedHost)
	if got := both.read("etc/rollcall/register.d/web.yaml"); got != "" {
		t.Errorf("the refused host has joined:\n%s", got)
	}
	both.run(node.invite("--role balancer").Command)
	both.says(host, "only this machine's load balancer")
	both.answersAlone(both)
}

// The join notices an application that starts on loopback while it waits. That does not replace an operator's entry for another port.
func TestApplicationOnLoopbackStartsLate(t *testing.T) {
	runsLight(t)
	all := newClosedLab(t).newRented(1)
	all.installHAProxy()
	all.run("init")
	all.run(all.invite("--role balancer").Command)
	host := "join 10.0.0.1 --port 8080 --token " + all.invite("--role host --service web,shop --reusable").Token

	joined := make(chan struct{})
	go func() {
		defer close(joined)
		all.says(host+" --service web", "only this machine's load balancer")
	}()
	hasFile := func() bool { return all.read("etc/rollcall/register.d/web.yaml") != "" }
	lbtest.Eventually(t, 30*time.Second, "the join has written its file", hasFile)
	all.serve("127.0.0.1:8080")
	<-joined
	all.answersAlone(all)

	all.run("set /services/shop/vm1 10.0.0.1:81")
	all.refuses(host+" --service shop --wait 3s", 5, "is not up")
	all.says("get /services/shop/vm1", "10.0.0.1:81")
}
