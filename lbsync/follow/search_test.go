package follow_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// A gate is in front of a node. It answers with the status that its function returns for a request, and passes it on for 0.
type gate struct {
	node   http.RoundTripper
	status atomic.Pointer[func(isWatch bool) int]
}

func (g *gate) set(status func(isWatch bool) int) { g.status.Store(&status) }
func (g *gate) open()                             { g.set(func(bool) int { return 0 }) }

func (g *gate) RoundTrip(r *http.Request) (*http.Response, error) {
	status := (*g.status.Load())(r.URL.Query().Has("wait"))
	if status == 0 {
		return g.node.RoundTrip(r)
	}
	refusal := httptest.NewRecorder()
	refusal.WriteHeader(status)
	return refusal.Result(), nil
}

// A gatedRig has nodes without batches, so that a history takes some time. The first has a gate.
type gatedRig struct {
	*mirrorRig
	gate *gate
}

// playGated plays a situation for some kinds of prefixes.
func playGated(t *testing.T, kinds []string, play func(r gatedRig)) {
	t.Helper()
	for _, name := range kinds {
		kind := prefixKinds[slices.IndexFunc(prefixKinds, func(k prefixKind) bool { return k.name == name })]
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newQuietRig(t, kind, false)
				play(gatedRig{r, r.first.node.(*gate)})
			})
		})
	}
}

// sourceAt returns a source that has one node.
func (r gatedRig) sourceAt(l *link) follow.Source {
	r.Helper()
	source, err := follow.NewRegistrySource(r.cfg.Endpoints[:1], client.Options{Transport: l})
	if err != nil {
		r.Fatal(err)
	}
	return source
}

// replace stops the Follower and returns it. The new one knows nothing, and does not run.
func (r gatedRig) replace(source follow.Source) (previous *follow.Follower) {
	r.Helper()
	r.stop()
	next, err := follow.New(r.cfg, follow.Options{Source: source})
	if err != nil {
		r.Fatal(err)
	}
	previous = r.follower
	r.follower = next
	return previous
}

func (r gatedRig) run() {
	var running sync.WaitGroup
	running.Go(func() { r.follower.Run(r.Context()) })
	r.Cleanup(running.Wait)
}

func refuseWatches(isWatch bool) int {
	if isWatch {
		return http.StatusServiceUnavailable
	}
	return 0
}

func TestSearchSurvivesARestart(t *testing.T) {
	t.Parallel()
	playGated(t, []string{"service", "wildcard"}, func(r gatedRig) {
		r.remove(r.first, 20, 220)
		time.Sleep(1500 * time.Millisecond)
		saved := map[string]configfile.SavedPool{}
		for _, s := range r.replace(r.sourceAt(r.first)).All() {
			s.Snapshot().Save(saved)
			r.follower.Service(s.Name).UseSaved(saved)
		}
		r.run()
		r.want(false, 20, 220, r.toRead(200))
		r.want(true, 220, 420, 0)
	})
}

// The second node refuses an index of the first, which says nothing about its own history.
func TestSearchSurvivesANodeThatFailsAfterItsListing(t *testing.T) {
	t.Parallel()
	playGated(t, []string{"service", "wildcard", "routes"}, func(r gatedRig) {
		var hasListed atomic.Bool
		r.gate.set(func(isWatch bool) int {
			if hasListed.Load() {
				return http.StatusServiceUnavailable
			}
			hasListed.Store(!isWatch)
			return 0
		})
		r.remove(r.first, 20, 120)
		r.remove(r.second, 20, 120)
		r.want(false, 20, 120, retryPause+r.toRead(100))
	})
}

func TestSearchSurvivesRefusedWatches(t *testing.T) {
	t.Parallel()
	playGated(t, []string{"service", "wildcard", "routes"}, func(r gatedRig) {
		r.second.cut()
		r.gate.set(refuseWatches)
		r.remove(r.first, 20, 30)
		time.Sleep(10 * time.Second)
		r.gate.open()
		r.want(false, 20, 30, retryPause+r.toRead(10))
	})
}

// A terseSource does not say why Next has failed.
type terseSource struct{ follow.Source }

