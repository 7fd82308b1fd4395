//go:build linux

package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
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

// visitApp sends a GET from an address of [appVisitorNet].
func visitApp(ctx context.Context, port, path string) testsite.Visit {
	return testsite.Visitor{
		IP:      fmt.Sprint(appVisitorNet, 1+rand.IntN(250)),
		Name:    appDomain,
		Path:    path,
		Header:  http.Header{"X-Forwarded-For": {claimedAddress}, "X-Forwarded-Proto": {"https"}}, // The latter is for direct requests.
		Timeout: time.Minute,
	}.Visit(ctx, port)
}

// An appLoad is a steady flow of visitors. A slow answer does not delay the next request.
type appLoad struct {
	perSecond int
	work      time.Duration
}

var lightAppLoad = appLoad{perSecond: 10, work: 50 * time.Millisecond}

// visitDuring sends the same visitors to both sides while a function runs, and waits for their answers.
func (s *appSite) visitDuring(t *testing.T, load appLoad, during func()) (ours, static testsite.Visits) {
	t.Helper()
	stopOurs := load.start(t, s.ours.ports)
	defer stopOurs()
	stopStatic := load.start(t, s.static.ports)
	defer stopStatic()
	during()
	var sides sync.WaitGroup
	sides.Go(func() { ours = stopOurs() })
	sides.Go(func() { static = stopStatic() })
	sides.Wait()
	t.Logf("Rollcall: %s; static: %s", losses(ours), losses(static))
	return ours, static
}

// start sends visitors to some ports in turn, until the returned function is called. That waits for their answers.
func (l appLoad) start(t *testing.T, ports []string) (stop func() testsite.Visits) {
	t.Helper()
	send := func(_ string, number int) testsite.Visit {
		return visitApp(t.Context(), ports[number%len(ports)], appPage(l.work))
	}
	stopAll := testsite.Visitors{Gap: time.Second / time.Duration(l.perSecond), Send: send}.Start(t.Context(), ports[0])
	return func() testsite.Visits { return stopAll()[ports[0]] }
}

func losses(all testsite.Visits) string {
	return fmt.Sprintf("%d of %d lost, slowest %v", all.Lost(), len(all), all.Slowest())
}
