package setup_test

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/lbsyncd"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

const allHosts = "abcd"

// recordingHosts are the web servers a to d. They note the requests of clients, and redirect to the parameter "to".
type recordingHosts struct {
	addrs map[string]string

	mu       sync.Mutex
	sick     string // the names of those that fail /health
	requests []string
}

func newRecordingHosts(t *testing.T) *recordingHosts {
	t.Helper()
	h := &recordingHosts{addrs: map[string]string{}}
	for i, name := range strings.Split(allHosts, "") {
		h.addrs[name] = lbtest.Serve(t, fmt.Sprintf("127.0.0.%d:0", 11+i), func(w http.ResponseWriter, r *http.Request) { h.serve(name, w, r) })
	}
	return h
}

func (h *recordingHosts) serve(name string, w http.ResponseWriter, r *http.Request) {
	request, _ := httputil.DumpRequest(r, true) // An incomplete one differs from the other.
	h.mu.Lock()
	defer h.mu.Unlock()
	if r.UserAgent() == visitor {
		h.requests = append(h.requests, string(request))
	}
	w.Header().Set("X-Host", name)
	if to := r.URL.Query().Get("to"); to != "" {
		w.Header().Set("Location", strings.Replace(to, "HOST", r.Host, 1))
		w.WriteHeader(http.StatusFound)
	} else if r.URL.Path == "/health" && strings.Contains(h.sick, name) {
		w.WriteHeader(http.StatusInternalServerError)
	}
}

// take returns the requests since the previous call.
func (h *recordingHosts) take() (requests []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	requests, h.requests = h.requests, nil
	return requests
}

// areAt reports whether one of some hosts has an address.
func (h *recordingHosts) areAt(names string, addr fmt.Stringer) bool {
	return slices.ContainsFunc(strings.Split(names, ""), func(name string) bool { return h.addrs[name] == addr.String() })
}

// A twin is a running load balancer with its lbsync.
type twin struct {
	*routedSite
	lbsync *lbsyncd.Supervisor
}

// A pair is a twin without routes and one with them. They have the same registry and the same hosts.
type pair struct {
	off, on twin
	hosts   *recordingHosts
	// entries are the values that init has the operator register, by key.
	entries map[string]string
	// listeners are the names of the load balancers' listeners, by IP.
	listeners map[string]string
}

func startPair(t *testing.T, v variant) *pair {
	t.Helper()
	off := newRoutedSite(t, v.kind, lbtest.ShortDir(t))
	on := *off
	on.LbsyncDir, on.Port = &nodetest.LbsyncDir{Path: lbtest.ShortDir(t)}, lbtest.FreePort(t)
	routetest.AddHost(t, off.registry, "api", "a")
	for name, target := range otherRoutes {
		routetest.Set(t, off.registry, name, target)
	}
	p := &pair{hosts: newRecordingHosts(t), entries: map[string]string{}, listeners: map[string]string{"127.0.0.1": "first listener"}}
	maps.Copy(p.listeners, v.more)
	p.off, p.on = p.startTwin(t, v, off, false), p.startTwin(t, v, &on, true)
	on.awaitConfirmation(t, "shop.test/api")
	on.Await(t, "shop.test/api", "api")
	if v.text == "" { // Its wildcard finds that service too. During the reload for it, the old worker's answers have "Connection: close".
		lbtest.Eventually(t, waitLimit, "the load balancer without routes has all services", func() bool {
			return slices.ContainsFunc(p.off.lbsync.Status().Targets[0].Servers, func(s lbsync.ServedStatus) bool { return s.Service == "api" })
		})
	}
	p.reportDown(t, "")
	if got := off.Get(t.Context(), "shop.test/api"); got == "api" {
		t.Fatal("both load balancers have routes")
	}
	return p
}

