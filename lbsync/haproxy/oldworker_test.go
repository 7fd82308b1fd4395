package haproxy

import (
	"context"
	"maps"
	"math"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/lbtest"
)

// chatStream and commandStream are from show sess of HAProxy 2.6.
const (
	chatStream    = "0x7f8560042240: proto=tcpv4 src=127.0.0.1:53082 fe=http be=chat srv=a ts=00 epoch=0 age=5s calls=4\n"
	commandStream = "0x5555dc8a4360: proto=sockpair src=unix:1 fe=GLOBAL be=<NONE> srv=<none> ts=00 epoch=0 age=0s calls=1\n"
)

type cannedWorker map[string]string

func (w cannedWorker) Send(_ context.Context, command string, _ ...string) (string, error) {
	return w[command], nil
}

func TestTwoClientsAreBusy(t *testing.T) {
	other := strings.Replace(chatStream, "53082", "53083", 1)
	local := strings.Replace(chatStream, "127.0.0.1:53082", "unix:1", 1)
	for name, tt := range map[string]struct {
		streams string
		want    bool
	}{
		"two streams":          {chatStream + other, true},
		"an idle client":       {chatStream, false},
		"one has both streams": {chatStream + chatStream, false},
		"one is in a queue":    {chatStream + strings.Replace(other, "srv=a", "srv=<none>", 1), false},
		"a Unix socket":        {local + local, true},
		"an unknown form":      {strings.ReplaceAll(chatStream+other, "src=", "from="), false},
	} {
		w := oldWorker{to: cannedWorker{cmdSessions: tt.streams + commandStream}}
		if got := w.areAllBusy(t.Context(), 2); got != tt.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestKeepAliveTime(t *testing.T) {
	const defaults = "defaults\n timeout client 50000\n"
	for text, want := range map[string]time.Duration{
		defaults + "frontend a\n timeout http-keep-alive 10s\nbackend b\n": 10 * time.Second,
		defaults + "frontend a\n timeout http-keep-alive 10s\nlisten b\n":  50 * time.Second,
		defaults + "frontend a\n timeout http-request 5s\n":                5 * time.Second,
		defaults + "frontend a\n timeout http-keep-alive \"$IDLE\"\n":      math.MaxInt64,

		"frontend a\n timeout client 9s\nlisten b\n mode tcp\n timeout client 1h\n": 9 * time.Second,

		"frontend a\n": math.MaxInt64,
		"":             math.MaxInt64,
	} {
		if got := keepAliveTime(haproxyconf.Parse(&haproxyconf.File{Text: text}).Sections); got != want {
			t.Errorf("%q: %v, want %v", text, got, want)
		}
	}
}

// Hosts are digits.
func TestUsableBackends(t *testing.T) {
	servers := func(backend, hosts string) runningServers {
		all := runningServers{}
		for name := range strings.SplitSeq(hosts, "") {
			all[name] = &runningServer{ref: ref{backend, name}, addr: netip.MustParseAddrPort("10.0.0." + name + ":80"), state: pool.Up}
		}
		return all
	}
	for _, tt := range []struct {
		old, web, api string
		want          bool
	}{
		{"12", "123", "1", true},
		{"12", "2", "", true},
		{"12", "2", "1", false},
		{"12", "34", "", false},
		{"123", "3", "", false},
		{"", "1", "", false},
	} {
		w := oldWorker{servers: slices.Collect(maps.Values(servers("web", tt.old)))}
		serving := map[string]runningServers{"web": servers("web", tt.web), "api": servers("api", tt.api)}
		departed := departures{}.next([]oldWorker{w}, serving, time.Now())
		if got := departed.usableBackends(w)["web"]; got != tt.want {
			t.Errorf("%+v: %v", tt, got)
		}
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
