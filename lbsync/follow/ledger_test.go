package follow_test

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/guard"
	"rollcall/registry/client"
)

// twoNodes do not replicate: a test writes to each what it has heard of. lbsync uses the first until that stops.
type twoNodes struct {
	t             *testing.T
	first, second *client.Client
	secondNode    *node.Node
	stopFirst     func() error
	cfg           *config.Config
	source        follow.Source // nil means the two nodes
	settingsFiles []string
}

func newTwoNodes(t *testing.T, isOutdated bool) *twoNodes {
	t.Helper()
	return newTwoNodesFrom(t, "", isOutdated)
}

// newTwoNodesFrom gives the first node a data directory.
func newTwoNodesFrom(t *testing.T, dataDir string, isOutdated bool) *twoNodes {
	t.Helper()
	first, stop := nodetest.Run(t, node.Config{Name: "dot", DataDir: dataDir})
	second, _ := nodetest.Run(t, node.Config{Name: "dash"})
	url := second.URL()
	if isOutdated {
		url = nodetest.Outdated(t, second, nodetest.SetIndex(t, url))
	}
	cfg, err := config.Parse("lbsync.yaml", fmt.Appendf(nil, "endpoints: [%s, %s]\nstate_dir: %s\nlisten: 127.0.0.1:0\nroutes: [{domains: ['*'], services: ['*']}]\n"+
		"services: {web: {prefix: /web, probe: none}}\n", first.URL(), url, t.TempDir()), nil)
	if err != nil {
		t.Fatal(err)
	}
	n := &twoNodes{t: t, first: nodetest.NewClient(t, first.URL()), second: nodetest.NewClient(t, second.URL()), secondNode: second, stopFirst: stop, cfg: cfg}
	for i := range 5 {
		n.set(fmt.Sprint("/web/h", i), fmt.Sprintf("192.0.2.%d:80", i+1), n.first, n.second)
	}
	return n
}

// set writes a key at some nodes, at a later time than all changes before.
func (n *twoNodes) set(key, value string, at ...*client.Client) {
	n.t.Helper()
	time.Sleep(20 * time.Millisecond) // Indexes count milliseconds, and a burst runs ahead of the clock.
	for _, c := range at {
		if value == "" {
			nodetest.Remove(n.t, c, key)
		} else {
			nodetest.Set(n.t, c, key, value)
		}
	}
}

// use makes later followers read from one node. The transport may be nil.
func (n *twoNodes) use(c *client.Client, transport http.RoundTripper) {
	n.t.Helper()
	var err error
	if n.source, err = follow.NewRegistrySource(c.Endpoints(), client.Options{Transport: transport}); err != nil {
		n.t.Fatal(err)
	}
}

// olderNodes answer as those of earlier releases, which know no versions.
type olderNodes struct{ http.Transport }

func (o *olderNodes) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.URL.Path = strings.Replace(r.URL.Path, "/v1/fates", "/v1/unknown", 1)
	r.URL.RawQuery = strings.Replace(r.URL.RawQuery, "versions=true", "", 1)
	return o.Transport.RoundTrip(r)
}

// beOlder makes later followers see such nodes.
func (n *twoNodes) beOlder() {
	n.t.Helper()
	var err error
	if n.source, err = follow.NewRegistrySource(n.cfg.Endpoints, client.Options{Transport: &olderNodes{}}); err != nil {
		n.t.Fatal(err)
	}
}

// follow runs a follower until stop is called. A previous one may be nil.
func (n *twoNodes) follow(previous *follow.Follower) (_ *follow.Follower, stop func()) {
	n.t.Helper()
	f, err := follow.New(n.cfg, follow.Options{Source: n.source})
	if err != nil {
		n.t.Fatal(err)
	}
	if previous != nil {
		f.Succeed(previous)
	}
	f.Settings.UseSaved(n.settingsFiles)
	f.Settings.SaveTo(n.settingsFiles)
	ctx, cancel := context.WithCancel(n.t.Context())
	done := make(chan struct{})
	go func() { defer close(done); f.Run(ctx) }()
	stop = func() { cancel(); <-done }
	n.t.Cleanup(stop)
	return f, stop
}

