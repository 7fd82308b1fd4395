package setup_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/model/drain"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/setup"
)

// A visit is a request as a host has seen it.
type visit struct {
	Host, Path string
	// Reused is set if the connection had a request before.
	Reused bool
}

// webHosts are four web servers, A to D in the order of their addresses. A request names those that are to fail it or to hang.
type webHosts struct {
	addrs  []string
	mu     sync.Mutex
	visits []visit
	seen   map[*net.TCPAddr]bool
}

func newWebHosts(t *testing.T) *webHosts {
	t.Helper()
	h := &webHosts{seen: map[*net.TCPAddr]bool{}}
	for i, name := range []string{"A", "B", "C", "D"} {
		h.addrs = append(h.addrs, lbtest.Serve(t, fmt.Sprintf("127.0.0.%d:0", 2+i), func(w http.ResponseWriter, r *http.Request) {
			h.mu.Lock()
			conn := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr) // Each connection has its own pointer, while ports are reused.
			h.visits = append(h.visits, visit{name, r.URL.Path, h.seen[conn]})
			h.seen[conn] = true
			h.mu.Unlock()
			switch query := r.URL.Query(); {
			case strings.Contains(query.Get("hang"), name):
				<-r.Context().Done()
			case strings.Contains(query.Get("fail"), name):
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}))
	}
	return h
}

// An outcome is what the client and the hosts have seen.
type outcome struct {
	Statuses []int
	Visits   []visit
}

// phases are the queries of the requests: all hosts work, some fail, they recover, all fail, and they recover.
var phases = []string{"", "fail=A", "", "fail=AB", "fail=ABCD", ""}