func (s terseSource) Next(ctx context.Context, prefix string, index uint64) (follow.Change, error) {
	c, err := s.Source.Next(ctx, prefix, index)
	if err != nil && !errors.Is(err, follow.ErrLostPlace) {
		return c, errors.New("no answer")
	}
	return c, err
}

func TestSearchEndsWithAnyErrorOfASource(t *testing.T) {
	t.Parallel()
	playGated(t, []string{"service"}, func(r gatedRig) {
		previous := r.replace(terseSource{r.sourceAt(r.first)})
		r.follower.Succeed(previous)
		r.remove(r.first, 20, 30)
		nodetest.Set(r.T, r.first.client, "/elsewhere", "x")
		r.run()
		r.want(false, 20, 30, r.toRead(10))
	})
}

func TestSearchedRemovalsHoldAtTheNextOutdatedNode(t *testing.T) {
	t.Parallel()
	playGated(t, []string{"service", "drains", "routes"}, func(r gatedRig) {
		r.first.isOutdated.Store(true)
		r.second.isOutdated.Store(true)
		r.remove(r.first, 20, 120)
		r.want(false, 20, 120, r.toRead(100))
		r.first.cut()
		r.wantToStay(false, 20, 120, 5*time.Second)
	})
}

// The search finds the earlier undrain before a listing has shown the new drain.
func TestSearchUndoesNoLaterDrain(t *testing.T) {
	t.Parallel()
	playGated(t, []string{"drains"}, func(r gatedRig) {
		r.second.cut()
		r.first.isOutdated.Store(true)
		r.remove(r.first, 20, 220)
		time.Sleep(1500 * time.Millisecond)
		r.gate.set(func(isWatch bool) int {
			if isWatch {
				return 0
			}
			return http.StatusServiceUnavailable
		})
		r.set(r.first, 200, 201)
		time.Sleep(2 * time.Second)
		r.gate.open()
		r.want(false, 20, 200, retryPause+r.toRead(200))
		time.Sleep(10 * time.Second)
		r.want(true, 200, 201, 0)
	})
}

func TestSearchForUndrainsEndsBeforeListReturns(t *testing.T) {
	t.Parallel()
	playGated(t, []string{"drains"}, func(r gatedRig) {
		r.cfg.StateDir = r.TempDir()
		r.start()
		time.Sleep(time.Second)
		r.churn(r.first, 1)
		time.Sleep(time.Second)
		r.replace(r.sourceAt(r.first))
		r.first.isOutdated.Store(true)
		r.remove(r.first, 20, 90)
		if err := errors.Join(r.follower.List(r.Context())...); err != nil {
			r.Fatal(err)
		}
		r.want(false, 20, 90, 0)
		r.want(true, 90, 420, 0)
	})
}

func TestForbiddenDrainsDelayNoService(t *testing.T) {
	t.Parallel()
	playGated(t, []string{"service"}, func(r gatedRig) {
		r.stop()
		r.first.forbidden = "/_drain"
		for n := range 100 {
			r.cfg.Services[fmt.Sprint("s", n)] = config.Service{Prefix: fmt.Sprint("/s", n)}
		}
		r.replace(r.sourceAt(r.first))
		r.run()
		time.Sleep(100 * time.Millisecond)
		for _, s := range r.follower.All() {
			if !s.Snapshot().Known {
				r.Fatalf("the pool of %s is not known", s.Name)
			}
		}
	})
}

// The history takes longer than a listing waits for it. The answer still has no host that was deleted before the question.
func TestAnswerAwaitsTheSearch(t *testing.T) {
	t.Parallel()
	for kind, name := range map[string]string{"service": "web", "wildcard": "api"} {
		playGated(t, []string{kind}, func(r gatedRig) {
			s := r.follower.Service(name)
			r.remove(r.first, 20, 120)
			key, value := drain.Question(s.Prefix(), "id")
			nodetest.Set(r.T, r.first.client, key, value)
			lbtest.Eventually(r.T, r.toRead(100), "the answer", func() bool { return slices.Contains(s.Snapshot().Confirms, "id") })
			r.want(false, 20, 120, 0)
		})
	}
}
