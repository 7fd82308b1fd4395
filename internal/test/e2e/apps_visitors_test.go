//go:build linux

package e2e

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	appDomain = "shop.example.com"
	// appVisitorNet is on the loopback of the test's own network. Frameworks would take a private address for that of a proxy.
	appVisitorNet = "198.51.100."
	// claimedAddress is what each visitor writes into X-Forwarded-For.
	claimedAddress = "203.0.113.9"
)

var appPages atomic.Int64

// appPage returns the path of a page that occupies a worker for some time. Each path is unique, so hosts can tell whom they got.
func appPage(work time.Duration) string {
	return fmt.Sprintf("/page?ms=%d&id=%d", work.Milliseconds(), appPages.Add(1))
}

// An appVisit is a request and its outcome.
type appVisit struct {
	path, from string
	sent       time.Time
	took       time.Duration
	status     int // 0 without a whole answer
	body       string
}

// visitApp sends a GET on a new connection, so that the client never repeats it.
func visitApp(ctx context.Context, port, path string) *appVisit {
	v := &appVisit{path: path, from: fmt.Sprint(appVisitorNet, 1+rand.IntN(250)), sent: time.Now()}
	if err := v.send(ctx, port); err != nil {
		v.body = err.Error()
	}
	v.took = time.Since(v.sent)
	return v
}

func (v *appVisit) send(ctx context.Context, port string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://127.0.0.1:"+port+v.path, http.NoBody)
	if err != nil {
		return err
	}
	req.Host = appDomain
	req.Header.Set("X-Forwarded-For", claimedAddress)
	req.Header.Set("X-Forwarded-Proto", "https") // For requests that go straight to a host.
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(v.from)}}
	transport := http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	v.status = resp.StatusCode
	v.body = string(body)
	return nil
}

type appVisits []*appVisit

func (all appVisits) where(matches func(*appVisit) bool) (some appVisits) {
	for _, v := range all {
		if matches(v) {
			some = append(some, v)
		}
	}
	return some
}

func (all appVisits) after(moment time.Time) appVisits {
	return all.where(func(v *appVisit) bool { return v.sent.After(moment) })
}

func (all appVisits) before(moment time.Time) appVisits {
	return all.where(func(v *appVisit) bool { return v.sent.Before(moment) })
}

func (all appVisits) lost() int {
	return len(all.where(func(v *appVisit) bool { return v.status != http.StatusOK }))
}

func (all appVisits) slowest() (took time.Duration) {
	for _, v := range all {
		took = max(took, v.took)
	}
	return took.Round(10 * time.Millisecond)
}

func (all appVisits) String() string {
	statuses := map[int]int{}
	for _, v := range all {
		statuses[v.status]++
	}
	return fmt.Sprintf("%d of %d lost, slowest %v, statuses %v", all.lost(), len(all), all.slowest(), statuses)
}

// An appLoad is a steady flow of visitors. A slow answer does not delay the next request.
type appLoad struct {
	perSecond int
	work      time.Duration
}

var lightAppLoad = appLoad{perSecond: 10, work: 50 * time.Millisecond}

// visitDuring sends the same visitors to both sides while a function runs, and waits for their answers.
func (s *appSite) visitDuring(t *testing.T, load appLoad, during func()) (ours, static appVisits) {
	t.Helper()
	done := make(chan struct{})
	stop := sync.OnceFunc(func() { close(done) })
	defer stop()
	var sides sync.WaitGroup
	sides.Go(func() { ours = load.send(t.Context(), s.ours.ports, done) })
	sides.Go(func() { static = load.send(t.Context(), s.static.ports, done) })
	during()
	stop()
	sides.Wait()
	t.Logf("Rollcall: %v; static: %v", ours, static)
	return ours, static
}

// start sends visitors until the returned function is called, which waits for their answers.
func (l appLoad) start(t *testing.T, ports []string) (stop func() appVisits) {
	t.Helper()
	sending, cancel := context.WithCancel(t.Context())
	visits := make(chan appVisits, 1)
	go func() { visits <- l.send(t.Context(), ports, sending.Done()) }() //nolint:contextcheck // Open visits outlast the sending.
	return func() appVisits {
		cancel()
		return <-visits
	}
}

// send uses the ports in turn.
func (l appLoad) send(ctx context.Context, ports []string, stop <-chan struct{}) (all appVisits) {
	var requests sync.WaitGroup
	defer requests.Wait()
	for due := time.Now(); ; due = due.Add(time.Second / time.Duration(l.perSecond)) {
		select {
		case <-stop:
			return all
		case <-time.After(time.Until(due)):
		}
		port := ports[len(all)%len(ports)]
		v := new(appVisit)
		all = append(all, v)
		requests.Go(func() { *v = *visitApp(ctx, port, appPage(l.work)) })
	}
}