// want waits until the hosts that get no requests and the routes are as described.
func (n *twoNodes) want(f *follow.Follower, description string) {
	n.t.Helper()
	nodetest.Eventually(n.t, description, func() string {
		words := map[string]bool{}
		for _, h := range f.Service("web").Status().Hosts {
			if h.Verdict == guard.VerdictDraining {
				words[h.Key] = true
			}
		}
		for _, e := range f.Routes.Snapshot().Entries {
			words[fmt.Sprint(e.Name, "=", e.Target)] = true
		}
		return strings.Join(slices.Sorted(maps.Keys(words)), " ")
	})
}

// wantHosts waits until the pool is as described.
func (n *twoNodes) wantHosts(f *follow.Follower, description string) {
	n.t.Helper()
	nodetest.Eventually(n.t, description, func() string {
		var keys []string
		for _, h := range f.Service("web").Status().Hosts {
			if h.Verdict != guard.VerdictOut {
				keys = append(keys, h.Key+":"+string(h.Verdict))
			}
		}
		return strings.Join(keys, " ")
	})
}

// crashedData returns the data directory of an empty node that has just crashed. Its indexes continue half an hour ahead of the clock.
// It has only the index bound, because the journal of a running node changes while it is copied.
func crashedData(t *testing.T) string {
	t.Helper()
	running := t.TempDir()
	nodetest.Run(t, node.Config{Name: "dot", DataDir: running})
	crashed := t.TempDir()
	if err := os.Link(filepath.Join(running, "index"), filepath.Join(crashed, "index")); err != nil {
		t.Fatal(err)
	}
	return crashed
}

// The second node has missed some changes. A route that it has wrong is left out, so that the load balancer keeps its own.
func TestOutdatedNodeUndoesNothing(t *testing.T) {
	t.Parallel()
	for _, name := range []string{
		"continues", "reloads", "restarts", "crash, continues", "crash, reloads", "crash, restarts",
		"older, continues", "older, restarts", "older, crash, continues", "older, crash, restarts",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			then, isOlder := strings.CutPrefix(name, "older, ")
			then, hasCrashed := strings.CutPrefix(then, "crash, ")
			dataDir := ""
			if hasCrashed {
				dataDir = crashedData(t)
			}
			n := newTwoNodesFrom(t, dataDir, true)
			if isOlder {
				n.beOlder()
			}
			for key, value := range map[string]string{"_drain/web/h0": "x", "_drain/web/h1": "x", "_routes/a.test": "blue", "_routes/b.test": "blue", "_routes/c.test": "blue"} {
				n.set(key, value, n.first, n.second)
			}
			f, stop := n.follow(nil)
			n.want(f, "a.test=blue b.test=blue c.test=blue h0 h1")
			for _, change := range [][2]string{{"_drain/web/h1"}, {"_drain/web/h2", "x"}, {"_routes/a.test", "green"}, {"_routes/b.test"}} {
				n.set(change[0], change[1], n.first)
			}
			n.want(f, "a.test=green c.test=blue h0 h2")

			if then != "continues" {
				stop()
			}
			n.set("_drain/web/h0", "", n.second) // These are made there before lbsync comes.
			n.set("_drain/web/h3", "x", n.second)
			n.set("_routes/c.test", "red", n.second)
			nodetest.WantSoon(t, n.stopFirst)
			switch then {
			case "reloads":
				n.cfg.StateDir = ""
				f, _ = n.follow(f)
			case "restarts":
				f, _ = n.follow(nil)
			}
			n.want(f, "c.test=red h2 h3")

			n.set("_routes/a.test", "red", n.second)
			n.set("_drain/web/h2", "x", n.second)
			n.set("_drain/web/h2", "", n.second)
			n.want(f, "a.test=red c.test=red h3")
		})
	}
}

