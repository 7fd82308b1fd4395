package agent

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/register/transport"
	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/lbsync/lbtest"
)

// The entry follows the address of the machine.
func TestNewAddress(t *testing.T) {
	if !lbtest.PrivateNetwork(t) {
		return
	}
	lbtest.IP(t, "link", "add", "d0", "type", "veth", "peer", "name", "d1")
	lbtest.IP(t, "addr", "add", "10.9.0.2/24", "dev", "d0")
	synctest.Test(t, func(t *testing.T) {
		f, s := newFakeSite(t), newSettings()
		s.Value, s.Interface = "{ip}:80", "d0"
		log, stop, ended := f.run(t, s)
		time.Sleep(time.Second)
		lbtest.IP(t, "addr", "del", "10.9.0.2/24", "dev", "d0")
		time.Sleep(time.Minute)
		f.wantEntry(t, "without an address", "10.9.0.2:80")
		lbtest.IP(t, "addr", "add", "10.9.0.3/24", "dev", "d0")
		time.Sleep(s.TTL / 3)
		f.wantEntry(t, "one heartbeat later", "10.9.0.3:80")
		stop()
		ended()
		if log.Has("two machines") {
			t.Error("it takes its former address for another machine")
		}
	})
}

// An application that wants its own name gets it, and without that the error says how.
func TestCheckHost(t *testing.T) {
	t.Parallel()
	addr := lbtest.Serve(t, "127.0.0.1:0", func(w http.ResponseWriter, r *http.Request) {
		if r.Host != "shop.example" {
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	for host, want := range map[string]string{"": "--check-host", "shop.example": "<nil>"} {
		try, err := (&Check{Target: "http://" + addr, Host: host}).probe()
		if err != nil || !strings.Contains(fmt.Sprint(try(t.Context())), want) {
			t.Errorf("%q: want %s, %v", host, want, err)
		}
	}
}

// A proxy in the way is named.
func TestProxyIsNamed(t *testing.T) {
	t.Parallel()
	proxy := lbtest.Serve(t, "127.0.0.1:0", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	log, logger := lbtest.NewLog(t)
	transport := &http.Transport{Proxy: http.ProxyURL(&url.URL{Scheme: "http", Host: proxy})}
	s, err := newService(newSettings(), &Host{Log: logger, Transport: transport})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancelCause(t.Context())
	defer stop(ErrLeaveEntry)
	go s.Run(ctx, ctx)
	lbtest.Eventually(t, time.Minute, "a warning", func() bool { return log.Has("the proxy "+proxy, "add registry to NO_PROXY") })
}

// A certificate that is renewed for servers only is not used, and the log says so.
func TestCertificateForServers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, s, ca, dir := newFakeSite(t), newSettings(), tlstest.NewCA(t, "ca"), tlstest.NewDir(t)
		s.TLS.Cert, s.TLS.Key = dir.WritePair(t, "c", ca.Issue(t, tlstest.Cert{Name: "fe1", Client: true}))
		conf, err := s.TLS.Config()
		if err != nil {
			t.Fatal(err)
		}
		log, stop, ended := f.run(t, s)
		dir.WritePair(t, "c", ca.Issue(t, tlstest.Cert{Name: "fe1"}))
		time.Sleep(5 * time.Minute)
		shown, err := conf.GetClientCertificate(nil)
		if err != nil || !slices.Contains(shown.Leaf.ExtKeyUsage, x509.ExtKeyUsageClientAuth) || len(log.Lines("not a client certificate")) != 1 {
			t.Errorf("%v, %v", shown.Leaf.ExtKeyUsage, err)
		}
		stop()
		ended()
	})
}

// The kernel must not deliver a heartbeat that the agent has given up, so the connection is reset and not shut down.
func TestClosedConnectionIsReset(t *testing.T) {
	t.Parallel()
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	conn, err := transport.Network(nil)(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	node, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	conn.Close()
	if _, err := node.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the node reads %v", err)
	}
}
