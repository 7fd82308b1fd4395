package page_test

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/registry/client"
)

// loadMoment is how long the page is looked at beside other tests. They take processors from it, so only a longer look judges how
// long things take, and what memory.
const loadMoment = 200 * time.Millisecond

// These are set by `make page-load`.
var (
	loadTime  = flag.Duration("page.load", loadMoment, "how long the page is looked at under load")
	loadHosts = flag.Int("page.hosts", 100, "how many hosts it shows under load")
)

const (
	loadViewers = 50
	loadRounds  = 10
	// maxSlower is how much longer heartbeats may take beside viewers.
	maxSlower = 1.03
)

// loadedNode has many hosts. Each second 50 of them change until the test ends, but never the last one.
func loadedNode(t *testing.T) (*node.Node, *client.Client) {
	t.Helper()
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	c := nodetest.NewClient(t, n.URL())
	key := func(i int) string { return fmt.Sprintf("/frontends/fe%04d", i) }
	var all []string
	for i := range *loadHosts {
		nodetest.Set(t, c, key(i), fmt.Sprintf("10.0.%d.%d:80", i/250, i%250))
		all = append(all, fmt.Sprintf("fe%04d 10.0.%d.%d:80 up 0 v", i, i/250, i%250))
	}
	for _, name := range []string{"lb1", "lb2"} {
		nodetest.Set(t, c, "/_lbsync/frontends/"+name, report(t, name, "/frontends", all...))
	}
	ctx, stop := context.WithCancel(t.Context())
	var changes sync.WaitGroup
	changes.Go(func() {
		for tick := time.NewTicker(time.Second / 50); ctx.Err() == nil; <-tick.C {
			switch i := rand.IntN(*loadHosts - 1); rand.IntN(4) {
			case 0:
				_, _ = c.Delete(ctx, key(i), client.DeleteOptions{}) // It may be gone.
			default:
				_, _ = c.Set(ctx, key(i), fmt.Sprintf(`{"addr":"10.0.%d.%d","weight":%d}`, i/250, i%250, 1+rand.IntN(256)), client.SetOptions{})
			}
		}
	})
	t.Cleanup(func() { stop(); changes.Wait() })
	return n, c
}

// A browser that shows many hosts under constant change answers its user within 100 ms, and its memory does not grow.
func TestBrowserUnderLoad(t *testing.T) {
	testenv.Long(t)
	n, _ := loadedNode(t)
	b := open(t, n.URL()+"/ui?q=/frontends/") // It has the most hosts.
	b.sees("live", "fe00")
	memory := func() int {
		return eval[int](b, `(gc(), performance.memory.usedJSHeapSize)`) >> 10
	}
	eval[any](b, `window.tasks = []; new PerformanceObserver(l => tasks.push(...l.getEntries().map(e => e.duration))).observe({type: "longtask"});
		window.rows = 0; new MutationObserver(l => rows += l.length)
			.observe(document.querySelector(".row ul"), {childList: true, subtree: true, characterData: true}); null`)
	nodetest.Eventually(t, "the page changes: true", func() string { return fmt.Sprintf("the page changes: %t", eval[bool](b, "rows > 0")) })
	begin := memory()
	time.Sleep(*loadTime / 2)
	half := memory()
	time.Sleep(*loadTime / 2)
	end := memory()
	changes, tasks := eval[int](b, "rows"), eval[[]float64](b, "tasks")
	longest := slices.Max(append(tasks, 0))
	t.Logf("%d hosts for %v: %d changes in the page, %d tasks above 50 ms, the longest took %.0f ms; memory %d kB, %d kB, %d kB",
		*loadHosts, *loadTime, changes, len(tasks), longest, begin, half, end)
	if *loadTime <= loadMoment {
		return
	}
	if longest > 100 {
		t.Errorf("a task took %.0f ms", longest)
	}
	if end > half+half/5 {
		t.Errorf("the memory grows from %d kB to %d kB", half, end)
	}
}

// Many viewers see changes, and heartbeats succeed beside them. `make page-load` also checks that heartbeats are no slower.
func TestHeartbeatsBesideViewers(t *testing.T) {
	testenv.Long(t)
	n, c := loadedNode(t)
	// round returns how long a heartbeat takes, the median of many.
	round := func() time.Duration {
		var all []time.Duration
		for begin := time.Now(); time.Since(begin) < *loadTime/(2*loadRounds); {
			sent := time.Now()
			if _, err := c.Set(t.Context(), "/hosts/me", "10.0.0.1:80", client.SetOptions{TTL: time.Minute}); err != nil {
				t.Fatal(err)
			}
			all = append(all, time.Since(sent))
		}
		slices.Sort(all)
		return all[len(all)/2]
	}
	var alone, beside []time.Duration
	var slower []float64
	for range loadRounds {
		alone = append(alone, round())
		ctx, leave := context.WithCancel(t.Context())
		var viewers sync.WaitGroup
		var begun atomic.Int32
		for range loadViewers {
			viewers.Go(func() { view(ctx, n.URL(), func() { begun.Add(1) }) })
		}
		nodetest.Eventually(t, fmt.Sprintf("%d see changes", loadViewers), func() string { return fmt.Sprintf("%d see changes", begun.Load()) })
		beside = append(beside, round())
		slower = append(slower, float64(beside[len(beside)-1])/float64(alone[len(alone)-1]))
		leave()
		viewers.Wait()
		if *loadTime <= loadMoment {
			return
		}
	}
	slices.Sort(alone)
	slices.Sort(beside)
	slices.Sort(slower)
	t.Logf("a heartbeat takes %v without viewers and %v beside %d", alone[loadRounds/2], beside[loadRounds/2], loadViewers)
	if ratio := slower[loadRounds/2]; ratio > maxSlower {
		t.Errorf("viewers make heartbeats take %.3f times as long", ratio)
	}
}

// view reads the events of the page until ctx ends. It calls begun when the first one comes.
func view(ctx context.Context, url string, begun func()) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/ui/events?q=/frontends/", http.NoBody)
	if err != nil {
		return
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return
	}
	defer resp.Body.Close()
	events := bufio.NewReader(resp.Body)
	if _, err := events.Peek(1); err == nil {
		begun()
	}
	_, _ = events.WriteTo(io.Discard) // It ends with ctx.
}