// observe sends twelve requests for each phase, one after the other.
func (h *webHosts) observe(t *testing.T, port string, phases []string) (got outcome) {
	t.Helper()
	for i := range 12 * len(phases) {
		if strings.Contains(phases[i/12], "hang") && i%12 > 0 {
			continue // Each takes a second for each host.
		}
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprintf("http://127.0.0.1:%s/%d?%s", port, i, phases[i/12]), http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		req.Close = true
		req.Header.Set("X-Real-IP", fmt.Sprintf("10.%d.%d.1", i%7, i))
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = io.Copy(io.Discard, resp.Body) // Only the status counts.
		_ = resp.Body.Close()
		got.Statuses = append(got.Statuses, resp.StatusCode)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	got.Visits, h.visits, h.seen = h.visits, nil, map[*net.TCPAddr]bool{}
	return got
}

// The sites around an upstream.
const (
	httpSite = `http {
    access_log off;
    error_log stderr crit;
    real_ip_header X-Real-IP;
    set_real_ip_from 127.0.0.1;
    proxy_http_version 1.1;
    proxy_set_header Connection "";
    proxy_next_upstream error timeout http_503;
    upstream web { UPSTREAM }
    server { listen 127.0.0.1:PORT; location / { proxy_pass http://web; proxy_read_timeout TIMEOUT; } }
}
`
	streamSite = `stream {
    upstream web { UPSTREAM }
    server { listen 127.0.0.1:PORT; proxy_pass web; }
}
`
)

// upstreams are those of TestNginxBehavesAsBefore. DEAD refuses connections.
//
// A has little weight in the consistent hash: after 20 failed points of the ring nginx uses round robin, so no host is the right one.
var upstreams = map[string]struct {
	site, upstream string
	phases         []string
}{
	"nginx's defaults":       {httpSite, "server @A; server @B; server @C;", phases},
	"one server":             {httpSite, "server @A;", phases},
	"one server that is up":  {httpSite, "server @A max_fails=0; server @B down max_fails=9;", phases},
	"weights":                {httpSite, "server @A weight=5; server @B weight=2; server @C max_conns=4;", phases},
	"a dead host":            {httpSite, "server @A; server @B; server @DEAD;", phases},
	"hosts that hang":        {httpSite, "server @A; server @B;", []string{"hang=AB", ""}},
	"never out":              {httpSite, "server @A max_fails=0; server @B max_fails=0;", phases},
	"out after five":         {httpSite, "server @A max_fails=5 fail_timeout=1m; server @B fail_timeout=60 max_fails=5;", phases},
	"backups":                {httpSite, "server @A; server @B backup weight=2; server @C backup;", phases},
	"a backup of its own":    {httpSite, "server @A max_fails=2; server @B max_fails=2; server @C backup max_fails=0;", phases},
	"kept connections":       {httpSite, "zone web 64k; least_conn; server @A; server @B; keepalive 4; keepalive_requests 3;", phases},
	"keepalive comes first":  {httpSite, "keepalive 4; least_conn; server @A; server @B;", phases},
	"only keepalive_timeout": {httpSite, "server @A; server @B; keepalive_timeout 30s;", phases},
	"ip_hash":                {httpSite, "ip_hash; server @A; server @B down; server @C weight=2; server @D;", phases},
	"hash":                   {httpSite, "server @A; server @B; server @C; hash '$uri  x';", phases},
	"consistent hash":        {httpSite, "hash $uri consistent; server @C weight=3; server @A; server @B;", phases},
	"a backup before hash":   {httpSite, "server @A; server @B; server @C backup; ip_hash;", phases},
	"a stream":               {streamSite, "server @A weight=2; server @B; server @DEAD; server @C backup;", phases[:2]},
}

// The same requests reach the same hosts on the same connections before init's steps and after them.
func TestNginxBehavesAsBefore(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for name, tt := range upstreams {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, hosts := t.TempDir(), newWebHosts(t)
			file, port := filepath.Join(dir, "nginx.conf"), lbtest.FreePort(t)
			timeout := map[bool]string{true: "1s", false: "60s"}[slices.Contains(tt.phases, "hang=AB")]
			text := strings.NewReplacer("UPSTREAM", tt.upstream, "TIMEOUT", timeout, "PORT", port).Replace(tt.site)
			text = strings.NewReplacer("@DEAD", "127.0.0.9:1", "@A", hosts.addrs[0], "@B", hosts.addrs[1], "@C", hosts.addrs[2], "@D", hosts.addrs[3]).Replace(text)
			write(t, file, nginxHead(dir)+"daemon off;\n"+text)
			lbtest.Start(t, lbtest.Program(t, "nginx"), "-c", file)
			lbtest.Eventually(t, waitLimit, "nginx has written its pid", func() bool {
				_, err := os.Stat(filepath.Join(dir, "pid"))
				return err == nil
			})
			before := hosts.observe(t, port, tt.phases)
			moveToRegistry(t, dir)
			if d := cmp.Diff(before, hosts.observe(t, port, tt.phases)); d != "" || len(before.Visits) == 0 {
				t.Errorf("-before +after\n%s\n%s", d, read(t, filepath.Join(dir, "lbsync.yaml")))
			}
		})
	}
}

var setCommand = regexp.MustCompile(`registry set (\S+) '?([^'\s]+)`)

// moveToRegistry runs init on dir/nginx.conf and follows its steps. lbsync then writes its file from the registry, and reloads nginx.
func moveToRegistry(t *testing.T, dir string) {
	t.Helper()
	n, _ := nodetest.Run(t, node.Config{Name: "one"})
	said, err := run(t, dir, "nginx.conf", func(o *setup.Options) { o.Yes, o.Endpoints = true, []string{n.URL()} })
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range regexp.MustCompile(`registry drain (\S+) --down`).FindAllStringSubmatch(said, -1) {
		nodetest.SetOK(t, n.URL()+"/v2/keys"+drain.Key(key[1]), "value="+drain.Mark{Down: true}.Value())
	}
	for _, set := range setCommand.FindAllStringSubmatch(said, -1) {
		nodetest.SetOK(t, n.URL()+"/v2/keys"+set[1], "value="+set[2])
	}
	do(t, dir, said, "Send requests")
	if strings.Contains(read(t, filepath.Join(dir, "nginx.conf")), "upstream web") {
		t.Fatalf("the upstream stays: %s", said)
	}
	if log := syncOnce(t, dir); !log.Has("msg=reload") {
		t.Fatalf("no reload: %s", log)
	}
}