// The second node was cut off a moment ago. It has missed a drain and an undrain, and does not know yet that it is outdated.
func TestNodeThatWasJustCutOffUndoesNoDrain(t *testing.T) {
	t.Parallel()
	for _, then := range []string{"continues", "restarts", "is older"} {
		t.Run(then, func(t *testing.T) {
			t.Parallel()
			n := newTwoNodes(t, false)
			if then == "is older" {
				n.beOlder()
			}
			n.set("_drain/web/h0", "x", n.first, n.second)
			n.set("_drain/web/h1", "x", n.first, n.second)
			f, stop := n.follow(nil)
			n.want(f, "h0 h1")
			n.set("_drain/web/h1", "", n.first)
			n.set("_drain/web/h2", "x", n.first)
			n.want(f, "h0 h2")

			if then == "restarts" {
				stop()
			}
			n.set("_drain/web/h0", "", n.second) // These are real changes.
			n.set("_drain/web/h3", "x", n.second)
			nodetest.WantSoon(t, n.stopFirst)
			if then == "restarts" {
				f, _ = n.follow(nil)
			}
			n.want(f, "h2 h3")
		})
	}
}

// Such a node has also missed a switch and a removal. The switched route is left out, so that the load balancer keeps its own.
func TestNodeThatWasJustCutOffUndoesNoRoute(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t, false)
	for _, name := range []string{"a.test", "b.test", "c.test"} {
		n.set("_routes/"+name, "blue", n.first, n.second)
	}
	f, _ := n.follow(nil)
	n.want(f, "a.test=blue b.test=blue c.test=blue")
	n.set("_routes/a.test", "green", n.first)
	n.set("_routes/b.test", "", n.first)
	n.want(f, "a.test=green c.test=blue")

	n.set("_routes/c.test", "red", n.second) // This is a real change.
	nodetest.WantSoon(t, n.stopFirst)
	n.want(f, "c.test=red")

	n.set("_routes/a.test", "blue", n.second) // So is a rollback to the value that this node still has.
	n.want(f, "a.test=blue c.test=red")
}

// A slowHistory is a node that is outdated since an index, and that answers no watch before some time.
type slowHistory struct {
	http.RoundTripper
	start uint64
	until time.Time
	delay time.Duration // of every watch
}

func (s slowHistory) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Query().Has("wait") {
		select {
		case <-time.After(max(s.delay, time.Until(s.until))):
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
	resp, err := s.RoundTripper.RoundTrip(r)
	if err == nil {
		resp.Header.Set("X-Rollcall-Outdated", strconv.FormatUint(s.start, 10))
	}
	return resp, err
}

// An undrain that the first listing did not find in the history does not wait for the next regular listing.
func TestUndrainInSlowHistory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, transport := nodetest.InMemory(t)
		n := &twoNodes{t: t, cfg: &config.Config{Services: map[string]config.Service{"web": {Prefix: "/web", Probe: config.ProbeNone}}}}
		n.set("/web/h0", "192.0.2.1:80", c)
		n.set("/web/h1", "192.0.2.2:80", c)
		mark, err := c.Set(t.Context(), "/_drain/web/h0", "x", client.SetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		use := func(node http.RoundTripper) {
			if n.source, err = follow.NewRegistrySource([]string{nodetest.MemoryURL}, client.Options{Transport: node}); err != nil {
				t.Fatal(err)
			}
		}
		use(transport)
		f, stop := n.follow(nil)
		n.wantHosts(f, "h0:draining h1:in")
		stop()

		n.set("/_drain/web/h0", "", c)
		began := time.Now()
		use(slowHistory{transport, mark.Index, began.Add(2 * time.Second), 0})
		f, _ = n.follow(f)
		n.wantHosts(f, "h0:draining h1:in")
		n.wantHosts(f, "h0:in h1:in")
		if took := time.Since(began); took > 10*time.Second {
			t.Errorf("the undrain took %v", took)
		}
	})
}

