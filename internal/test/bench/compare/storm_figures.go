package compare

import (
	"context"
	"crypto/rand"
	"errors"
	"math"
	"net/http"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"

	"rollcall/internal/test/bench/measure"
	"rollcall/registry/client"
)

// measureCalm measures the nodes after the crowd's start has passed.
func (s *stormSite) measureCalm(ctx context.Context) error {
	if err := measure.Pause(ctx, calmWindow); err != nil {
		return err
	}
	used, err := measure.During(func() error { return measure.Pause(ctx, calmWindow) }, s.nodeCPU)
	memory, unread := s.memoryPerHost()
	nodes := float64(len(s.nodes))
	s.calmCores = used[0] / calmWindow.Seconds() / nodes
	s.figures[calmCPU] = 100 * s.calmCores
	s.figures[calmMemory] = memory
	return errors.Join(err, unread)
}

// measureStorm kills the agent of one host, lets the event happen, and watches the recovery.
func (s *stormSite) measureStorm(ctx context.Context, event stormEvent) error {
	bookmarks, err := s.bookmarks(ctx)
	if err := errors.Join(err, s.limitNodes(event.factor*s.calmCores)); err != nil {
		return err
	}
	before, err := s.openedConnections(ctx)
	if err != nil {
		return err
	}
	dead := s.joined[s.hosts[0].number].Key
	died := time.Now()
	s.hosts[0].crash()
	if err := errors.Join(event.happen(s, ctx), s.limitNodes(event.factor*s.calmCores)); err != nil {
		return err
	}
	if err := s.measureRecovery(ctx); err != nil {
		return err
	}
	after, err := s.openedConnections(ctx)
	if err != nil {
		return err
	}
	s.figures[connections] = (after - before) / float64(s.crowdSize)
	s.figures[deadHostTime] = math.NaN()
	if !math.IsNaN(s.figures[untilCalm]) {
		s.figures[deadHostTime] = s.timeExpiry(ctx, dead, died)
	}
	if err := s.limitNodes(float64(runtime.NumCPU())); err != nil {
		return err
	}
	expired := map[string]bool{}
	for _, b := range bookmarks[:len(s.nodes)] {
		err = errors.Join(err, b.addExpired(ctx, expired))
	}
	delete(expired, dead)
	s.figures[liveExpired] = float64(len(expired))
	return err
}

// measureRecovery begins at the end of an event.
func (s *stormSite) measureRecovery(ctx context.Context) error {
	began := time.Now()
	var ready, drain, calm float64
	var operator sync.WaitGroup
	operator.Go(func() { ready, drain = s.timeDrain(ctx) })
	used, err := measure.During(func() (err error) {
		calm, err = timeCalm(ctx, s.crowdSize, func(ctx context.Context) (unrest, error) {
			memory, unread := s.memoryPerHost()
			s.figures[peakMemory] = max(s.figures[peakMemory], memory)
			u, err := s.readUnrest(ctx)
			return u, errors.Join(err, unread)
		})
		return err
	}, s.nodeCPU)
	usual := s.calmCores * float64(len(s.cluster.Nodes)) * time.Since(began).Seconds()
	operator.Wait()
	s.figures[untilReady] = ready
	s.figures[drainTime] = drain
	s.figures[untilCalm] = calm
	s.figures[stormCPU] = (used[0] - usual) * 1e3 / float64(s.crowdSize)
	return err
}

// memoryPerHost is in kB.
func (s *stormSite) memoryPerHost() (float64, error) {
	memory, err := s.nodeMemory()
	return (memory - float64(len(s.nodes))*s.emptyMemory) / 1e3 / float64(s.crowdSize), err
}

// nodeMemory is the sum for all nodes.
func (s *stormSite) nodeMemory() (sum float64, _ error) {
	for _, node := range s.nodes {
		memory, err := node.AnonymousMemory()
		if err != nil {
			return 0, node.Explain(err)
		}
		sum += memory
	}
	return sum, nil
}

func (s *stormSite) nodeCPU() (sum float64, _ error) {
	for _, node := range s.nodes {
		used, err := node.CPU()
		if err != nil {
			return 0, node.Explain(err)
		}
		sum += used
	}
	return sum, nil
}

// timeDrain returns the seconds until all nodes are ready, and those of a drain that starts two seconds later.
func (s *stormSite) timeDrain(ctx context.Context) (ready, drain float64) {
	ctx, cancel := context.WithTimeout(ctx, stormPatience)
	defer cancel()
	began := time.Now()
	probe := &http.Client{Transport: &http.Transport{TLSClientConfig: s.cluster.TLS}}
	defer probe.CloseIdleConnections()
	for _, node := range s.cluster.Nodes[:len(s.nodes)] {
		err := measure.Until(ctx, time.Second/4, stormPatience, node.Name, func() error {
			_, err := measure.Get(ctx, probe, node.URL+"/readyz")
			return err
		})
		if err != nil {
			return math.NaN(), math.NaN()
		}
	}
	ready = time.Since(began).Seconds()
	_ = measure.Pause(ctx, 2*time.Second) // The drain fails, too.
	began = time.Now()
	out, err := s.cluster.Run(ctx, "drain", s.joined[s.hosts[1].number].Name, "--wait", stormPatience.String())
	_ = os.WriteFile(s.dir+"/drain.log", []byte(out), 0o644) // It is only for -keep.
	if err != nil {
		return ready, math.NaN()
	}
	return ready, time.Since(began).Seconds()
}

// timeExpiry returns the seconds from a host's death to its expiry.
func (s *stormSite) timeExpiry(ctx context.Context, key string, died time.Time) float64 {
	for {
		changes, _ := s.cluster.Client.HostChanges(ctx) // A later attempt finds the same time.
		at := slices.IndexFunc(changes, func(c client.HostChange) bool { return c.Key == key && c.Expired })
		if at >= 0 {
			return changes[at].Ended.Sub(died).Seconds()
		}
		if time.Since(died) > deadHostLimit || measure.Pause(ctx, time.Second) != nil {
			return math.NaN()
		}
	}
}

// A bookmark is a place in the history of one node.
type bookmark struct {
	node  *client.Client
	index uint64
}

func (s *stormSite) bookmarks(ctx context.Context) (all []bookmark, _ error) {
	for _, url := range s.cluster.Endpoints() {
		node, err := client.New([]string{url}, client.Options{TLS: s.cluster.TLS})
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, node.Close)
		resp, err := node.Get(ctx, "/services", client.GetOptions{})
		if err != nil {
			return nil, err
		}
		all = append(all, bookmark{node, resp.Index})
	}
	return all, nil
}

// addExpired adds the hosts that have expired since. It replays the history up to a key that it writes.
func (b bookmark) addExpired(ctx context.Context, expired map[string]bool) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	last := "/services/end" + rand.Text()
	err := measure.Until(ctx, time.Second, patience, "write "+last, func() error {
		_, err := b.node.Set(ctx, last, "", client.SetOptions{})
		return err
	})
	if err != nil {
		return err
	}
	watch := b.node.Watch("/services", client.WatchOptions{AfterIndex: b.index, Recursive: true})
	for {
		change, err := watch.Next(ctx)
		if err != nil || change.Node.Key == last {
			return err
		}
		if change.Action == client.ActionExpire {
			expired[change.Node.Key] = true
		}
	}
}
