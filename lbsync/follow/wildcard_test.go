package follow_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/pool"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/timing"
	"rollcall/registry/client"
)

// A front stands before a real node, and records the requests below /services.
type front struct {
	url    string
	client *client.Client // of the node itself
	others atomic.Int32   // requests that are not below /services
	closed atomic.Int32   // connections
	// before is called with each request, as in "list /services/a" or "watch /services". It returns false if it has answered.
	before atomic.Pointer[func(w http.ResponseWriter, r *http.Request, request string) bool]

	mu       sync.Mutex
	requests map[string]int
}

func newFront(t *testing.T) *front {
	t.Helper()
	n, _ := nodetest.Run(t, node.Config{})
	to, err := url.Parse(n.URL())
	if err != nil {
		t.Fatal(err)
	}
	f, proxy := &front{client: nodetest.NewClient(t, n.URL()), requests: map[string]int{}}, httputil.NewSingleHostReverseProxy(to)
	proxy.FlushInterval, proxy.ErrorHandler = -1, func(http.ResponseWriter, *http.Request, error) {}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request := "list " + strings.TrimPrefix(r.URL.Path, "/v2/keys")
		if r.URL.Query().Has("wait") {
			request = strings.Replace(request, "list", "watch", 1)
		}
		if strings.Contains(request, " /services") {
			f.mu.Lock()
			f.requests[request]++
			f.mu.Unlock()
		} else {
			f.others.Add(1)
		}
		if before := f.before.Load(); before == nil || (*before)(w, r, request) {
			proxy.ServeHTTP(w, r)
		}
	}))
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			f.closed.Add(1)
		}
	}
	server.Start()
	t.Cleanup(server.Close)
	f.url = server.URL
	return f
}

func (f *front) intercept(before func(w http.ResponseWriter, r *http.Request, request string) bool) {
	f.before.Store(&before)
}

// holdWatch keeps the requests of the shared watch from the node until the returned function is called.
func (f *front) holdWatch() (release func()) {
	released := make(chan struct{})
	f.intercept(func(_ http.ResponseWriter, r *http.Request, request string) bool {
		if request == "watch /services" {
			select {
			case <-released:
			case <-r.Context().Done():
			}
		}
		return true
	})
	return func() { close(released) }
}

func (f *front) count(request string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.requests[request]
}

// wantRequests compares the listings, and expects no other watch than the shared one.
func (f *front) wantRequests(t *testing.T, want string) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	var got []string
	for request, n := range f.requests {
		if request != "watch /services" {
			got = append(got, fmt.Sprint(n, " ", request))
		}
	}
	if slices.Sort(got); strings.Join(got, ", ") != want {
		t.Errorf("requests: %v, want %s", got, want)
	}
}

// set registers hosts, as in "a/1". The key is the end of the address.
func (f *front) set(t *testing.T, keys ...string) {
	t.Helper()
	for _, key := range keys {
		name, host, _ := strings.Cut(key, "/")
		nodetest.Set(t, f.client, "/services/"+key, fmt.Sprintf("127.%d.%d.%s", name[0], name[len(name)-1], host))
	}
}

func (f *front) remove(t *testing.T, key string) {
	t.Helper()
	if _, err := f.client.Delete(t.Context(), key, client.DeleteOptions{Recursive: true}); err != nil {
		t.Fatal(err)
	}
}

// ask asks a question about a service and waits for its answer.
func (f *front) ask(t *testing.T, s *follow.Service) (answer follow.Snapshot) {
	t.Helper()
	id := drain.NewID()
	key, value := drain.Question(s.Prefix(), id)
	nodetest.Set(t, f.client, key, value)
	lbtest.Eventually(t, time.Minute, "the answer", func() bool { answer = s.Snapshot(); return slices.Contains(answer.Confirms, id) })
	return answer
}

func wildcardConfig(remote *config.Remote, endpoints []string, names ...string) *config.Config {
	cfg := &config.Config{Endpoints: endpoints, Services: map[string]config.Service{"all": {Prefix: "/services/*", Port: 9, Remote: remote}}}
	cfg.Expand(func(string) []string { return names })
	return cfg
}

