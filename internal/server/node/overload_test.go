package node

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/gossip/gossiptest"
	"rollcall/internal/security/tlsfiles"
	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/internal/server/admission"
	"rollcall/internal/test/memnet"
	"rollcall/lbsync/lbtest"
	"rollcall/registry"
)

// takeTurns keeps all handshakes of a node waiting.
func takeTurns(t *testing.T, n *Node, network *gossiptest.Network) (release func()) {
	t.Helper()
	port := network.Transport("127.0.0.9:1")
	l := n.handshakes.Listen(&http.Server{}, memnet.Listen(port))
	var held []*admission.Conn
	for range max(1, runtime.GOMAXPROCS(0)/2) {
		if _, err := port.DialTimeout(port.Addr(), time.Second); err != nil {
			t.Fatal(err)
		}
		c, _ := l.Accept()
		held = append(held, c.(*admission.Conn))
		if err := c.(*admission.Conn).Admit(&tls.ClientHelloInfo{}); err != nil {
			t.Fatal(err)
		}
	}
	return func() {
		for _, c := range held {
			c.Close()
		}
	}
}

// An entry does not expire while a client waits for its handshake, and does afterwards.
func TestOverloadedNodeKeepsHosts(t *testing.T) {
	ca := tlstest.NewCA(t, "a")
	cert, key := tlstest.NewDir(t).WritePair(t, "node", ca.Issue(t, tlstest.Cert{}))
	synctest.Test(t, func(t *testing.T) {
		const address = "127.0.0.1:4001"
		network := gossiptest.NewNetwork(1)
		cfg := DefaultConfig()
		cfg.Name = "a"
		cfg.DataDir = ""
		cfg.Listener = memnet.Listen(network.Transport(address))
		cfg.Gossip.Transport = network.Transport("127.0.0.1:7946")
		cfg.TLS = tlsfiles.Config{Cert: cert, Key: key}
		var log lbtest.Log
		n, err := New(t.Context(), cfg, "test", slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		defer gossiptest.Linger()
		defer stop()
		go func() { _ = n.Run(ctx) }()
		if _, err := n.store.Put("/web/a", registry.PutOptions{Value: "1", TTL: 5 * time.Second}); err != nil {
			t.Fatal(err)
		}

		time.AfterFunc(15*time.Second, takeTurns(t, n, network))
		conn, err := network.Transport("127.0.0.2:1").DialTimeout(address, time.Second)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		began := time.Now()
		err = tls.Client(conn, &tls.Config{InsecureSkipVerify: true}).HandshakeContext(ctx)
		if waited := time.Since(began); err != nil || waited < 15*time.Second || !n.has("/web/a") {
			t.Errorf("the handshake: %v after %v; the entry exists: %v", err, waited, n.has("/web/a"))
		}
		time.Sleep(5 * time.Second)
		if n.has("/web/a") {
			t.Error("the entry stays after the overload")
		}
		for _, line := range []string{"more clients connect than the CPU can admit", "all waiting clients are admitted"} {
			if strings.Count(log.String(), line) != 1 {
				t.Errorf("want %q once in:\n%s", line, &log)
			}
		}
	})
}
