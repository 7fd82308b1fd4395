package e2e

import (
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

const redisRoleCheck = `option tcp-check
tcp-check send info\ replication\r\n
tcp-check expect string role:master`

const (
	redisOK       = "+OK" // A replica answers a write with -READONLY.
	redisNoAnswer = "no answer"
	writeGap      = 10 * time.Millisecond
)

// A role check sends writes to the master of a real Redis alone, as with a static haproxy.cfg. Each write has its own connection.
func TestNeverWorseRedis(t *testing.T) {
	runsIdle(t)
	first := startRedis(t, lbtest.FreePort(t), nil)
	second, third, added := startRedis(t, lbtest.FreePort(t), first), startRedis(t, lbtest.FreePort(t), first), startRedis(t, lbtest.FreePort(t), first)
	s := startSite(t, testsite.Options{})
	registry := func(args ...string) { noError(t, s.registry(t, args...)) }
	for _, r := range []*redisServer{first, second, third} {
		registry("set", r.key, r.addr)
	}
	static := startStaticSide(t, "tcp", "redis", staticBackend("redis", redisRoleCheck, []string{first.addr, second.addr, third.addr, added.addr}))
	rollcall := publishRedis(t, s, first.key)
	for _, port := range []string{static, rollcall} {
		lbtest.Eventually(t, time.Minute, "a write succeeds at port "+port, func() bool { return writeToRedis(port, 0).Result == redisOK })
	}

	settled := haproxyDetection.hanging + checkInterval // At a replica, the check waits for its string until it times out.
	for _, step := range []struct {
		name           string
		before, during func()        // the load
		tolerance      time.Duration // after which all answers must be the wanted one
		want           string
		staleRole      bool // Any HAProxy takes a replica for a master until it has checked.
	}{
		{name: "HAProxy has started", tolerance: settled, want: redisOK, staleRole: true},
		{name: "a replica is drained", during: func() { registry("drain", second.key, "--wait=20s") }, want: redisOK},
		{name: "a replica is added", during: func() { registry("set", added.key, added.addr) }, want: redisOK},
		{name: "a replica is undrained", during: func() { registry("undrain", second.key) }, want: redisOK},
		{name: "there is no master", before: func() { first.Kill(t) }, tolerance: 2 * checkInterval, want: redisNoAnswer},
		{name: "the added replica is promoted", before: func() { added.promote(t, second, third) }, tolerance: 3 * checkInterval, want: redisOK},
		{name: "the previous master returns as a replica", during: func() { startRedis(t, first.port, added) }, want: redisOK},
		{name: "switchover to the undrained replica", before: func() { second.promote(t, first, third, added) }, tolerance: settled, want: redisOK, staleRole: true},
	} {
		if step.before != nil {
			step.before()
		}
		load := make(chan map[string]testsite.Visits, 1)
		go func() {
			load <- testsite.Visitors{Gap: writeGap, Send: writeToRedis}.For(step.tolerance+haproxyDetection.answering, static, rollcall)
		}()
		if step.during != nil {
			step.during()
		}
		got := <-load
		ours, theirs := got[rollcall].Wrong(step.tolerance, step.want), got[static].Wrong(step.tolerance, step.want)
		t.Logf("%s: wrong answers after %v: %v, static %v", step.name, step.tolerance, ours, theirs)
		if refused := got[rollcall].Wrong(0, redisOK, redisNoAnswer); len(refused) > 0 && !step.staleRole {
			t.Errorf("WORSE: %s: writes reached replicas: %v", step.name, refused)
		} else if len(ours) > len(theirs) {
			t.Errorf("WORSE: %s: more wrong answers than the static side", step.name)
		}
	}
}

// publishRedis starts the load balancer, and gives it a TCP frontend as an operator would: when lbsync has written the backend.
func publishRedis(t *testing.T, s *site, master string) (port string) {
	t.Helper()
	b := s.joinBalancer(t, withHAProxy)
	const settings = "{services: {redis: {prefix: /services/redis, mode: tcp, extra: {haproxy: %q}}}, haproxy: [{services: [web, redis, others]}]}"
	must(t, b.Configure(fmt.Sprintf(settings, redisRoleCheck)), b.Start(t.Context()))
	s.mustRun(t, "applied", master, "--healthy")
	port = lbtest.FreePort(t)
	must(t, b.Edit(b.Frontend, "\nfrontend ", "\nfrontend writes\n mode tcp\n bind 127.0.0.1:"+port+"\n default_backend redis\n\nfrontend "))
	must(t, b.Proxy.Signal(syscall.SIGUSR2))
	return port
}

type redisServer struct {
	lbtest.Daemon
	port, addr, key string
}

// startRedis starts a replica of a master, or a master if that is nil.
func startRedis(t *testing.T, port string, master *redisServer) *redisServer {
	t.Helper()
	argv := []string{lbtest.Program(t, "redis-server"), "--bind", "127.0.0.1", "--port", port, "--dir", t.TempDir(), "--loglevel", "warning"}
	argv = append(argv, "--save", "", "--repl-diskless-sync-delay", "0")
	if master != nil {
		argv = append(argv, "--replicaof", "127.0.0.1", master.port)
	}
	r := &redisServer{Daemon: lbtest.Start(t, argv...), port: port, addr: "127.0.0.1:" + port, key: "/services/redis/r" + port}
	lbtest.Eventually(t, troublePatience, "Redis answers", func() bool { return askRedis(port, "PING") == "+PONG" })
	return r
}

// promote makes r the master of some replicas, with the commands that Sentinel sends.
func (r *redisServer) promote(t *testing.T, replicas ...*redisServer) {
	t.Helper()
	send := func(to *redisServer, command string) {
		lbtest.Eventually(t, troublePatience, command, func() bool { return askRedis(to.port, command) == redisOK })
	}
	send(r, "REPLICAOF NO ONE")
	for _, replica := range replicas {
		send(replica, "REPLICAOF 127.0.0.1 "+r.port)
	}
}

func writeToRedis(port string, _ int) testsite.Visit {
	return testsite.Visit{Result: askRedis(port, "SET k v")}
}

// askRedis sends a command on a new connection, and returns the first word of the answer.
func askRedis(port, command string) (word string) {
	conn, err := net.Dial("tcp", "127.0.0.1:"+port)
	if err != nil {
		return redisNoAnswer
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(5 * time.Second)) // If this or the write fails, so does the read.
	_, _ = fmt.Fprint(conn, command, "\r\n")
	if _, err := fmt.Fscan(conn, &word); err != nil {
		return redisNoAnswer
	}
	return word
}
