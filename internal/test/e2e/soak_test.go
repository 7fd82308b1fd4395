package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"rollcall/internal/test/promises"
	"rollcall/registry/client"
)

var soakFor = flag.Duration("soak.for", 0, "how long TestSoak runs")

// TestSoak is [TestKills] with a steady load for a long time. It reports how memory and goroutines grow.
//
// The first node of the cluster is never killed, nor is the single one in the second half, so
// that their growth can be told from that of a start.
func TestSoak(t *testing.T) {
	if *soakFor == 0 {
		t.Skip("a measurement: make soak")
	}
	eachClusterSize(t, func(s *soak) {
		s.spell = [2]time.Duration{*soakFor / 50, *soakFor / 20}
		for _, m := range s.nodes {
			for _, scribe := range m.scribes {
				scribe.pause = 10 * time.Millisecond
			}
		}
		s.besideClients(soakWatches, func() {
			for time.Since(s.began) < *soakFor && !s.t.Failed() {
				s.round(s.victims()...)
			}
		})
	})
}

func eachClusterSize(t *testing.T, run func(*soak)) {
	t.Helper()
	for name, size := range map[string]int{"one node": 1, "three nodes": 3} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			run(newSoak(t, size))
		})
	}
}

const (
	soakHosts   = 200
	soakTTL     = 10 * time.Second
	soakWatches = 20
)

// soak is one run on one cluster.
type soak struct {
	*mortals
	client *http.Client
	began  time.Time

	mu      sync.Mutex
	answers map[string]int // by what was asked and what came of it
	wrong   []string       // what should not have been answered
	samples []sample       // of the first node
}

// sample is what a node shows of its own size.
type sample struct {
	at                                              time.Time
	heap, goroutines, files, rss, history, removals float64
}

func newSoak(t *testing.T, size int) *soak {
	t.Helper()
	return &soak{
		mortals: newMortals(t, size), answers: map[string]int{}, began: time.Now(),
		client: &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 100}},
	}
}

// besideClients calls kill while hosts send heartbeats and programs list and watch, and then reports.
func (s *soak) besideClients(watches int, kill func()) {
	ctx, stop := context.WithCancel(s.t.Context())
	defer stop()
	var background sync.WaitGroup
	registered := make(chan struct{})
	background.Go(func() { s.heartbeats(ctx, registered) })
	<-registered
	background.Go(func() { s.listings(ctx) })
	background.Go(func() { s.sample(ctx) })
	for i := range watches {
		background.Go(func() { s.watch(ctx, s.nodes[i%len(s.nodes)]) })
	}
	kill()
	stop()
	background.Wait()
	s.report()
}

// victims returns who is killed next.
func (s *soak) victims() []*mortal {
	switch {
	case len(s.nodes) > 1:
		return []*mortal{s.nodes[1+s.rand.IntN(len(s.nodes)-1)]}
	case time.Since(s.began) < *soakFor/2:
		return s.nodes
	default:
		return nil
	}
}

// note counts an answer.
func (s *soak) note(what, outcome string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answers[what+": "+outcome]++
}

func (s *soak) fail(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wrong = append(s.wrong, time.Since(s.began).Round(time.Millisecond).String()+" "+fmt.Sprintf(format, args...))
}

