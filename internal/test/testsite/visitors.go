package testsite

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"rollcall/internal/base/sleep"
)

// NoAnswer is the result of a visit without a whole response.
const NoAnswer = "no answer"

// A Visitor sends each request on a new connection, so its client never repeats one. The zero value gets the home page.
type Visitor struct {
	// IP is its own address. Name is that of the site.
	IP, Name     string
	Method, Path string
	Header       http.Header
	Jar          http.CookieJar
	// Timeout is 5 seconds by default.
	Timeout time.Duration
}

// VisitorIP returns an address of the loopback for each visitor's number.
func VisitorIP(number int) string { return fmt.Sprintf("127.1.%d.%d", number/250%256, 1+number%250) }

// A Visit is a request and its outcome.
type Visit struct {
	Visitor
	Sent time.Time
	// At counts from the first request of [Visitors].
	At, Took time.Duration
	Status   int // 0 without a whole response
	Body     string
	// Result is the body if the status is 200, and otherwise the status line or [NoAnswer].
	Result string
}

// Visit sends a request to a port of 127.0.0.1, and follows redirects there.
func (v Visitor) Visit(ctx context.Context, port string) Visit {
	visit := Visit{Visitor: v, Sent: time.Now()}
	if err := visit.send(ctx, "127.0.0.1:"+port); err != nil {
		visit.Body = err.Error()
		visit.Result = NoAnswer
	}
	visit.Took = time.Since(visit.Sent)
	return visit
}

func (v *Visit) send(ctx context.Context, addr string) error {
	req, err := http.NewRequestWithContext(ctx, v.Method, "http://"+addr+v.Path, http.NoBody)
	if err != nil {
		return err
	}
	req.Host = v.Name
	if v.Header != nil {
		req.Header = v.Header.Clone()
	}
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(v.IP)}}
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return dialer.DialContext(ctx, network, addr)
	}
	client := http.Client{
		Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true},
		Jar:       v.Jar,
		Timeout:   cmp.Or(v.Timeout, 5*time.Second),
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	v.Status = resp.StatusCode
	v.Body = string(body)
	v.Result = resp.Status
	if v.Status == http.StatusOK {
		v.Result = v.Body
	}
	return nil
}

// Visitors are a steady flow of requests to each of some ports. A slow answer does not delay the next request.
type Visitors struct {
	Gap  time.Duration
	Send func(port string, number int) Visit
}

// For returns the visits of some time, by port. That time is counted in requests, so it stands still while the machine does.
func (v Visitors) For(length time.Duration, ports ...string) map[string]Visits {
	tick := time.NewTicker(v.Gap)
	defer tick.Stop()
	return v.send(ports, func(number int) (time.Duration, bool) {
		if number > 0 {
			<-tick.C
		}
		return time.Duration(number) * v.Gap, number < int(length/v.Gap)
	})
}

// Start sends visitors until stop is called or ctx ends. Stop waits for their answers, and can be called repeatedly.
func (v Visitors) Start(ctx context.Context, ports ...string) (stop func() map[string]Visits) {
	ctx, cancel := context.WithCancel(ctx)
	began := time.Now()
	result := make(chan map[string]Visits, 1)
	go func() {
		result <- v.send(ports, func(number int) (time.Duration, bool) {
			sleep.For(ctx, time.Duration(number)*v.Gap-time.Since(began))
			return time.Since(began).Round(time.Millisecond), ctx.Err() == nil
		})
	}()
	return sync.OnceValue(func() map[string]Visits {
		cancel()
		return <-result
	})
}

// During returns the visits that begin while a function runs.
func (v Visitors) During(ctx context.Context, run func(), ports ...string) map[string]Visits {
	stop := v.Start(ctx, ports...)
	defer stop()
	run()
	return stop()
}

// send runs until the schedule, which waits for each visitor's turn, has no more.
func (v Visitors) send(ports []string, schedule func(number int) (at time.Duration, ok bool)) map[string]Visits {
	got := map[string]Visits{}
	var mu sync.Mutex // guards got
	var requests sync.WaitGroup
	defer requests.Wait()
	for number := 0; ; number++ {
		at, ok := schedule(number)
		if !ok {
			return got
		}
		for _, port := range ports {
			mu.Lock()
			got[port] = append(got[port], Visit{})
			mu.Unlock()
			requests.Go(func() {
				visit := v.Send(port, number)
				visit.At = at
				mu.Lock()
				defer mu.Unlock()
				got[port][number] = visit
			})
		}
	}
}

// Visits are in the order in which they were sent.
type Visits []Visit

// Where returns those that match.
func (all Visits) Where(matches func(Visit) bool) (some Visits) {
	for _, v := range all {
		if matches(v) {
			some = append(some, v)
		}
	}
	return some
}

// After returns those that were sent after a moment.
func (all Visits) After(moment time.Time) Visits {
	return all.Where(func(v Visit) bool { return v.Sent.After(moment) })
}

// Before returns those that were sent before a moment.
func (all Visits) Before(moment time.Time) Visits {
	return all.Where(func(v Visit) bool { return v.Sent.Before(moment) })
}

// Wrong returns those from a time on that have none of the right results.
func (all Visits) Wrong(from time.Duration, right ...string) Visits {
	return all.Where(func(v Visit) bool { return v.At >= from && !slices.Contains(right, v.Result) })
}

// Count returns how many have a result.
func (all Visits) Count(result string) int { return len(all) - len(all.Wrong(0, result)) }

// Lost returns how many lack the status 200.
func (all Visits) Lost() int {
	return len(all.Where(func(v Visit) bool { return v.Status != http.StatusOK }))
}

// Slowest returns the longest time that one took.
func (all Visits) Slowest() (took time.Duration) {
	for _, v := range all {
		took = max(took, v.Took)
	}
	return took.Round(10 * time.Millisecond)
}

// String counts them by their results.
func (all Visits) String() string {
	if len(all) == 0 {
		return "0"
	}
	counts := map[string]int{}
	for _, v := range all {
		counts[v.Result]++
	}
	return fmt.Sprintf("%d (%v, from %v to %v, slowest %v)", len(all), counts, all[0].At, all[len(all)-1].At, all.Slowest())
}
