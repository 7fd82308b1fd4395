package demo

import (
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/route"
	"rollcall/registry/client"
)

const (
	// siteName is the demo's route, and siteTarget its first target.
	siteName   = "shop.test"
	siteTarget = serviceName + "=90 " + canaryName + "=10"
	// meanRate is the visitors' requests per second. It rises and falls by a third in each wave.
	meanRate = 12
	wave     = 4 * time.Minute
	// addresses is how many visitors there are. A split keeps each address on one side.
	addresses = 250
)

// startVisitors gives the site its route, and returns when the status page has the first requests.
func (d *Demo) startVisitors(ctx context.Context, parts *parts, show *instructions) error {
	c, err := client.New([]string{show.node}, client.Options{})
	if err != nil {
		return err
	}
	if show.hasRoutes {
		_, err = c.Set(ctx, route.Name(siteName).Key(), siteTarget, client.SetOptions{})
	}
	if err != nil {
		return fmt.Errorf("set the route %s: %w", siteName, err)
	}
	parts.start(ctx, func(ctx context.Context) error { return sendVisitors(ctx, d.Balance) })
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for !hasVisitors(ctx, c) {
		if !sleep.For(ctx, checkInterval) {
			return fmt.Errorf("lbsync has counted no requests: %w", ctx.Err())
		}
	}
	return nil
}

func hasVisitors(ctx context.Context, c *client.Client) bool {
	counted, _, _ := snapshot.Source{Client: c, Reports: dirs.Reports}.ReadTraffic(ctx) // After an error there are none.
	for _, summary := range counted {
		if summary.Services[serviceName].Requests > 0 {
			return true
		}
	}
	return false
}

// sendVisitors requests the site from a load balancer until ctx ends. The status page shows what becomes of the requests.
func sendVisitors(ctx context.Context, balancer string) error {
	begin := time.Now()
	for i := 0; ; i++ {
		visit(ctx, balancer, net.IPv4(127, 0, 1, byte(1+i%addresses)))
		phase := 2 * math.Pi * float64(time.Since(begin)) / float64(wave)
		rate := meanRate * (1 + math.Sin(phase)/3)
		if !sleep.For(ctx, time.Duration(float64(time.Second)/rate)) {
			return nil
		}
	}
}

func visit(ctx context.Context, balancer string, from net.IP) {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: from}}).DialContext(ctx, network, balancer)
		if err != nil { // macOS has only one loopback address, and the load balancer may have another kind.
			return new(net.Dialer).DialContext(ctx, network, balancer)
		}
		return conn, nil
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+siteName, http.NoBody)
	if err != nil {
		return
	}
	visitor := http.Client{Timeout: time.Second, Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	visitor.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	response, err := visitor.Do(request)
	if err != nil {
		return
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body) // The load balancer counts a failure.
}
