package haproxy

import (
	"context"
	"net"
	"strings"
	"testing"

	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

// tunnelStream is from show sess all of HAProxy 2.6, without the lines of the buffers.
const tunnelStream = `0x55defd3fac10: [26/Dec/2026:02:24:32.760714] id=67 proto=tcpv4 source=127.0.0.1:33160
  frontend=http (id=2 mode=http), listener=? (id=1) addr=127.0.0.1:8081
  backend=chat (id=4 mode=http) addr=127.0.0.1:56692
  txn=0x55defd4cd070 flags=0x8000 meth=1 status=101 req.st=MSG_TUNNEL rsp.st=MSG_TUNNEL req.f=0xcc rsp.f=0xcc
  scf=0x55defd32ad80 flags=0x00000000 state=EST endp=CONN,0x55defd4cced0,0x02842001 sub=1
      co0=0x55defd4ccb50 ctrl=tcpv4 xprt=RAW mux=H1 data=STRM target=LISTENER:0x55defd333780
  scb=0x55defd32ad10 flags=0x00000011 state=EST endp=CONN,0x55defd4cd520,0x02840001 sub=1
      co1=0x55defd4cd160 ctrl=tcpv4 xprt=RAW mux=H1 data=STRM target=SERVER:0x55defd338480
`

type cannedWorker map[string]string

func (w cannedWorker) send(_ context.Context, command string, _ ...string) (string, error) {
	return w[command], nil
}

func TestOnlyTunnels(t *testing.T) {
	tcp := []string{"mux=H1", "mux=PASS", "mode=http", "mode=tcp", "MSG_TUNNEL", ""}
	for name, tt := range map[string]struct {
		edits []string
		want  bool
	}{
		"two WebSockets":        {nil, true},
		"a third client":        {[]string{"CurrConns: 2", "CurrConns: 3"}, false},
		"it accepts clients":    {[]string{"Stopping: 1", "Stopping: 0"}, false},
		"WebSockets by HTTP/2":  {[]string{"mux=H1 data=STRM target=L", "mux=H2 data=STRM target=L"}, false},
		"long responses":        {[]string{"MSG_TUNNEL", "MSG_DATA"}, false},
		"TCP":                   {tcp, true},
		"TCP, in a queue":       {append(tcp, "11 state=EST", "11 state=QUE"), false},
		"an unknown form":       {[]string{"co0=", "conn="}, false},
		"no count of the conns": {[]string{"CurrConns", "Other"}, false},
	} {
		edit := strings.NewReplacer(tt.edits...).Replace
		worker := cannedWorker{cmdInfo: edit("Name: HAProxy\nCurrConns: 2\nStopping: 1\n\n"), cmdStreams: edit(tunnelStream + tunnelStream)}
		if got := hasOnlyTunnels(t.Context(), worker, 9); got != tt.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestBusyClients(t *testing.T) {
	response := strings.NewReplacer("MSG_TUNNEL", "MSG_DATA", "=chat", "=news", "co0=0x55", "co0=0x66").Replace(tunnelStream)
	unrouted := strings.NewReplacer("chat (id=4", "<NONE> (id=-1", "co0=0x55", "co0=0x77").Replace(tunnelStream)
	if n, backends := busyClients(tunnelStream + response + response + unrouted); n != 2 || strings.Join(backends, " ") != "news" {
		t.Errorf("%d clients at %q", n, backends)
	}
}

// An established connection in mode tcp stays at its server.
func TestTCPConnectionHoldsOnlyItsServer(t *testing.T) {
	t.Parallel()
	one, two := lbtest.NewBackend(t, "one", "127.0.0.2"), lbtest.NewBackend(t, "two", "127.0.0.3")
	r := newPoolsRig(t, "mode tcp", config.Balancing{Mode: config.ModeTCP}, one.Addr)
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", "127.0.0.1:"+r.port)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }() // Nothing was written.
	lbtest.Eventually(t, waitLimit, "it is connected", func() bool { return at(r.mustBring(t, one.Addr), "frontends", one.Addr).Sessions == 1 })
	r.mustBring(t, one.Addr, two.Addr)
	if err := r.reload(t); err != nil {
		t.Fatal(err)
	}
	lbtest.Eventually(t, waitLimit, "the old worker holds only its server", func() bool {
		live := r.mustBring(t, one.Addr)
		return at(live, "frontends", one.Addr).Sessions == 1 && live.OldWorkers == 1 && live.IncompleteReason == "" &&
			at(live, "frontends", two.Addr).UnwantedTraffic == ""
	})
}
