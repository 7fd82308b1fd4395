package setup_test

import (
	"encoding/csv"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/lbsyncd"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/setup"
)

const (
	global = "global\n maxconn 200\n stats socket @dir/admin.sock level admin\n " + lbtest.NoSystemCAs + "\n"
	basics = " mode http\n timeout connect 1s\n timeout check 10s\n timeout client 10s\n timeout server 10s\n default-server inter 300ms\n"
	usual  = "defaults\n" + basics
	front  = "frontend www\n bind @bind\n default_backend web\n"
	listen = "listen web\n bind @bind\n"
	two    = " server a @a check\n server b @b check\n"
	deny   = " http-request deny if { path /admin }\n"
)

// configurations are those of TestSameAnswers. The host b fails /health. A reason says that the backend web has to stay.
var configurations = map[string]struct{ text, reason string }{
	"a rule of named defaults": {text: "defaults guarded\n" + basics + deny + "backend web from guarded\n" + two + usual + front},
	"defaults without a name": {text: usual + " option forwardfor\n option httpchk GET /health\n" + front + "backend web\n" + two +
		"defaults\n" + basics + " option originalto\n http-error status 503 content-type text/plain string other\n"},
	"defaults of defaults": {text: "defaults base\n" + basics + " option forwardfor\ndefaults more from base\n default-server fall 1 rise 4\n" + front + "backend web\n" + two + usual},
	"a listen section": {text: usual + " http-error status 503 content-type text/plain string general\n option forwardfor\n" + listen + deny +
		" option forwardfor header X-Rule\n http-request add-header X-Rule once\n http-error status 503 content-type text/plain string sorry\n option httpchk GET /health\n" + two},
	"a listen section counts its servers": {text: usual + listen + " acl none nbsrv lt 1\n http-request deny deny_status 410 if none\n http-request deny if { nbsrv() eq 1 }\n" + two},
	"a listen section as a backend":       {text: usual + front + "listen web\n" + deny + two},
	"a listen section for two ports":      {text: usual + front + "listen web\n bind @dir/web.sock\n" + deny + two, reason: "their requests would skip"},
	"a listen section with a table": {text: usual + listen + " acl all path_beg /\n stick-table type string size 1k store gpc0\n http-request track-sc0 path\n stick on hdr(x-client) if all\n" +
		" http-request deny if { path /admin } { sc0_tracked }\n" + two},
	"tracked servers": {text: usual + front + "backend web\n server a @a track checks/a\n server b @b track checks/b\nbackend checks\n option httpchk GET /health\n" + two, reason: "checked at another server"},
	"a condition":     {text: usual + front + "backend web\n.if defined(NO_SUCH_NAME)\n server a @a check\n.else\n server b @b check\n.endif\n", reason: `depends on ".if"`},
	"a condition elsewhere": {text: usual + "backend web\n" + two + ".if defined(NO_SUCH_NAME)\nbackend other\n server c @c\n.endif\n" +
		"frontend www\n bind @bind\n.if !defined(NO_SUCH_NAME)\n default_backend web\n.endif\n"},
	"a canary":               {text: usual + front + "backend web\n balance\n default-server weight 100\n server a @a check\n server canary @b check weight 5\n"},
	"no checks":              {text: usual + " option httpchk GET /health\n" + front + "backend web\n retries 0\n server a @a\n server b @b\n"},
	"backups in their order": {text: usual + front + "backend web\n default-server backup check\n server a @a no-backup rise 3\n server c @c rise 3\n server b @b rise 3\n"},
	"servers that keep their lines": {text: usual + front + "backend web\n retries 0\n server a @a check\n server again @a check weight 2\n server b @b check\n" +
		" server idle @c check weight 0\n server sorry @d backup\n"},
	"cookies":           {text: usual + " cookie SRV insert indirect\n" + front + "backend web\n server a @a check cookie a\n server b @b check cookie b\n"},
	"a cookie's text":   {text: usual + front + " http-request deny if { hdr_sub(cookie) SRV=b }\nbackend web\n cookie SRV insert\n server a @a check cookie a\n server b @b check cookie b\n", reason: "values of its cookie"},
	"a computed name":   {text: usual + "frontend www\n bind @bind\n use_backend W%[path,regsub(^/$,e)].b\nbackend We.b\n" + two},
	"a name by chance":  {text: usual + "frontend www\n bind @bind\n use_backend web_%[rand(2)]\nbackend web_0\n server a @a check\nbackend web_1\n server a @a check\n"},
	"a password":        {text: usual + front + "backend web\n http-request auth if { path /admin }\n" + two},
	"a server's name":   {text: usual + front + "backend web\n http-response set-header X-Rule %s\n" + two, reason: "its name or those of its servers"},
	"options that vary": {text: usual + front + "backend web\n server a @a check fall 1\n server b @b check\n", reason: `only some of its servers have "fall 1"`},
}

