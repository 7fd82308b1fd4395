package compare

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
)

func requestFrom(t *testing.T, from, method, path string) *http.Request {
	t.Helper()
	s := &side{net: from}
	r, err := s.request(t.Context(), visit{method: method, path: path, work: 10 * ms})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestHostsCountRepeatedPostsBySide(t *testing.T) {
	seen := newHostLog()
	repeated := requestFrom(t, "a", http.MethodPost, "/")
	for range 2 {
		seen.note(firstPort, repeated)
		seen.note(firstPort, requestFrom(t, "b", http.MethodPost, "/"))
	}
	if seen.of("a").repeatedPosts != 1 || seen.of("b").repeatedPosts != 0 {
		t.Errorf("got %+v, want one repeated POST, from a", seen.records)
	}
}

func TestHostAnswersASecondAfterItsFault(t *testing.T) {
	for _, c := range []struct {
		fault      fault
		from, path string
		want       answer
		delay      time.Duration
	}{
		{fault{page: 503}, "idle", "/", 503, 0},
		{fault{page: 503}, "idle", healthPath, works, 0},
		{fault{pause: 1500 * ms}, "idle", healthPath, works, 500 * ms},
		{fault{slowdown: 21, warmUp: 2000 * ms}, "idle", "/", works, 110 * ms},
		{limited, "idle", "/", works, 50 * ms},
		{limited, "full", "/", 503, 0},
		{limited, "full", badPath, 500, 0},
	} {
		now := time.Now()
		h := &sharedHost{fault: c.fault, since: now.Add(-time.Second), freeAt: map[string]time.Time{"full": now.Add(time.Second)}}
		got, delay := h.decide(requestFrom(t, c.from, http.MethodGet, c.path), now)
		if got != c.want || delay != c.delay {
			t.Errorf("%+v: got %d after %s", c, got, delay)
		}
	}
}

func TestVisitorDoesNotRetryOnAReusedConnection(t *testing.T) {
	seen := newHostLog()
	server := httptest.NewServer(&sharedHost{seen: seen, fault: fault{page: closes}})
	defer server.Close()
	s := &side{net: "127.0", transport: &http.Transport{}}
	s.transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
	}
	for _, path := range []string{healthPath, "/"} {
		resp, err := s.transport.RoundTrip(requestFrom(t, s.net, http.MethodGet, path))
		if err == nil {
			resp.Body.Close()
		}
	}
	if got := seen.of(s.net); got.checks != 1 || got.pages != 1 {
		t.Errorf("got %+v, want one check and one page", got)
	}
}

func TestBrokenSumsAndVerdict(t *testing.T) {
	for _, c := range []struct {
		day          string
		lost         []float64
		sums, misses string
	}{
		{"hang", []float64{99, 0, 30}, "30 30 0", ""},
		{"hang", []float64{31}, "31 31 0", "short days: lost 31, limit 30"},
		{"slow", []float64{45}, "0 45 0", "days with a broken host: lost 45, Caddy tuned 45"},
		{"pause", []float64{1}, "0 0 1", "pause: lost 1, limit 0"},
		{"overload", []float64{260}, "0 0 0", ""},
	} {
		ours := &side{name: judgedSide, lost: map[string][]float64{}}
		peer := &side{name: tunedCaddy, lost: map[string][]float64{}}
		for _, d := range badDays {
			ours.lost[d.key] = []float64{0}
			peer.lost[d.key] = []float64{3}
		}
		ours.lost[c.day] = c.lost
		b := &brokenBench{sides: []*side{ours, peer}, seen: newHostLog()}
		var sums []string
		for _, row := range b.table(badDays, time.Minute).Rows {
			if strings.HasPrefix(row[0], "**sum") {
				sums = append(sums, strings.Trim(row[2], "*"))
			}
		}
		misses := strings.Join(b.misses(badDays), "; ")
		if !slices.Equal(sums, strings.Fields(c.sums)) || misses != c.misses {
			t.Errorf("%+v: got sums %v and misses %q", c, sums, misses)
		}
	}
}
