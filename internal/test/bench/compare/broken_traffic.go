package compare

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/internal/base/sleep"
)

const (
	// visitTimeout is how long a visitor waits for an answer.
	visitTimeout = 4 * time.Second
	// reportWork is the time that a host needs for a slow report.
	reportWork = 2 * time.Second
)

// A traffic describes the requests of a phase. A third of them are POSTs.
type traffic struct {
	seconds, rate float64
	isEven        bool          // Requests arrive at equal intervals instead of at random.
	work          time.Duration // the mean time that a host needs for a page
	bad           float64       // the share of requests for badPath, which never count as lost
	reports       float64       // the share of requests that take reportWork
	late          time.Duration // A slower answer is lost. Default: visitTimeout.
	countsFrom    time.Duration // Earlier requests never count as lost.
	webSockets    int           // They open first, and stay until the end of the day.
	hasCrawler    bool          // One more client asks for badPath ten times in a row, each second.
	isSticky      bool          // The crawler has a sticky cookie of judgedSide.
}

// A visit is a request that each side gets.
type visit struct {
	at, work             time.Duration
	method, path, cookie string
}

// visits returns the requests in order. The methods are shuffled, because a fixed order would fall in step with round robin.
func (t traffic) visits() []visit {
	var all []visit
	for i, n := range rand.Perm(int(t.seconds * t.rate)) {
		second := rand.Float64() * t.seconds
		if t.isEven {
			second = float64(i) / t.rate
		}
		v := visit{at: scale(time.Second, second), work: scale(t.work, 0.5+rand.Float64()), method: http.MethodGet, path: "/"}
		if n%3 == 0 {
			v.method = http.MethodPost
		}
		if rand.Float64() < t.bad {
			v.path = badPath
		}
		if rand.Float64() < t.reports {
			v.work = reportWork
		}
		all = append(all, v)
	}
	slices.SortFunc(all, func(a, b visit) int { return cmp.Compare(a.at, b.at) })
	return all
}

func scale(d time.Duration, factor float64) time.Duration { return time.Duration(float64(d) * factor) }

// send gives all sides the same requests at the same times, and returns their losses. A slow answer does not delay the next request.
func (b *brokenBench) send(ctx context.Context, t traffic) []atomic.Int32 {
	lost := make([]atomic.Int32, len(b.sides))
	var requests sync.WaitGroup
	if t.hasCrawler {
		for _, s := range b.sides {
			requests.Go(func() { s.crawl(ctx, int(t.seconds)) })
		}
	}
	began := time.Now()
	for _, v := range t.visits() {
		if !sleep.For(ctx, v.at-time.Since(began)) {
			break
		}
		if behind := time.Since(began) - v.at; behind > 100*ms { // The machine has stalled. To catch up would be a burst.
			b.stalled += behind
			began = began.Add(behind)
		}
		counts := v.path != badPath && v.at >= t.countsFrom
		for i, s := range b.sides {
			requests.Go(func() {
				sent := time.Now()
				_, err := s.ask(ctx, v)
				if counts && (err != nil || time.Since(sent) > cmp.Or(t.late, visitTimeout)) {
					lost[i].Add(1)
				}
			})
		}
	}
	requests.Wait()
	return lost
}

func (s *side) crawl(ctx context.Context, seconds int) {
	for range seconds {
		began := time.Now()
		for range 10 {
			_, _ = s.ask(ctx, visit{method: http.MethodGet, path: badPath, cookie: s.cookie}) // It always fails.
		}
		sleep.For(ctx, time.Second-time.Since(began))
	}
}

// ask sends a request, and returns the answer's header. A WebSocket stays open; any other status but 200 is an error.
func (s *side) ask(ctx context.Context, v visit) (http.Header, error) {
	ctx, cancel := context.WithTimeout(ctx, visitTimeout)
	defer cancel()
	req, err := s.request(ctx, v)
	if err != nil {
		return nil, err
	}
	resp, err := s.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusSwitchingProtocols {
		s.webSockets = append(s.webSockets, resp.Body)
		return resp.Header, nil
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s %s: %s", s.name, v.method, v.path, resp.Status)
	}
	return resp.Header, nil
}

// request gives even a GET a body, which is empty. It cannot be rewound, so the transport never hides a failure by a retry.
func (s *side) request(ctx context.Context, v visit) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, v.method, "http://"+s.net+".0.9:8000"+v.path, io.NopCloser(strings.NewReader("")))
	if err != nil {
		return nil, err
	}
	req.TransferEncoding = []string{"identity"}
	req.Header.Set(sideHeader, s.net)
	req.Header.Set(workHeader, v.work.String())
	if v.cookie != "" {
		req.Header.Set("Cookie", v.cookie)
	}
	if v.method == http.MethodPost {
		req.Body = io.NopCloser(strings.NewReader("x"))
		req.ContentLength = 1
		req.Header.Set(idHeader, strconv.FormatUint(rand.Uint64(), 36))
	}
	if v.path == socketPath {
		req.Header.Set("Connection", "upgrade")
		req.Header.Set("Upgrade", "websocket")
		req.Header.Set("Sec-WebSocket-Key", socketKey)
	}
	return req, nil
}

func (s *side) openWebSockets(ctx context.Context, count int) error {
	for range count {
		if _, err := s.ask(ctx, visit{method: http.MethodGet, path: socketPath}); err != nil {
			return err
		}
	}
	return nil
}

func (s *side) closeWebSockets() {
	for _, socket := range s.webSockets {
		socket.Close()
	}
	s.webSockets = nil
}
