package nginx

import (
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"rollcall/internal/model/route"
	"rollcall/lbsync/internal/nginxlocations"
	"rollcall/lbsync/internal/procs"
)

var (
	web1, web2 = netip.MustParseAddrPort("10.0.1.1:80"), netip.MustParseAddrPort("[2001:db8::2]:80")
	chat       = netip.MustParseAddrPort("10.0.2.1:80")
)

const twoUpstreams = `upstream web {
    server 10.0.1.1:80 weight=1; # not down
    server [2001:db8::2]:80 backup;
    server 10.0.1.3:80 down;
}
upstream chat { server 10.0.2.1:80; }
server { listen 127.0.0.1:8099; }
`

func sorted(set map[netip.AddrPort]bool) []netip.AddrPort {
	return slices.SortedFunc(maps.Keys(set), netip.AddrPort.Compare)
}

func TestReachOfAnOldWorker(t *testing.T) {
	const s = time.Second
	var (
		served   = procs.Conn{Established: true, Sent: 9, Received: 9, SinceSent: s, SinceReceived: 2 * s}
		asking   = procs.Conn{Established: true, Sent: 9, Received: 9, SinceSent: 2 * s, SinceReceived: s}
		answered = procs.Conn{Remote: web1, Outgoing: true, Established: true, Sent: 9, Received: 9, SentSegments: 2, SinceSent: 2 * s, SinceReceived: s}
		all, web = []netip.AddrPort{web1, chat, web2}, []netip.AddrPort{web1, web2}
	)
	with := func(edit func(*procs.Conn)) procs.Conn { c := answered; edit(&c); return c }
	for name, tt := range map[string]struct {
		conns  []procs.Conn
		hidden bool // whether it has a socket that the network lacks
		want   []netip.AddrPort
	}{
		"no connection":                   {},
		"a response has begun":            {conns: []procs.Conn{served, answered}},
		"a client alone":                  {conns: []procs.Conn{served}, want: all},
		"a second client":                 {conns: []procs.Conn{served, served, answered}, want: all},
		"another network namespace":       {hidden: true, want: all},
		"a client by a Unix socket":       {conns: []procs.Conn{served, answered}, hidden: true, want: all},
		"a response is not passed on":     {conns: []procs.Conn{asking, answered}, want: web},
		"a kept connection, used anew":    {conns: []procs.Conn{served, with(func(c *procs.Conn) { c.SinceSent = s })}, want: web},
		"a new one, answered immediately": {conns: []procs.Conn{served, with(func(c *procs.Conn) { c.SinceSent, c.SentSegments = s, 1 })}},
		"closed without a response":       {conns: []procs.Conn{served, with(func(c *procs.Conn) { c.Established = false })}, want: web},
	} {
		sockets := map[procs.Inode]int{99: 0}
		network := procs.Network{Conns: map[procs.Inode]procs.Conn{}, Clientless: map[procs.Inode]bool{99: !tt.hidden}}
		for i, c := range tt.conns {
			sockets[procs.Inode(i)], network.Conns[procs.Inode(i)] = i, c
		}
		w := worker{config: newLoadedConfig([][]byte{[]byte(twoUpstreams)}, true, configOf(t, ""))}
		read := func() (procs.Network, error) { return network, nil }
		w.poll(nil, read)
		if got := sorted(w.reach); !slices.Equal(got, all) {
			t.Errorf("%s, without the right to see it: %v", name, got)
		}
		w.poll(sockets, read)
		if got := sorted(w.reach); !slices.Equal(got, tt.want) {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// With keepalive_min_timeout, a client may send another request when its stream ends. That matters if the stream's site has moved.
func TestWhichStreamsHoldUpARoute(t *testing.T) {
	const routes = "# lbsync route chat.test chat\n# lbsync route shop.test web\n"
	unrouted := netip.MustParseAddrPort("10.0.3.1:80")
	for name, tt := range map[string]struct {
		routes string
		holds  []netip.AddrPort
	}{
		"a change":   {"# lbsync route chat.test chat\n# lbsync route shop.test green\n", []netip.AddrPort{web1}},
		"a new path": {routes + "# lbsync route chat.test/new green\n", []netip.AddrPort{chat}},
		"a new name": {routes + "# lbsync route new.test green\n", []netip.AddrPort{unrouted}},
		"no change":  {routes, nil},
	} {
		d := &Driver{conf: Settings{Services: []string{"chat", "web"}}, routes: route.ReadComments([]byte(tt.routes))}
		for _, addr := range []netip.AddrPort{web1, chat, unrouted} {
			w := &worker{config: newLoadedConfig([][]byte{[]byte(twoUpstreams + routes)}, true, configOf(t, "keepalive_min_timeout 5s;"))}
			w.conns = map[procs.Inode]conn{1: {answered: true}, 2: {Conn: procs.Conn{Remote: addr, Outgoing: true}, answered: true}}
			if w.narrow(); d.takesRequests(w) != slices.Contains(tt.holds, addr) {
				t.Errorf("%s, a stream from %s: got %v", name, addr, d.takesRequests(w))
			}
			w.conns[3] = conn{answered: true}
			if w.narrow(); !d.takesRequests(w) {
				t.Errorf("%s: an idle client does not count", name)
			}
		}
	}
}

// A worker that has just become old may still have an idle connection, which looks like that of the request that it is reading.
func TestFirstPollRulesNothingOut(t *testing.T) {
	w := worker{config: newLoadedConfig([][]byte{[]byte(twoUpstreams)}, true, configOf(t, ""))}
	w.poll(map[procs.Inode]int{1: 1, 2: 2}, func() (procs.Network, error) {
		return procs.Network{Conns: map[procs.Inode]procs.Conn{
			1: {Established: true, Sent: 9}, 2: {Remote: chat, Outgoing: true, Established: true, Received: 9, SentSegments: 1},
		}}, nil
	})
	if !w.reach[web1] {
		t.Errorf("%v", w.reach)
	}
}

func TestWhatAConfigurationAllows(t *testing.T) {
	for text, want := range map[string]struct{ redirects, multiplexes bool }{
		"listen 443 ssl; ssl_session_cache shared:a:1m; proxy_pass http://web; # http2 on;": {},
		"  include /dev/null;":                  {},
		"location @rollcall_grpc { }":           {},
		"location @other { }":                   {redirects: true},
		"auth_request /auth;":                   {redirects: true},
		"location /files { internal; }":         {redirects: true},
		"listen 443 ssl http2;":                 {multiplexes: true},
		"http2 on;":                             {multiplexes: true},
		"keepalive_min_timeout 5s;":             {multiplexes: true},
		"proxy_pass https://web;":               {multiplexes: true},
		"proxy_cache one;":                      {multiplexes: true},
		"access_by_lua_block{":                  {multiplexes: true},
		"server { include not-followed.conf; }": {multiplexes: true},
	} {
		if c := newLoadedConfig(nil, true, configOf(t, text)); c.redirects != want.redirects || c.multiplexes != want.multiplexes {
			t.Errorf("%s: %+v", text, c)
		}
	}
	if !newLoadedConfig(nil, true, readWithout(filepath.Join(t.TempDir(), "missing"))).multiplexes {
		t.Error("a file that cannot be read counts as harmless")
	}
}

// Somebody else may reload nginx with any file that was in place since lbsync's own reload.
func TestWhichFileAWorkerRuns(t *testing.T) {
	table := workerTable{config: filepath.Join(t.TempDir(), "pools.conf")}
	put := func(addr netip.AddrPort) []byte {
		writeFile(t, table.config, "upstream web { server "+addr.String()+"; }")
		table.noteFile()
		return []byte(readFile(t, table.config))
	}
	serving := func(pid int, old ...int) processes {
		return processes{workers: map[int]map[int]bool{1: {pid: true}}, leaving: old}
	}
	put(chat)
	table.update(serving(10, 9))
	table.reloaded(put(web1), serving(11, 9, 10))
	put(web2)
	if err := os.Remove(table.config); err != nil {
		t.Fatal(err)
	}
	table.update(serving(12, 9, 10, 11))
	for pid, want := range map[int][]netip.AddrPort{9: {chat}, 10: {chat}, 11: {web1}, 12: {web1, web2}} {
		w := table.byPID[pid]
		if got := sorted(w.config.servers()); !slices.Equal(got, want) || w.config.exact != (pid > 10) || w.unknown != (pid == 9) {
			t.Errorf("%d: %v, %+v, %+v", pid, got, w, w.config)
		}
	}
}

// A connection does not tell for which upstream it is.
func TestNoCutOfAnAddressOfOthers(t *testing.T) {
	w := worker{config: newLoadedConfig(nil, true, configOf(t, "location / { proxy_pass http://10.0.1.1:80/x; }"))}
	if _, err := w.cut(os.Getpid(), web1); err == nil {
		t.Error("no error")
	}
	if _, err := w.cut(os.Getpid(), web2); err != nil {
		t.Error(err)
	}
}

// With lbsync's own locations, two streams of one HTTP/2 client hold up other hosts only until the idle clients have closed.
func TestOldWorkerWithOwnLocationsSettles(t *testing.T) {
	const joined = nginxlocations.Header + "http2 on; keepalive_min_timeout 5s; client_header_timeout 3s;"
	stream := conn{Remote: chat, Outgoing: true, answered: true}
	for name, tt := range map[string]struct {
		config  string
		age     time.Duration
		clients int
		isFree  bool
	}{
		"settled":             {joined, 7 * time.Second, 1, true},
		"too early":           {joined, 4 * time.Second, 1, false},
		"a spare connection":  {joined + "client_header_timeout 10s;", 7 * time.Second, 2, false},
		"no header timeout":   {nginxlocations.Header + "http2 on;", 50 * time.Second, 2, false},
		"a client is reading": {joined, time.Hour, 3, false},
		"buffered uploads":    {joined + "proxy_request_buffering on;", time.Hour, 1, false},
		"a cache":             {joined + "proxy_cache one;", time.Hour, 1, false},
		"imported":            {"http2 on;", time.Hour, 1, false},
	} {
		w := &worker{config: newLoadedConfig([][]byte{[]byte(twoUpstreams)}, true, configOf(t, tt.config))}
		w.oldSince = time.Now().Add(-tt.age)
		w.reach = w.config.servers()
		w.conns = map[procs.Inode]conn{100: stream, 101: stream}
		for i := range tt.clients {
			w.conns[procs.Inode(i)] = conn{answered: true}
		}
		w.narrow()
		if (len(w.reach) == 0) != tt.isFree {
			t.Errorf("%s: it may reach %v", name, sorted(w.reach))
		}
	}
}
