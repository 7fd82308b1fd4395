package follow_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/route"
	"rollcall/internal/server/direct"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

// A link is the way from lbsync to a node.
type link struct {
	node      http.RoundTripper
	client    *client.Client // at the node itself
	batches   bool           // Without them, the node answers as etcd and released nodes do.
	forbidden string         // a directory that the token may not read as a whole

	roundTrip  atomic.Int64
	isCut      atomic.Bool
	isOutdated atomic.Bool
	requests   atomic.Int64

	mu   sync.Mutex
	open []context.CancelFunc
}

// historySize is the number of changes that a node remembers.
const historySize = 2000

// newLink starts a node in memory.
func newLink(t *testing.T, tag uint64, batches bool) *link {
	t.Helper()
	store := registry.New(registry.Options{Tag: tag, History: historySize})
	var running sync.WaitGroup
	running.Go(func() { store.Run(t.Context()) })
	t.Cleanup(running.Wait)
	store.Synced()
	g := &gate{node: &direct.Transport{Handler: httpapi.New(store, httpapi.Options{})}}
	g.open()
	l := &link{batches: batches, node: g}
	var err error
	l.client, err = client.New([]string{nodetest.MemoryURL}, client.Options{Transport: g.node})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func (l *link) cut() {
	l.isCut.Store(true)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, cancel := range l.open {
		cancel()
	}
}

func (l *link) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancel(r.Context())
	l.mu.Lock()
	l.open = append(l.open, cancel)
	l.mu.Unlock()
	sleep.For(ctx, time.Duration(l.roundTrip.Load()))
	if l.isCut.Load() {
		return nil, errors.New("the link is cut")
	}
	if l.forbidden != "" && r.URL.Path == "/v2/keys"+l.forbidden {
		refusal := httptest.NewRecorder()
		http.Error(refusal, `{"errorCode":110}`, http.StatusUnauthorized)
		return refusal.Result(), nil
	}
	r = r.Clone(ctx)
	query := r.URL.Query()
	if query.Has("recursive") {
		l.requests.Add(1)
	}
	if !l.batches {
		query.Del("batch")
		query.Del("versions")
		r.URL.RawQuery = query.Encode()
		r.URL.Path = strings.Replace(r.URL.Path, "/v1/fates", "/v1/unknown", 1)
	}
	resp, err := l.node.RoundTrip(r)
	if err == nil && l.isOutdated.Load() {
		resp.Header.Set("X-Rollcall-Outdated", "1")
	}
	return resp, err
}

// links are found by the host of an endpoint.
type links map[string]*link

func (all links) RoundTrip(r *http.Request) (*http.Response, error) {
	return all[r.URL.Host].RoundTrip(r)
}

// A prefixKind is a kind of prefix whose entries have numbers.
type prefixKind struct {
	name      string
	key       string // with %d for the number
	value     func(n int) string
	forbidden string
	// inEffect reports whether a load balancer would use an entry. wasInEffect is the previous answer.
	inEffect func(f *follow.Follower, n int, wasInEffect bool) bool
	// holds is true if an entry stays in effect when it is gone without a cause.
	holds bool
	// hasLedger is true if lbsync asks a node with versions what has become of a missing entry.
	hasLedger bool
}

var prefixKinds = []prefixKind{
	{name: "service", key: "/web/h%d", value: addressOf, inEffect: isInPoolOf("web"), holds: true},
	{name: "wildcard", key: "/services/api/h%d", value: addressOf, inEffect: isInPoolOf("api"), holds: true},
	{name: "narrow token", key: "/services/api/h%d", value: addressOf, inEffect: isInPoolOf("api"), holds: true, forbidden: "/services"},
	{name: "drains", key: "/_drain/web/h%d", value: always("x"), inEffect: isDrained, hasLedger: true},
	{name: "routes", key: "/_routes/h%d.test", value: always("web"), inEffect: isRouted, holds: true, hasLedger: true},
	{name: "settings", key: "/_service-settings/h%d/sticky", value: always("cookie"), inEffect: isSticky, holds: true, hasLedger: true},
}

func always(value string) func(int) string { return func(int) string { return value } }

func addressOf(n int) string { return fmt.Sprint("192.0.2.1:", 1+n) }

func isInPoolOf(service string) func(*follow.Follower, int, bool) bool {
	return func(f *follow.Follower, n int, _ bool) bool {
		return f.Service(service).Snapshot().Pool.Has(netip.MustParseAddrPort(addressOf(n)))
	}
}

func isDrained(f *follow.Follower, n int, _ bool) bool {
	_, drained := f.Service("web").MarkOf(follow.Ref{Key: fmt.Sprint("h", n)})
	return drained
}

func isSticky(f *follow.Follower, n int, _ bool) bool {
	return f.Settings.Snapshot().Values[fmt.Sprint("h", n)] != nil
}

// isRouted keeps a route until it counts as removed, as a load balancer does.
func isRouted(f *follow.Follower, n int, wasRouted bool) bool {
	routes := f.Routes.Snapshot()
	name := route.Name(fmt.Sprintf("h%d.test", n))
	_, isListed := routes.Entries.Find(name)
	return isListed || wasRouted && !routes.Removed[name]
}

// A mirrorRig follows all kinds of prefixes with the default delays, and looks at one. Its nodes do not replicate.
type mirrorRig struct {
	*testing.T
	kind          prefixKind
	first, second *link
	cfg           *config.Config
	follower      *follow.Follower
	stop          func()
	saved         map[string]configfile.SavedPool
	inEffect      map[int]bool
}