// An earlier undrain in the history of another node does not end the search for the latest.
func TestUndrainAfterAnEarlierOne(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t, false)
	start, err := n.second.Set(t.Context(), "/start", "x", client.SetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	for _, mark := range []string{"x", "", "x"} {
		n.set("/_drain/web/h0", mark, n.first, n.second)
	}
	n.use(n.first, nil)
	f, stop := n.follow(nil)
	n.want(f, "h0")
	stop()

	n.set("/_drain/web/h0", "", n.second)
	n.set("/_drain/web/h1", "x", n.second)
	n.use(n.second, slowHistory{RoundTripper: &http.Transport{}, start: start.Index, delay: 80 * time.Millisecond})
	f, _ = n.follow(f)
	n.want(f, "h1")
}

// The second node has missed that a drain for a second was made permanent.
func TestOldMarkExpiresAtAnOutdatedNode(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t, true)
	if _, err := n.second.Set(t.Context(), "_drain/web/h0", "for a second", client.SetOptions{TTL: time.Second}); err != nil {
		t.Fatal(err)
	}
	n.set("_drain/web/h0", "for good", n.first)
	f, _ := n.follow(nil)
	n.want(f, "h0")
	nodetest.WantSoon(t, n.stopFirst)
	nodetest.Eventually(t, "true", func() string {
		_, err := n.second.Get(t.Context(), "_drain/web/h0", client.GetOptions{})
		return strconv.FormatBool(client.IsNotFound(err))
	})
	n.set("_drain/web/h1", "x", n.second)
	n.want(f, "h0 h1")
}

// A node that starts renews its leases, also that of a drain that has ended elsewhere.
func TestResumedLeaseIsNoNewDrain(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t, false)
	mark := func(c *client.Client, value string, opts client.SetOptions) {
		opts.TTL = time.Hour
		if _, err := c.Set(t.Context(), "_drain/web/h0", value, opts); err != nil {
			t.Fatal(err)
		}
	}
	mark(n.first, "x", client.SetOptions{})
	mark(n.second, "x", client.SetOptions{})
	n.cfg.Endpoints[1] = nodetest.Outdated(t, n.secondNode, nodetest.SetIndex(t, n.secondNode.URL()))
	f, _ := n.follow(nil)
	n.want(f, "h0")
	n.set("_drain/web/h0", "", n.first)
	n.want(f, "")
	n.set("_drain/web/h1", "x", n.second)
	mark(n.second, "", client.SetOptions{Refresh: true, PrevExist: client.PrevPresent})
	nodetest.WantSoon(t, n.stopFirst)
	n.want(f, "h1")
}

// A node that starts gives all leases the index of its start, which is later than the changes that it has missed.
func TestLeasesOfARestartedNodeAreOld(t *testing.T) {
	t.Parallel()
	playRestartedLeases(t, false)
}

func playRestartedLeases(t *testing.T, isOlder bool) {
	t.Helper()
	n := newTwoNodes(t, false)
	cfg := node.Config{Name: "dash", DataDir: t.TempDir()}
	second, stopSecond := nodetest.Run(t, cfg)
	n.second = nodetest.NewClient(t, second.URL())
	lease := func(key, value string, at ...*client.Client) {
		for _, c := range at {
			if _, err := c.Set(t.Context(), key, value, client.SetOptions{TTL: time.Hour}); err != nil {
				t.Fatal(err)
			}
		}
	}
	for i := range 5 {
		n.set(fmt.Sprint("/web/h", i), fmt.Sprintf("192.0.2.%d:80", i+1), n.second)
	}
	earlier := time.Now().Add(-time.Second)
	lease("_drain/web/h0", drain.Mark{At: earlier}.Value(), n.first, n.second)
	lease("_drain/web/h1", drain.Mark{At: earlier, Until: earlier}.Value(), n.first, n.second)
	lease("_routes/a.test@removed", "", n.first, n.second)
	f, stop := n.follow(nil)
	n.want(f, "h0")
	n.set("_drain/web/h0", "", n.first)
	n.set("_drain/web/h1", "for good", n.first)
	n.set("_routes/a.test", "green", n.first)
	n.want(f, "a.test=green h1")
	stop()

	lease("_drain/web/h2", drain.Mark{At: time.Now()}.Value(), n.second) // This one is news.
	n.set("_routes/b.test", "red", n.second)
	nodetest.WantSoon(t, stopSecond)
	second, _ = nodetest.Run(t, cfg)
	n.second = nodetest.NewClient(t, second.URL())
	n.cfg.Endpoints[1] = nodetest.Outdated(t, second, nodetest.SetIndex(t, second.URL()))
	nodetest.WantSoon(t, n.stopFirst)
	if isOlder {
		n.beOlder()
	}
	for _, target := range []string{"red", "blue"} { // The second listing is judged by the first.
		n.set("_routes/b.test", target, n.second)
		f, stop = n.follow(f)
		n.want(f, "b.test="+target+" h1 h2")
		if stop(); f.Routes.Snapshot().Removed["a.test"] {
			t.Error("an old tombstone removes a newer route")
		}
	}
}