// The same requests get the same answers from the operator's configuration and from the proposal: with the servers in lbsync's file, with
// servers that lbsync has added by command, and while one host and all hosts are down.
func TestSameAnswers(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for name, tt := range configurations {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			compareAnswers(t, tt.text, tt.reason)
		})
	}
}

func compareAnswers(t *testing.T, text, reason string) {
	t.Helper()
	hosts := startHosts(t)
	old, next := newSite(t, text, hosts), newSite(t, text, hosts)
	n, _ := nodetest.Run(t, node.Config{Name: "one"})
	said, err := run(t, next.dir, "haproxy.cfg", func(o *setup.Options) { o.Yes, o.Endpoints = true, []string{n.URL()} })
	if reason != "" {
		if err == nil || !regexp.MustCompile(`web is not migrated: [^;]*`+regexp.QuoteMeta(reason)).MatchString(err.Error()) {
			t.Errorf("web does not stay because of %q: %v\n%s", reason, err, said)
		}
		return
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Log(said)
	do(t, next.dir, said, "Send requests")
	pools := filepath.Join(next.dir, "pools.cfg")
	old.start(t)
	first := next.start(t, "-f", pools, "-dW") // Any warning is an error.
	same(t, "with the servers of the file", old, next, hosts)

	first.Kill(t)
	full := read(t, pools)
	write(t, pools, regexp.MustCompile(`(?m)^ +server s_.*\n`).ReplaceAllString(full, ""))
	next.start(t, "-f", pools)
	write(t, pools, full)
	for _, set := range regexp.MustCompile(`registry set (\S+) '?([^' ]+)`).FindAllStringSubmatch(said, -1) {
		nodetest.SetOK(t, n.URL()+"/v2/keys"+set[1], "value="+url.QueryEscape(set[2]))
	}
	stop := runSyncer(t, next.dir)
	same(t, "with the servers of the registry", old, next, hosts)
	hosts["a"].Close()
	delete(hosts, "a")
	same(t, "without a", old, next, hosts)
	for _, host := range hosts {
		host.Close()
	}
	same(t, "without hosts", old, next, nil)

	stop()
	do(t, next.dir, said, "To roll back:")
	if out, err := exec.CommandContext(t.Context(), "haproxy", "-c", "-f", next.dir+"/haproxy.cfg", "-f", pools).CombinedOutput(); err != nil {
		t.Errorf("HAProxy cannot reload after the way back: %s", out)
	}
}

// runSyncer runs lbsync with the lbsync.yaml of init until the test ends.
func runSyncer(t *testing.T, dir string) (stop func()) {
	t.Helper()
	_, logger := lbtest.NewLog(t)
	s, err := lbsyncd.NewSyncer(t.Context(), load(t, dir), lbsync.Options{Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	return lbtest.Run(t, s)
}

// startHosts starts web servers that answer with their names and with the headers that HAProxy has added.
func startHosts(t *testing.T) map[string]*httptest.Server {
	t.Helper()
	hosts := map[string]*httptest.Server{}
	for i, name := range []string{"a", "b", "c", "d"} {
		l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", fmt.Sprintf("127.0.0.%d:%s", 11+i, lbtest.FreePort(t)))
		if err != nil {
			t.Fatal(err)
		}
		hosts[name] = &httptest.Server{Listener: l, Config: &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if name == "b" && r.URL.Path == "/health" {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			_, _ = fmt.Fprint(w, name, r.Header["X-Forwarded-For"], r.Header["X-Original-To"], r.Header["X-Rule"])
		})}}
		hosts[name].Start()
		t.Cleanup(hosts[name].Close)
	}
	return hosts
}

// A site is one HAProxy with its files.
type site struct {
	dir, port string
	rounds    int // so many requests reach each server twice
}

func newSite(t *testing.T, text string, hosts map[string]*httptest.Server) site {
	t.Helper()
	s := site{lbtest.ShortDir(t), lbtest.FreePort(t), 8}
	if strings.Contains(text, "canary") {
		s.rounds = 42
	}
	places := []string{"@dir", s.dir, "@bind", "127.0.0.1:" + s.port}
	for name, host := range hosts {
		places = append(places, "@"+name, host.Listener.Addr().String())
	}
	write(t, filepath.Join(s.dir, "haproxy.cfg"), strings.NewReplacer(places...).Replace(global+text))
	write(t, filepath.Join(s.dir, "default"), "CONFIG="+s.dir+"/haproxy.cfg\nEXTRAOPTS=\"-S "+s.dir+"/master.sock\"\n")
	return s
}

func (s site) start(t *testing.T, more ...string) lbtest.Daemon {
	t.Helper()
	d := lbtest.Start(t, append([]string{lbtest.Program(t, "haproxy"), "-W", "-S", s.dir + "/master.sock", "-f", s.dir + "/haproxy.cfg"}, more...)...)
	lbtest.Eventually(t, waitLimit, "HAProxy answers", func() bool { return len(s.stat(t)) > 0 })
	return d
}

// stat returns the rows of HAProxy's statistics, or none if it does not answer.
func (s site) stat(t *testing.T) (rows []map[string]string) {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "unix", s.dir+"/admin.sock")
	if err != nil {
		return nil
	}
	defer func() { _ = conn.Close() }()
	_, _ = io.WriteString(conn, "show stat\n")
	table, _ := csv.NewReader(conn).ReadAll()
	for _, values := range table[min(1, len(table)):] {
		row := map[string]string{}
		for i, value := range values {
			row[table[0][i]] = value
		}
		rows = append(rows, row)
	}
	return rows
}