// ask does a request at a node and returns the answer with the node's index, nil if there is none.
func (s *soak) ask(ctx context.Context, m *mortal, what, method, path string, form url.Values) (body []byte, index uint64) {
	req, err := http.NewRequestWithContext(ctx, method, *m.base.Load()+path, strings.NewReader(form.Encode()))
	if err != nil {
		s.fail("%s: %v", what, err)
		return nil, 0
	}
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := s.client.Do(req)
	if err != nil {
		if ctx.Err() == nil {
			s.note(what, "node is down")
		}
		return nil, 0
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	switch {
	case err != nil:
		s.note(what, "cut off")
		return nil, 0
	case resp.StatusCode == http.StatusServiceUnavailable, strings.Contains(string(body), `"errorCode":301`):
		s.note(what, "node is not ready")
		return nil, 0
	case resp.StatusCode >= 500:
		s.fail("%s: %s %s", what, resp.Status, body)
	}
	s.note(what, "answered")
	index, _ = strconv.ParseUint(resp.Header.Get("X-Etcd-Index"), 10, 64)
	return body, index
}

// list looks at a directory of a node, and tells the checker.
func (s *soak) list(ctx context.Context, m *mortal, what, path string) (l promises.Listing, ok bool) {
	began := time.Now()
	body, index := s.ask(ctx, m, what, http.MethodGet, path, nil)
	if body == nil {
		return l, false
	}
	answer := client.Response{Index: index}
	if err := json.Unmarshal(body, &answer); err != nil || answer.Node == nil {
		s.fail("%s: %v: %s", what, err, body)
		return l, false
	}
	l = promises.NewListing(m.name, &answer, began, time.Now())
	s.check.Listing(l)
	return l, true
}

// heartbeats has all hosts heartbeat three times in a TTL, each at a node that answers.
func (s *soak) heartbeats(ctx context.Context, registered chan struct{}) {
	tick := time.NewTicker(soakTTL / 3 / soakHosts)
	defer tick.Stop()
	var under sync.WaitGroup
	defer under.Wait()
	for i := 0; ctx.Err() == nil; i++ {
		host := i % soakHosts
		if i == soakHosts {
			under.Wait()
			close(registered)
		}
		under.Go(func() { s.heartbeat(ctx, host) })
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

func (s *soak) heartbeat(ctx context.Context, host int) {
	key, value := fmt.Sprintf("/frontends/fe%d", host), fmt.Sprintf("10.0.%d.%d:80", host/250, host%250)
	form := url.Values{"value": {value}, "ttl": {strconv.Itoa(int(soakTTL.Seconds()))}}
	for i := range 3 * len(s.nodes) {
		m := s.nodes[(host+i)%len(s.nodes)]
		began := time.Now()
		if body, _ := s.ask(ctx, m, "heartbeat", http.MethodPut, "/v2/keys"+key, form); body != nil {
			s.check.Heartbeat(key, promises.Heartbeat{Node: m.name, Value: value, TTL: soakTTL, Began: began, Ended: time.Now()})
			return
		}
		if ctx.Err() != nil {
			return
		}
		time.Sleep(100 * time.Millisecond) // a client's pause before it tries again
	}
}

// listings reads the hosts at all nodes in turn.
func (s *soak) listings(ctx context.Context) {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for i := 0; ctx.Err() == nil; i++ {
		s.list(ctx, s.nodes[i%len(s.nodes)], "listing", "/v2/keys/frontends")
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// watch follows everything at one node from one index to the next, and begins anew where it
// is told to, or the node is down.
func (s *soak) watch(ctx context.Context, m *mortal) {
	for ctx.Err() == nil {
		if l, ok := s.list(ctx, m, "whole listing", "/v2/keys/?recursive=true"); ok {
			events := s.check.Follow(l)
			for next, ok := l.Index+1, true; ok; {
				next, ok = s.wait(ctx, m, events, next)
			}
			events.End()
		}
		time.Sleep(50 * time.Millisecond) // a client's pause before it tries again
	}
}

// wait takes the next event, and returns the index from which to wait for the one after it.
func (s *soak) wait(ctx context.Context, m *mortal, into *promises.Stream, from uint64) (next uint64, ok bool) {
	body, _ := s.ask(ctx, m, "watch", http.MethodGet, fmt.Sprint("/v2/keys/?wait=true&recursive=true&waitIndex=", from), nil)
	var event client.Response
	if len(body) == 0 || json.Unmarshal(body, &event) != nil || event.Node == nil {
		return 0, false
	}
	into.Event(&event)
	return event.Node.ModifiedIndex + 1, true
}

// sample looks at the size of the first node.
func (s *soak) sample(ctx context.Context) {
	tick := time.NewTicker(max(time.Second/4, min(*soakFor/200, 5*time.Second)))
	defer tick.Stop()
	for ctx.Err() == nil {
		body, _ := s.ask(ctx, s.nodes[0], "metrics", http.MethodGet, "/metrics", nil)
		figure := func(name string) float64 {
			for lines := bufio.NewScanner(strings.NewReader(string(body))); lines.Scan(); {
				if text, ok := strings.CutPrefix(lines.Text(), name+" "); ok {
					value, _ := strconv.ParseFloat(text, 64)
					return value
				}
			}
			return 0
		}
		if body != nil {
			s.mu.Lock()
			s.samples = append(s.samples, sample{
				time.Now(), figure("go_memstats_heap_alloc_bytes"), figure("go_goroutines"), figure("process_open_fds"), figure("process_resident_memory_bytes"),
				figure("rollcall_history_bytes"), figure("rollcall_replication_removals"),
			})
			s.mu.Unlock()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// report prints what was seen, as Markdown.
func (s *soak) report() {
	var text strings.Builder
	fmt.Fprintf(&text, "%v, %d nodes: %d kills, %d acknowledged writes, %d wrong answers\n\n| requests | number |\n|---|---|\n",
		time.Since(s.began).Round(time.Second), len(s.nodes), s.kills, s.acks(), len(s.wrong))
	for _, what := range slices.Sorted(maps.Keys(s.answers)) {
		fmt.Fprintf(&text, "| %s | %d |\n", what, s.answers[what])
	}
	text.WriteString("\n| first node, second half | mean | growth an hour |\n|---|---|---|\n")
	for _, row := range []struct {
		name string
		unit float64
		of   func(sample) float64
	}{
		{"heap, MiB", 1 << 20, func(s sample) float64 { return s.heap }},
		{"of it history, MiB", 1 << 20, func(s sample) float64 { return s.history }},
		{"removals remembered", 1, func(s sample) float64 { return s.removals }},
		{"resident, MiB", 1 << 20, func(s sample) float64 { return s.rss }},
		{"goroutines", 1, func(s sample) float64 { return s.goroutines }},
		{"open files", 1, func(s sample) float64 { return s.files }},
	} {
		mean, slope := s.trend(row.of)
		fmt.Fprintf(&text, "| %s | %.1f | %+.1f |\n", row.name, mean/row.unit, slope*3600/row.unit)
	}
	s.t.Log(text.String())
	for _, wrong := range s.wrong[:min(len(s.wrong), 20)] {
		s.t.Error(wrong)
	}
	if s.answers["listing: answered"] == 0 || s.answers["watch: answered"] == 0 || s.answers["heartbeat: answered"] == 0 {
		s.t.Error("it was no load")
	}
}

// trend returns the mean of a figure and its growth a second, by least squares, in the second
// half of the time.
func (s *soak) trend(of func(sample) float64) (mean, slope float64) {
	half := s.samples[:0:0]
	for _, p := range s.samples {
		if p.at.Sub(s.began) > *soakFor/2 {
			half = append(half, p)
		}
	}
	n := float64(len(half))
	var meanTime float64
	for _, p := range half {
		mean += of(p) / n
		meanTime += p.at.Sub(s.began).Seconds() / n
	}
	var both, square float64
	for _, p := range half {
		t := p.at.Sub(s.began).Seconds() - meanTime
		both += t * (of(p) - mean)
		square += t * t
	}
	return mean, both / square
}