// newMirrorRig returns when the entries 0 to 419 are in effect. Both nodes have them, and are 10 ms away.
func newMirrorRig(t *testing.T, kind prefixKind, first, second *link, endpoints ...string) *mirrorRig {
	t.Helper()
	r := &mirrorRig{T: t, kind: kind, first: first, second: second, inEffect: map[int]bool{}}
	r.cfg = &config.Config{
		Endpoints: endpoints, Routes: route.Limits{{Domains: []string{"*"}, Services: []string{"*"}}},
		Services: map[string]config.Service{
			"web": {Prefix: "/web", Probe: config.ProbeNone},
			"all": {Prefix: "/services/*", Probe: config.ProbeNone},
		},
	}
	r.cfg.Expand(func(string) []string { return []string{"api", "other"} })
	for _, l := range slices.Compact([]*link{first, second}) {
		l.forbidden = kind.forbidden
		l.roundTrip.Store(int64(10 * time.Millisecond))
		r.set(l, 0, 420)
	}
	r.start()
	r.want(true, 0, 420, time.Minute)
	return r
}

// newQuietRig is for a synctest bubble. It has two nodes in memory, whose entries are older than a node's unnoticed lag.
func newQuietRig(t *testing.T, kind prefixKind, batches bool) *mirrorRig {
	t.Helper()
	time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC))) // Indexes follow the clock from 2020 on.
	r := newMirrorRig(t, kind, newLink(t, 2, batches), newLink(t, 1, batches), "http://127.0.0.1:4001", "http://127.0.0.2:4001")
	time.Sleep(25 * time.Second)
	r.churn(r.first, 1)
	time.Sleep(time.Second)
	return r
}

// start runs a new Follower, which succeeds the previous one.
func (r *mirrorRig) start() {
	r.Helper()
	byHost := links{}
	for i, endpoint := range r.cfg.Endpoints {
		byHost[strings.TrimPrefix(endpoint, "http://")] = []*link{r.first, r.second}[i]
	}
	source, err := follow.NewRegistrySource(r.cfg.Endpoints, client.Options{Transport: byHost})
	if err != nil {
		r.Fatal(err)
	}
	next, err := follow.New(r.cfg, follow.Options{Source: source})
	if err != nil {
		r.Fatal(err)
	}
	for _, s := range next.All() {
		s.UseSaved(r.saved)
	}
	if r.follower != nil {
		r.stop()
		next.Succeed(r.follower)
	}
	ctx, cancel := context.WithCancel(r.Context())
	var running sync.WaitGroup
	running.Go(func() { next.Run(ctx) })
	r.follower = next
	r.stop = func() {
		cancel()
		running.Wait()
	}
	r.Cleanup(r.stop)
}

// set writes the entries with the numbers from one to just below another.
func (r *mirrorRig) set(at *link, from, to int) {
	r.Helper()
	for n := from; n < to; n++ {
		nodetest.Set(r.T, at.client, fmt.Sprintf(r.kind.key, n), r.kind.value(n))
	}
}

func (r *mirrorRig) remove(at *link, from, to int) {
	r.Helper()
	for n := from; n < to; n++ {
		nodetest.Remove(r.T, at.client, fmt.Sprintf(r.kind.key, n))
	}
}

// churn writes the entry 0 many times.
func (r *mirrorRig) churn(at *link, times int) {
	r.Helper()
	for range times {
		r.set(at, 0, 1)
	}
}

// count returns how many of some entries are in effect, or are not.
func (r *mirrorRig) count(inEffect bool, from, to int) (count int) {
	for n := from; n < to; n++ {
		r.inEffect[n] = r.kind.inEffect(r.follower, n, r.inEffect[n])
		if r.inEffect[n] == inEffect {
			count++
		}
	}
	return count
}

// want waits until all of some entries are in effect, or none is.
func (r *mirrorRig) want(inEffect bool, from, to int, within time.Duration) {
	r.Helper()
	began := time.Now()
	for r.count(!inEffect, from, to) > 0 {
		if time.Since(began) >= within {
			r.Fatalf("after %v, %d of the entries %d to %d are in effect", within, r.count(true, from, to), from, to-1)
		}
		time.Sleep(min(within/20, time.Second))
	}
}

// wantToStay checks for some time that all of some entries are in effect, or none is.
func (r *mirrorRig) wantToStay(inEffect bool, from, to int, lasting time.Duration) {
	r.Helper()
	for range 50 {
		r.want(inEffect, from, to, 0)
		time.Sleep(lasting / 50)
	}
}

// wantWithoutHistory checks entries whose deletions the history has lost. They are held, unless their versions show that they were deleted.
func (r *mirrorRig) wantWithoutHistory(from, to int, lasting time.Duration) {
	r.Helper()
	if r.kind.hasLedger && r.first.batches {
		r.want(false, from, to, r.toRead(to-from))
		r.wantToStay(false, from, to, lasting)
		return
	}
	r.wantToStay(r.kind.holds, from, to, lasting)
}

// toRead returns how long it may take to learn the causes of some changes. Without batches, each costs a round trip.
func (r *mirrorRig) toRead(changes int) time.Duration {
	if r.first.batches {
		changes /= 500
	}
	return time.Second + time.Duration(8+changes)*time.Duration(r.first.roundTrip.Load())
}