func TestLeasesOfARestartedOlderNodeAreOld(t *testing.T) {
	t.Parallel()
	playRestartedLeases(t, true)
}

// The second node misses no peer, and yet lacks changes, as after the loss of a disk. lbsync lists them until they are repeated there.
func TestNewerChangesAreListed(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t, false)
	n.set("_routes/a.test", "blue", n.second)
	n.set("_routes/a.test", "green", n.first)
	n.set("_drain/web/h0", "x", n.first)
	f, _ := n.follow(nil)
	n.want(f, "a.test=green h0")
	nodetest.WantSoon(t, n.stopFirst)
	newer := func() string {
		var all []string
		for _, c := range f.Newer() {
			all = append(all, c.Key+"="+c.Value)
		}
		return strings.Join(all, " ")
	}
	nodetest.Eventually(t, "/_drain/web/h0=x /_routes/a.test=green", newer)
	n.want(f, "h0")

	n.set("_routes/a.test", "green", n.second)
	n.set("_drain/web/h0", "x", n.second)
	nodetest.Eventually(t, "", newer)
	n.want(f, "a.test=green h0")
}

// The first node has crashed a moment ago. That does not make its changes later than those of the second.
func TestHostsChangeAfterThoseOfACrashedNode(t *testing.T) {
	t.Parallel()
	n := newTwoNodesFrom(t, crashedData(t), true)
	f, _ := n.follow(nil)
	n.wantHosts(f, "h0:in h1:in h2:in h3:in h4:in")
	n.set("/web/h0", "", n.first)
	n.set("/web/h1", "", n.first, n.second)
	n.wantHosts(f, "h2:in h3:in h4:in")
	n.set("/web/h1", "192.0.2.2:80", n.second)
	nodetest.WantSoon(t, n.stopFirst)
	n.wantHosts(f, "h1:in h2:in h3:in h4:in")
}

// The first node was cut off when h0 and h1 left. Then h1 comes back, which for the second node is only a heartbeat.
func TestDeletionOutlastsAChangeOfNode(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t, true)
	register := func() {
		if _, err := n.second.Set(t.Context(), "/web/h1", "192.0.2.2:80", client.SetOptions{TTL: time.Minute}); err != nil {
			t.Fatal(err)
		}
	}
	register()
	f, _ := n.follow(nil)
	n.wantHosts(f, "h0:in h1:in h2:in h3:in h4:in")
	n.set("/web/h0", "", n.first)
	n.set("/web/h1", "", n.first)
	n.wantHosts(f, "h2:in h3:in h4:in")
	n.set("/web/h5", "192.0.2.6:80", n.second)
	nodetest.WantSoon(t, n.stopFirst)
	n.wantHosts(f, "h2:in h3:in h4:in h5:in")
	register()
	n.wantHosts(f, "h1:in h2:in h3:in h4:in h5:in")
}

