package haproxy

import (
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/lbtest"
)

// Without a name in lbsync.yaml, the servers' certificates may have any name. The first server comes by command, too.
func TestTLSWithoutName(t *testing.T) {
	t.Parallel()
	one, two := newTLSBackend(t, "one", "127.0.0.2"), newTLSBackend(t, "two", "127.0.0.3")
	r := newPoolsRig(t, "", config.Balancing{TLS: &config.ServerTLS{CA: writeCA(t, one)}, HTTPCheck: &config.HTTPCheck{Path: "/", Host: "other.test"}})
	r.mustBring(t, one.Listener.Addr().String())
	r.mustBring(t, one.Listener.Addr().String(), two.Listener.Addr().String())
	r.awaitStat(t, two.Listener.Addr().String(), "L7OK")
	lbtest.Eventually(t, waitLimit, "both get traffic", func() bool { return r.only(t, "one", "two") })
}

// An expression for the name, in a default-server line, stays in force.
func TestTLSWithNameByExpression(t *testing.T) {
	b := config.Balancing{TLS: &config.ServerTLS{}, HTTPCheck: &config.HTTPCheck{Path: "/", Host: "shop.example"}}
	plain := serverOptions(b, nil) + strings.Join(backendLines("web", b, nil, ""), "\n")
	b.Extra = map[string]string{"haproxy": "default-server sni req.hdr(host) check-sni shop.example"}
	named := serverOptions(b, nil) + strings.Join(backendLines("web", b, nil, ""), "\n")
	for _, text := range []string{"sni str()", "http-check connect ssl"} {
		if !strings.Contains(plain, text) || strings.Contains(named, text) {
			t.Errorf("%q\nwithout an expression: %s\nwith one: %s", text, plain, named)
		}
	}
}

// The system's authorities can be used beside the operator's ca-base, which Debian's haproxy.cfg has.
func TestTLSBesideCABase(t *testing.T) {
	t.Parallel()
	const debian = "\nglobal\n ca-base /etc/ssl/certs\n httpclient.ssl.verify required"
	r := newPoolsRig(t, debian, config.Balancing{TLS: &config.ServerTLS{Name: "shop.example"}})
	r.mustBring(t, "127.0.0.2:443")
	checkFile(t, r.own, r.config)
}

// awaitStat waits until HAProxy's statistics have a word for a server.
func (r *liveRig) awaitStat(t *testing.T, addr, word string) {
	t.Helper()
	lbtest.Eventually(t, waitLimit, word+" of "+addr, func() bool {
		reply, err := asOperator(r.driver.runtime).Send(t.Context(), haproxyapi.CmdStat)
		_, row, _ := strings.Cut(reply, "\nfrontends,"+server(t, addr).Name()+",")
		row, _, _ = strings.Cut(row, "\n")
		return err == nil && strings.Contains(row, ","+word+",")
	})
}

// The check of a TCP service is a connection, whatever the operator's defaults say. It ends before the server sees it: databases shut
// out clients that often say nothing.
func TestCheckOfTCPService(t *testing.T) {
	t.Parallel()
	r := newPoolsRig(t, "option httpchk\n mode tcp", config.Balancing{Mode: config.ModeTCP})
	listener, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	r.mustBring(t, listener.Addr().String())
	r.awaitStat(t, listener.Addr().String(), "L4OK")
	mine, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = mine.Close() }() // Nothing was written.
	if first, err := listener.Accept(); err != nil || first.RemoteAddr().String() != mine.LocalAddr().String() {
		t.Errorf("the server has accepted a silent connection: %v", err)
	}
}

// The defaults' own check of another protocol stays.
func TestCheckOfDefaultsForTCPService(t *testing.T) {
	for option, want := range map[string]bool{"": true, "option httpchk": true, "option pgsql-check user lb": false, "option tcp-check": false} {
		path := filepath.Join(t.TempDir(), "own.cfg")
		writeFile(t, path, "defaults\n "+option+"\nbackend other\n option redis-check\n")
		if got := slices.Contains(backendLines("db", config.Balancing{Mode: config.ModeTCP}, nil, lastCheck(readDefaults([]string{path}))), "option tcp-check"); got != want {
			t.Errorf("%q: tcp-check %v", option, got)
		}
	}
}

// A server that is added by command is checked by TLS and the PROXY protocol if one of the file would be.
func TestCheckConnectsAsRequestsDo(t *testing.T) {
	t.Parallel()
	plain, secure, proxied := newCheckedHost(t, "127.0.0.2", "host"), newTLSBackend(t, "host", "127.0.0.2"), "127.0.0.2:"+lbtest.FreePort(t)
	_, plainPort, _ := net.SplitHostPort(plain.addr)
	acceptsProxy := "\nfrontend proxied\n bind " + proxied + " accept-proxy\n http-request return status 200 content-type text/plain string host"
	for options, addr := range map[string]string{
		"ssl verify none":                   secure.Listener.Addr().String(),
		"ssl verify none port " + plainPort: secure.Listener.Addr().String(),
		"send-proxy":                        proxied,
		"send-proxy-v2":                     proxied,
	} {
		t.Run(options, func(t *testing.T) {
			r := newPoolsRig(t, acceptsProxy, withExtraLines("option httpchk GET /healthz\ndefault-server inter 1h "+options))
			r.mustBring(t, addr)
			if !r.only(t, "host") {
				t.Error("the host has not passed its first check")
			}
		})
	}
}