// run follows the services until the test ends. No listing is periodic.
func run(t *testing.T, cfg *config.Config) *follow.Follower {
	t.Helper()
	f, err := follow.New(cfg, follow.Options{Timing: timing.Delays{Relist: time.Hour, StartWait: time.Minute, RetryMin: 50 * time.Millisecond}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var group sync.WaitGroup
	group.Go(func() { f.Run(ctx) })
	t.Cleanup(func() { cancel(); group.Wait() })
	for _, s := range f.All() {
		lbtest.Eventually(t, time.Minute, s.Name+" is known", func() bool { return s.Snapshot().Known })
	}
	return f
}

func (f *front) follow(t *testing.T, names ...string) *follow.Follower {
	t.Helper()
	return run(t, wildcardConfig(nil, []string{f.url}, names...))
}

func wantServers(t *testing.T, s *follow.Service, n int) {
	t.Helper()
	lbtest.Eventually(t, time.Minute, fmt.Sprint(s.Name, " has ", n, " servers"), func() bool { return len(s.Snapshot().PoolIn("").Servers) == n })
}

func TestWildcardHasOneWatchAtEachSite(t *testing.T) {
	t.Parallel()
	own, second := newFront(t), newFront(t)
	var names []string
	for i := range 50 {
		names = append(names, fmt.Sprint("s", i))
		own.set(t, names[i]+"/1")
	}
	f := run(t, wildcardConfig(&config.Remote{Endpoints: []string{second.url}}, []string{own.url}, names...))
	own.set(t, "unknown/1", "s7/2")
	wantServers(t, f.Service("s7"), 2)
	second.set(t, "s7/3")
	wantServers(t, f.Service("s7"), 3)
	wantServers(t, f.Service("s8"), 1)
	// Both sites have drain marks, and the own one has settings, too. Each of these prefixes costs a listing and a watch, and another
	// listing if a service needs it before its mirror runs. Dials are not counted: net/http keeps a new connection as a spare if
	// another has become free meanwhile.
	for site, prefixes := range map[*front]int32{own: 2, second: 1} {
		site.wantRequests(t, "1 list /services")
		watches, others, closed := site.count("watch /services"), site.others.Load(), site.closed.Load()
		if watches > 3 || others > 3*prefixes || closed > 0 {
			t.Errorf("%d watch requests, %d requests for other prefixes, %d closed connections", watches, others, closed)
		}
	}
}

// The answer has all that was there before the question, and the changes that the watch brings later do not undo it.
func TestQuestionListsOneDirectory(t *testing.T) {
	t.Parallel()
	r := newFront(t)
	r.set(t, "a/1", "a/2", "b/1")
	release := r.holdWatch()
	f := r.follow(t, "a", "b")
	a := f.Service("a")
	r.set(t, "a/3", "a/4", "b/2")
	r.remove(t, "/services/a/2")
	r.remove(t, "/services/a/3")
	answer := r.ask(t, a)
	if len(answer.Pool.Servers) != 2 || answer.Refs[1].Key != "4" {
		t.Errorf("the answer has %v", answer.Refs)
	}
	release()
	r.set(t, "b/3")
	wantServers(t, f.Service("b"), 3)
	if now := a.Snapshot(); now.LastChange != answer.LastChange || a.Status().Index != answer.Index {
		t.Errorf("earlier changes were applied after the answer: %+v", now)
	}
	if one, all := r.count("list /services/a"), r.count("list /services"); one != 1 || all != 1 {
		t.Errorf("%d listings of the directory, %d of all", one, all)
	}
}

// The indexes of two nodes cannot be compared, so a wildcard moves to the node that has answered a listing.
func TestQuestionIsAnsweredByAnotherNode(t *testing.T) {
	t.Parallel()
	first, second := newFront(t), newFront(t)
	first.set(t, "a/1", "b/1")
	f := run(t, wildcardConfig(nil, []string{first.url, second.url}, "a", "b"))
	first.set(t, "a/2")
	wantServers(t, f.Service("a"), 2)
	lbtest.Eventually(t, time.Minute, "the watch continues", func() bool { return first.count("watch /services") == 2 })
	second.set(t, "a/1", "a/2", "b/1", "b/2")
	first.intercept(func(w http.ResponseWriter, _ *http.Request, request string) bool {
		if request == "list /services/a" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return request != "list /services/a"
	})
	first.ask(t, f.Service("a"))
	wantServers(t, f.Service("b"), 2)
}

func TestWildcardReadsTheHistoryAfterALostPlace(t *testing.T) {
	t.Parallel()
	r := newFront(t)
	r.set(t, "a/1", "a/2", "b/1", "b/2", "c/1")
	lose := make(chan struct{})
	r.intercept(func(w http.ResponseWriter, req *http.Request, request string) bool {
		if request != "watch /services" || r.count(request) > 1 {
			return true
		}
		select {
		case <-lose:
		case <-req.Context().Done():
		}
		http.Error(w, `{"errorCode":401}`, http.StatusBadRequest)
		return false
	})
	f := r.follow(t, "a", "b", "c")
	r.remove(t, "/services/a/2")
	r.remove(t, "/services/b/2")
	close(lose)
	for _, s := range f.All()[:2] {
		lbtest.Eventually(t, time.Minute, "a host has left on purpose", func() bool { return len(s.Snapshot().Removed) == 1 })
	}
	if n := r.count("watch /services/c"); n > 0 {
		t.Errorf("a service without a missing key has read the history %d times", n)
	}
}

func TestWildcardSeesDirectoriesGo(t *testing.T) {
	t.Parallel()
	r := newFront(t)
	r.set(t, "a/1", "a/2", "a/3", "b/1", "b/2", "b/3")
	f := r.follow(t, "a", "b")
	a, b := f.Service("a"), f.Service("b")
	r.remove(t, "/services/a")
	lbtest.Eventually(t, time.Minute, "a has no entries", func() bool { return !a.HasLiveHost() })
	nodetest.Set(t, r.client, "/services/a", "an entry")
	lbtest.Eventually(t, time.Minute, "a fails", func() bool { return !a.Status().Reachable })
	r.remove(t, "/services/a")
	lbtest.Eventually(t, time.Minute, "a recovers", func() bool { return a.Status().Reachable })
	r.remove(t, "/services")
	lbtest.Eventually(t, time.Minute, "b has lost its hosts", func() bool { return b.Stats().Hosts[guard.VerdictIn] == 0 })
	if removed := b.Snapshot().Removed; len(removed) > 0 {
		t.Errorf("left on purpose: %v", removed)
	}
}

func TestWildcardFailsAndRecoversAsOne(t *testing.T) {
	t.Parallel()
	r := newFront(t)
	r.set(t, "a/1", "b/1", "c/1")
	r.intercept(func(w http.ResponseWriter, _ *http.Request, request string) bool {
		fails := request == "watch /services" && r.count(request) == 1
		if fails {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return !fails
	})
	f := r.follow(t, "a", "b", "c")
	lbtest.Eventually(t, time.Minute, "the registry is back", func() bool { return len(f.Back) == 1 && f.RegistryStats().Reachable })
	if n := f.RegistryStats().Failures; n != 1 {
		t.Errorf("one request has failed, and %d are counted", n)
	}
}

func TestTokenForSomeDirectories(t *testing.T) {
	t.Parallel()
	r := newFront(t)
	r.set(t, "a/1", "b/1")
	r.intercept(func(w http.ResponseWriter, _ *http.Request, request string) bool {
		forbidden := strings.HasSuffix(request, " /services")
		if forbidden {
			http.Error(w, `{"errorCode":110}`, http.StatusUnauthorized)
		}
		return !forbidden
	})
	f := r.follow(t, "a", "b")
	r.set(t, "a/2")
	wantServers(t, f.Service("a"), 2)
	r.ask(t, f.Service("b"))
	r.before.Store(nil)
	lbtest.Eventually(t, time.Minute, "the watch is shared again", func() bool { return r.count("watch /services") > 0 })
	r.set(t, "a/3")
	wantServers(t, f.Service("a"), 3)
}

func TestSetServices(t *testing.T) {
	t.Parallel()
	r := newFront(t)
	r.set(t, "a/1", "b/1", "c/1")
	f := r.follow(t, "a", "c")
	a := f.Service("a")
	if err := f.SetServices(t.Context(), wildcardConfig(nil, []string{r.url}, "a", "b")); err != nil {
		t.Fatal(err)
	}
	if b := f.Service("b").Snapshot(); f.Service("a") != a || f.Service("c") != nil || !b.Known || len(b.Pool.Servers) != 1 {
		t.Errorf("services %v, the new one has %+v", f.All(), b)
	}
	r.set(t, "b/2")
	wantServers(t, f.Service("b"), 2)
	r.wantRequests(t, "1 list /services, 1 list /services/b")
}

// After a restart with an empty registry, the first host that returns does not take the place of all others.
func TestAddedServiceHasItsSavedPool(t *testing.T) {
	t.Parallel()
	r := newFront(t)
	r.set(t, "a/1", "b/1")
	f := r.follow(t, "a")
	var saved configfile.SavedPool
	for _, key := range []string{"2", "3"} {
		server, _ := pool.ParseValue(lbtest.NewBackend(t, key, "127.0.0.2").Addr, 0)
		saved.Hosts = append(saved.Hosts, pool.Member{Key: key, Server: server})
	}
	if err := f.SetServices(t.Context(), wildcardConfig(nil, []string{r.url}, "a", "b"), map[string]configfile.SavedPool{"b": saved}); err != nil {
		t.Fatal(err)
	}
	wantServers(t, f.Service("b"), 3)
}
