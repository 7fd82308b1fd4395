//go:build linux

package e2e

import (
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

func TestJoinAtSharedAddress(t *testing.T) {
	runsLight(t)
	s := newFrontedSite(t)
	admin := s.nodes[2]
	host, _ := s.newHost(16)
	admin.says("token create --role balancer", "registry join 10.0.0.8 --token")
	admin.says("machines", "10.0.0.16")
	s.toDrop.Store(4)
	host.run("ls /services")
	if got := host.run("members") + host.read("etc/rollcall/client.yaml"); strings.Contains(got, "https://10.0.0.1:") {
		t.Errorf("the host has a URL that it cannot reach:\n%s", got)
	}

	other := s.newMachine(17)
	other.refuses(admin.invitation("--role host --service web")+" --name vm16 --wait 0", 4, "choose another --name")
	nodeJoin := strings.Fields(admin.invitation("--role node"))
	other.refuses("join 10.0.0.8 --token "+nodeJoin[3], 4, "a node cannot join through 10.0.0.8")
	other.refuses("join 10.0.0.9 --token "+admin.invite("--role balancer").Token, 4, "cluster.address")
	s.raceForToken(other.place)

	admin.run("rm -r /_access/machines") // A restore can do that.
	host.run("set /services/web/vm16:container 10.0.0.16:9000")
	for _, foreign := range []string{"10.0.0.8", "10.0.0.9", "10.0.0.17"} {
		host.refuses("set /services/web/vm16:container "+foreign+":9000", 4, `repeat "registry join" with a valid token`)
	}
	second := admin.invite("--role host --service api")
	host.says(second.Command, "api/vm16 as 10.0.0.16:8080")
	admin.run("token revoke " + second.ID)
	host.says(second.Command, "already joined")

	host.kill()
	admin.run("rm -r /services") // The next agent would wait until the entries have expired.
	s.ip("-n", host.place.ns, "addr", "flush", "dev", "eth0")
	s.ip("-n", host.place.ns, "addr", "add", "10.0.0.20/24", "dev", "eth0")
	host.says(second.Command+" --wait 0", "has not joined with its address 10.0.0.20")
	host.refuses("set /services/api/vm16 10.0.0.20:8080", 4, "it has joined with [10.0.0.16]")
	host.says(admin.invite("--role host --service api").Command, "as 10.0.0.20:8080")

	s.wantLease("/services/api/vm16")
	s.leadTo(admin) // session affinity
	host.eventually("status", "3 ready")
	host.says("why /services/api/vm16", "10.0.0.20")
	s.nodes[0].signal(syscall.SIGSTOP)
	if out, _ := host.try("status"); !strings.Contains(out, "2 ready") {
		t.Errorf("the status while one node hangs:\n%s", out)
	}
}

// wantLease reads a lease with a token through each node. Only one of them times it.
func (s *frontedSite) wantLease(key string) {
	conf, err := client.TLSFiles{CACert: s.nodes[0].path("etc/rollcall/ca.pem")}.Config()
	must(s.t, err)
	token := s.nodes[0].invite("--role reader").Token
	for _, node := range s.nodes {
		s.leadTo(node)
		c, err := client.New([]string{"https://10.0.0.8:4001"}, client.Options{
			Transport: &http.Transport{TLSClientConfig: conf, DialContext: s.front.dialFrom},
			Token:     func() (string, error) { return token, nil },
		})
		must(s.t, err)
		node.eventually("token list", "reader")
		if lease, err := c.Lease(s.t.Context(), key); err != nil || lease.Age == 0 {
			s.t.Errorf("the lease through %s: %v, %v", node.name, lease, err)
		}
		c.Close()
	}
}

// raceForToken has several machines use one single-use token at the same time.
func (s *frontedSite) raceForToken(place *labNode) {
	join := s.nodes[2].invitation("--role host --service web") + " --no-start"
	var admitted atomic.Int64
	var racing sync.WaitGroup
	for name := range strings.FieldsSeq("a b c d e f") {
		m := newRootDir(s.t, name)
		m.place = place
		racing.Go(func() {
			if _, code := m.try(join); code == 0 {
				admitted.Add(1)
			}
		})
	}
	racing.Wait()
	if admitted.Load() != 1 {
		s.t.Errorf("a single-use token has admitted %d machines", admitted.Load())
	}
}

// All machines begin at one node, which hangs and then dies. The address keeps leading there, as it does until a probe has failed.
func TestFailoverAtSharedAddress(t *testing.T) {
	runsLight(t)
	s := newFrontedSite(t)
	victim := s.nodes[0]
	admin := s.nodes[2]
	s.leadTo(victim)
	first, atFirst := s.newHost(16)
	second, atSecond := s.newHost(17)
	lb := s.newMachine(18)
	lb.installHAProxy()
	lb.run(admin.invitation("--role balancer"))
	lb.awaitHosts(first, second)
	s.leadTo(s.nodes...)
	load := lb.startLoad()

	deploy := func(when, flags string) {
		began := time.Now()
		admin.run("drain vm16 --wait 30s" + flags)
		drained := atFirst.Load()
		wanted := atSecond.Load() + 10
		lbtest.Eventually(t, 10*time.Second, "the other host serves", func() bool { return atSecond.Load() >= wanted })
		if late := atFirst.Load() - drained; late > 0 {
			t.Errorf("%s: the drained host got %d requests", when, late)
		}
		admin.run("undrain vm16 --wait 30s" + flags)
		lb.awaitHosts(first, second)
		t.Logf("%s: a drain and its end took %v; %d connections so far", when, time.Since(began), s.connections.Load())
	}
	const shared = " --endpoints https://10.0.0.8:4001"
	deploy("all nodes run", shared)
	admin.run("route set shop.test web --wait 30s" + shared)
	victim.signal(syscall.SIGSTOP)
	deploy("a node hangs", "")
	victim.kill()
	deploy("a node is dead", "")

	s.leadTo(s.nodes[1:]...)
	for _, node := range s.nodes[1:] {
		node.eventually("members --json", "missingSince")
	}
	first.refuses("members --forget vm1", 4, "needs the role admin")
	admin.run("members --forget vm1" + shared)
	if got := admin.run("members") + s.nodes[1].run("members"); strings.Contains(got, "vm1") {
		t.Errorf("a node still lists the forgotten one:\n%s", got)
	}
	s.nodes[1].kill()
	deploy("two nodes are dead", "")

	if got := admin.run("why vm17"); strings.Contains(got, "expired") {
		t.Errorf("an agent's heartbeats have not moved in time:\n%s", got)
	}
	if failed := load.Stop(); len(failed) > 0 || atFirst.Load()+atSecond.Load() != int64(load.Done()) {
		t.Errorf("of %d requests the hosts got %d and %d; failures: %q", load.Done(), atFirst.Load(), atSecond.Load(), failed)
	}
	t.Logf("%d requests", load.Done())
}

func TestJoinAtOpenNode(t *testing.T) {
	runsLight(t)
	secure := newRootDir(t, "n1")
	secure.startShared("init", "https://rollcall.default.svc:4001")
	secure.says("token create --role balancer", "set the chart's cluster.address")
	token := strings.Fields(secure.invitation("--role balancer"))[3]
	open := strings.TrimPrefix(nodetest.RunCluster(t, "open")[0].URL(), "http://")
	newRootDir(t, "lb").refuses("join "+open+" --token "+token, 2, "speaks plain HTTP is open")
}