// The first node was cut off when h1 said that it drains. When it is up again, that is only a heartbeat for the second node.
func TestNewValueOutlastsAChangeOfNode(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t, true)
	register := func() {
		if _, err := n.second.Set(t.Context(), "/web/h1", "192.0.2.2:80", client.SetOptions{TTL: time.Minute}); err != nil {
			t.Fatal(err)
		}
	}
	register()
	f, _ := n.follow(nil)
	n.wantHosts(f, "h0:in h1:in h2:in h3:in h4:in")
	n.set("/web/h1", `{"addr":"192.0.2.2:80","state":"drain"}`, n.first)
	n.want(f, "h1")
	n.set("/web/h5", "192.0.2.6:80", n.second)
	nodetest.WantSoon(t, n.stopFirst)
	n.wantHosts(f, "h0:in h1:draining h2:in h3:in h4:in h5:in")
	register()
	n.wantHosts(f, "h0:in h1:in h2:in h3:in h4:in h5:in")
}

// The first node was cut off when h0 left. lbsync passes h0's registration when it searches the second node's history for another host.
func TestHistoryUndoesNoDeletion(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t, true)
	source, err := follow.NewRegistrySource(n.cfg.Endpoints, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	list := func(want int) uint64 {
		t.Helper()
		l, err := source.List(t.Context(), "/web")
		if err != nil || len(l.Entries) != want {
			t.Fatalf("%v, %v; want %d entries", l.Entries, err, want)
		}
		return l.Index
	}
	next := func(after uint64) {
		t.Helper()
		if c, err := source.Next(t.Context(), "/web", after); err != nil || c.Key != "h0" {
			t.Fatalf("%+v, %v", c, err)
		}
	}
	past := nodetest.SetIndex(t, n.secondNode.URL())
	n.set("/web/h0", "192.0.2.9:80", n.first, n.second)
	index := list(5)
	n.set("/web/h0", "", n.first)
	next(index)
	nodetest.WantSoon(t, n.stopFirst)
	list(4)
	next(past)
	list(4)
}

// h0 has left, and came back when the first node was cut off. In the second node's history, only what has happened since counts. lbsync
// may have learned of the return from its watch or from a listing.
func TestEarlierDeletionExplainsNothing(t *testing.T) {
	t.Parallel()
	for _, watched := range [][]follow.ChangeKind{{follow.ChangeDeleted, follow.ChangeSet}, {follow.ChangeDeleted}, nil} {
		n := newTwoNodes(t, true)
		source, err := follow.NewRegistrySource(n.cfg.Endpoints, client.Options{})
		if err != nil {
			t.Fatal(err)
		}
		list := func() {
			t.Helper()
			if _, err := source.List(t.Context(), "/web"); err != nil {
				t.Fatal(err)
			}
		}
		wantChanges := func(after uint64, kinds ...follow.ChangeKind) {
			t.Helper()
			for _, kind := range kinds {
				c, err := source.Next(t.Context(), "/web", after)
				if after = c.Index; err != nil || c.Kind != kind {
					t.Fatalf("with %d changes watched: %+v, %v; want kind %d", len(watched), c, err, kind)
				}
			}
		}
		atFirst, atSecond := nodetest.SetIndex(t, n.cfg.Endpoints[0]), nodetest.SetIndex(t, n.secondNode.URL())
		list()
		n.set("/web/h0", "", n.first, n.second)
		n.set("/web/h0", "192.0.2.1:80", n.first)
		wantChanges(atFirst, watched...)
		if !slices.Contains(watched, follow.ChangeSet) {
			list()
		}
		n.set("/web/h0", "192.0.2.1:80", n.second)
		n.set("/web/h0", "", n.second)
		nodetest.WantSoon(t, n.stopFirst)
		list()
		wantChanges(atSecond, follow.ChangeNone, follow.ChangeSet, follow.ChangeDeleted)
	}
}

// The first node never hears that h0 has deregistered, and the second never heard of h5.
func TestHostDeregistersDuringAChangeOfNode(t *testing.T) {
	t.Parallel()
	n := newTwoNodes(t, false)
	n.set("/web/h5", "192.0.2.6:80", n.first)
	f, _ := n.follow(nil)
	n.wantHosts(f, "h0:in h1:in h2:in h3:in h4:in h5:in")
	n.set("/web/h0", "", n.second)
	nodetest.WantSoon(t, n.stopFirst)
	n.wantHosts(f, "h1:in h2:in h3:in h4:in h5:held")
}