// awaitConfirmation waits as "route set --wait" does. nginx serves a route before its last reload for it has ended.
func (s *routedSite) awaitConfirmation(t *testing.T, name route.Name) {
	t.Helper()
	nodetest.Set(t, s.registry, name.QuestionKey("id"), "")
	defer nodetest.Remove(t, s.registry, name.QuestionKey("id"))
	lbtest.Eventually(t, waitLimit, "the route is confirmed", func() bool {
		resp, err := s.registry.Get(t.Context(), reports.Routes.Dir(dirs.Reports), client.GetOptions{})
		return err == nil && slices.ContainsFunc(resp.Node.Nodes, func(n *client.Node) bool {
			report, _ := route.ParseReport(n.Value) // An invalid one has no answer.
			return report.Answers["id"].Name == name && report.Answers["id"].Reason == ""
		})
	})
}

func (p *pair) startTwin(t *testing.T, v variant, s *routedSite, routes bool) twin {
	t.Helper()
	places := []string{"@dir", s.Path, "@bind", "127.0.0.1:" + s.Port, "PORT", s.Port}
	for name, addr := range p.hosts.addrs {
		places = append(places, "@"+name, addr)
	}
	said, command := v.install(t, s, strings.NewReplacer(places...), routes)
	for _, set := range setCommand.FindAllStringSubmatch(said, -1) {
		p.entries[set[1]] = set[2]
		nodetest.Set(t, s.registry, set[1], set[2])
	}
	if len(p.entries) == 0 {
		t.Fatalf("no hosts to register: %s", said)
	}
	lbtest.Start(t, command...)
	lbtest.Eventually(t, waitLimit, "the load balancer answers", func() bool { return s.send(t, "127.0.0.1", usualRequests[0]) != nil })
	s.replace(t, "lbsync.yaml", "127.0.0.1:4002", "127.0.0.1:0")
	s.replace(t, "lbsync.yaml", "\n    check:", "\n    reloads: {min_gap: 100ms, per_minute: 600, jitter: 0s}\n    check:")
	supervisor, _, _ := nodetest.RunLbsync(t, s.LbsyncDir)
	return twin{s, supervisor}
}

// reportDown does what the agents of some hosts do when their checks fail, and those of the others when they pass. It returns when both load
// balancers run what lbsync makes of that.
func (p *pair) reportDown(t *testing.T, names string) {
	t.Helper()
	passing := map[string][]netip.AddrPort{} // by prefix
	for _, key := range slices.Sorted(maps.Keys(p.entries)) {
		server, err := pool.ParseValue(p.entries[key], 0)
		if err != nil {
			t.Fatal(err)
		}
		if p.hosts.areAt(names, server.Addr) {
			server.State = pool.Down
		} else if server.State == pool.Up && p.hosts.areAt(allHosts, server.Addr) {
			passing[path.Dir(key)] = append(passing[path.Dir(key)], server.Addr)
		}
		nodetest.Set(t, p.off.registry, key, server.Value())
	}
	p.await(t, "the load balancer follows the entries", func(service follow.ServiceStatus, servers []lbsync.ServedStatus) bool {
		up := passing[service.Prefix]
		return !slices.ContainsFunc(servers, func(s lbsync.ServedStatus) bool {
			if up == nil { // It fails open to all of them, or to none.
				return s.State != servers[0].State
			}
			return service.Preserving != "" || slices.Contains(up, s.Addr) != (s.State == pool.Up && s.Health != "down")
		})
	})
}

// failChecks has some hosts fail /health. It returns when each lbsync has seen that, and has taken them out or fails open to all.
func (p *pair) failChecks(t *testing.T, names string) {
	t.Helper()
	p.hosts.mu.Lock()
	p.hosts.sick = names
	p.hosts.mu.Unlock()
	p.await(t, "lbsync sees the checks fail", func(service follow.ServiceStatus, servers []lbsync.ServedStatus) bool {
		if service.Preserving != "" {
			return strings.HasPrefix(service.Preserving, fmt.Sprintf("%d of %[1]d ", len(servers)))
		}
		return !slices.ContainsFunc(servers, func(s lbsync.ServedStatus) bool { return p.hosts.areAt(names, s.Addr) && s.Health != "down" })
	})
}