// servers describes each server with its health check. settled is false while a check has not come to its result.
func (s site) servers(t *testing.T, hosts map[string]*httptest.Server) (servers []string, settled bool) {
	t.Helper()
	settled = true
	for _, row := range s.stat(t) {
		if row["type"] != "2" {
			continue
		}
		servers = append(servers, fmt.Sprintf("%s %s, rise %s, fall %s", row["addr"], row["status"], row["check_rise"], row["check_fall"]))
		runs := slices.ContainsFunc(slices.Collect(maps.Values(hosts)), func(h *httptest.Server) bool { return h.Listener.Addr().String() == row["addr"] })
		passed := strings.HasSuffix(row["check_status"], "OK")
		isUp := row["status"] == "UP" || row["status"] == "DRAIN"
		settled = settled && (row["status"] == "no check" || isUp && passed && runs || row["status"] == "DOWN" && !passed && !strings.HasSuffix(row["check_status"], "INI"))
	}
	slices.Sort(servers)
	return servers, settled
}

// answers counts the answers to new clients, and to clients that come back with their cookies.
func (s site) answers(t *testing.T) map[string]int {
	t.Helper()
	counts := map[string]int{}
	transport := &http.Transport{} // HAProxy chooses a server for each request of a connection.
	defer transport.CloseIdleConnections()
	get := func(path, client, cookie string) (answer, setCookie string) {
		r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1:"+s.port+path, nil)
		r.Header = http.Header{"X-Client": {client}, "Cookie": {cookie}}
		response, err := transport.RoundTrip(r)
		if err != nil {
			return "no answer", ""
		}
		defer func() { _ = response.Body.Close() }()
		body, _ := io.ReadAll(response.Body)
		setCookie, _, _ = strings.Cut(response.Header.Get("Set-Cookie"), ";")
		return fmt.Sprintf("%s: %d %.40q%s", path, response.StatusCode, body, response.Header.Get("WWW-Authenticate")), setCookie
	}
	for path, n := range map[string]int{"/": max(s.rounds, 24), "/admin": s.rounds} {
		for range n {
			answer, _ := get(path, time.Now().String(), "")
			counts[answer]++
		}
	}
	client := time.Now().String()
	first, cookie := get("/", client, "")
	for range s.rounds {
		if again, _ := get("/", client, cookie); again != first {
			return counts
		}
	}
	counts["a client stays with its server"]++
	return counts
}

// same compares two sites, as soon as the health checks of both have seen the hosts.
func same(t *testing.T, when string, old, next site, hosts map[string]*httptest.Server) {
	t.Helper()
	var before, after []string
	lbtest.Eventually(t, waitLimit, "all servers are checked "+when, func() bool {
		var oldSettled, nextSettled bool
		before, oldSettled = old.servers(t, hosts)
		after, nextSettled = next.servers(t, hosts)
		return oldSettled && nextSettled && len(after) >= len(before)
	})
	if !slices.Equal(before, after) {
		t.Errorf("%s, the servers were %q, and are %q", when, before, after)
	}
	want, got := old.answers(t), next.answers(t)
	if !maps.EqualFunc(want, got, func(a, b int) bool { return max(a-b, b-a) <= 2 }) { // Round robin begins anywhere.
		t.Errorf("%s, the answers were %v, and are %v", when, want, got)
	}
}

// A host that registers with a bare address gets the share of a usual server, and the commands for agents keep what is special.
func TestWeightsOfEntries(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for servers, want := range map[string][]string{
		"weight 1|weight 1|weight 1":    {"127.0.0.11:80", "127.0.0.12:80", "127.0.0.13:80"},
		"||weight 2":                    {"127.0.0.11:80", "127.0.0.12:80", `"weight":200}`},
		"weight 10|weight 1 backup":     {"127.0.0.11:80", `"weight":10,"backup":true}`},
		"weight 3|weight 7":             {`"weight":42}`, `"weight":98}`},
		"weight 1|weight 1|weight 200":  {`"weight":1}`, `"weight":1}`, `"weight":200}`},
		"maxconn 9|maxconn 5 disabled ": {"127.0.0.11:80", `"weight":100,"maxconn":5}`},
	} {
		dir, text := t.TempDir(), []byte(head+" default_backend web\nbackend web\n")
		for i, options := range strings.Split(servers, "|") {
			text = fmt.Appendf(text, " server s%d 127.0.0.%d:80 %s\n", i, 11+i, options)
		}
		write(t, filepath.Join(dir, "haproxy.cfg"), string(text))
		said, err := run(t, dir, "haproxy.cfg", func(o *setup.Options) { o.Yes = true })
		agents := regexp.MustCompile(`registry register --key (\S+) --value (\S+)`).FindAllStringSubmatch(said, -1)
		if err != nil || len(agents) != len(want) {
			t.Fatal(servers, err, said)
		}
		if strings.Contains(said, "registry drain /web/s1 --down") != strings.Contains(servers, "disabled") {
			t.Errorf("%s: exactly the disabled server must be drained:\n%s", servers, said)
		}
		for i, agent := range agents {
			if !strings.Contains(agent[2], want[i]) || !strings.Contains(said, "registry set "+agent[1]+" "+agent[2]+" ") {
				t.Errorf("%s: %q has no %s, or differs from the entry of step 1", servers, agent[0], want[i])
			}
		}
	}
}