// await waits until both load balancers are in sync, and each service with some of the hosts has come to rest.
func (p *pair) await(t *testing.T, what string, rests func(follow.ServiceStatus, []lbsync.ServedStatus) bool) {
	t.Helper()
	for _, one := range []twin{p.off, p.on} {
		lbtest.Eventually(t, waitLimit, what, func() bool {
			status := one.lbsync.Status()
			target := status.Targets[0]
			for _, service := range status.Services {
				isOther := func(s lbsync.ServedStatus) bool { return s.Service != service.Name || !p.hosts.areAt(allHosts, s.Addr) }
				if servers := slices.DeleteFunc(slices.Clone(target.Servers), isOther); len(servers) > 0 && !rests(service, servers) {
					return false
				}
			}
			hasOldWorker := slices.ContainsFunc(target.Servers, func(s lbsync.ServedStatus) bool { return s.UnwantedTraffic == reports.FromOldWorker })
			return target.InSync && len(target.Servers) > 0 && !hasOldWorker
		})
	}
}

// compare sends each request to both load balancers, at each listener. failsOpen says for some paths whether hosts must get their requests.
func (p *pair) compare(t *testing.T, when string, failsOpen map[string]bool, requests []string) {
	t.Helper()
	for ip, listener := range p.listeners {
		for _, request := range requests {
			off, on := p.exchange(t, p.off, ip, request), p.exchange(t, p.on, ip, request)
			if d := cmp.Diff(off, on); d != "" {
				t.Errorf("%s, %s: %.80s: -without routes +with them\n%s", when, listener, request, d)
			}
			if want, has := failsOpen[strings.Fields(request)[1]]; has && want != (off.AtHosts != nil) {
				t.Errorf("%s, %s: %s: without routes, hosts got %q", when, listener, request, off.AtHosts)
			}
		}
		if off, on := p.off.hostsInUse(t, ip), p.on.hostsInUse(t, ip); !slices.Equal(off, on) {
			t.Errorf("%s, %s: without routes the hosts %q get requests, with them %q", when, listener, off, on)
		}
	}
}

// An exchange is a request as hosts have got it, and the answer to the client.
type exchange struct {
	AtHosts []string
	Answer  string
}

// varying matches the headers of an answer that depend on the time, or on which host has the turn.
var varying = regexp.MustCompile(`(?m)^((?:Date|X-Host): |Set-Cookie: \w+=)[^;\r]*`)

func (p *pair) exchange(t *testing.T, w twin, ip, request string) exchange {
	t.Helper()
	p.hosts.take()
	var answer []byte
	if response := w.send(t, ip, request); response != nil {
		answer, _ = httputil.DumpResponse(response, true) // The body is in memory.
	}
	return exchange{p.hosts.take(), strings.ReplaceAll(varying.ReplaceAllString(string(answer), "$1"), ":"+w.Port, ":PORT")}
}

// hostsInUse returns the names of those that answer a series of clients, which is long enough for the smallest weight.
func (w twin) hostsInUse(t *testing.T, ip string) []string {
	t.Helper()
	names := map[string]bool{}
	for i := range 12 {
		if response := w.send(t, ip, fmt.Sprintf("GET /%d HTTP/1.1|Host: shop.test", i)); response != nil {
			names[response.Header.Get("X-Host")] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// visitor is the User-Agent that tells the test's requests from health checks.
const visitor = "visitor"

// send sends a request byte for byte, with line ends for its bars. It returns nil if there is no answer.
func (s *routedSite) send(t *testing.T, ip, request string) *http.Response {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", ip+":"+s.Port)
	if err != nil {
		return nil
	}
	defer conn.Close()
	head, body, _ := strings.Cut(request, "||")
	_ = conn.SetDeadline(time.Now().Add(20 * time.Second))
	_, _ = io.WriteString(conn, strings.ReplaceAll(head+"|User-Agent: "+visitor+"||"+body, "|", "\r\n")) // Then there is no answer.
	response, err := http.ReadResponse(bufio.NewReader(conn), &http.Request{Method: strings.Fields(request)[0]})
	if err != nil {
		return nil
	}
	text, _ := io.ReadAll(response.Body) // An incomplete one differs from the other.
	response.Body = io.NopCloser(strings.NewReader(string(text)))
	return response
}
