package lbsync

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/traffic"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/internal/publish"
)

// A TrafficCounter is a [Driver] whose balancer counts requests.
type TrafficCounter interface {
	// ReadTraffic returns the counters. One goroutine calls it, at the same time as all other methods.
	ReadTraffic(ctx context.Context) (traffic.Reading, error)
}

const (
	// Counters are read every trafficInterval. A large or busy balancer spends no more than one part of trafficShare on that, and gets
	// trafficPerServer for each server, unless its summary would expire.
	trafficInterval    = 2 * time.Second
	trafficShare       = 50
	trafficPerServer   = time.Millisecond
	maxTrafficInterval = traffic.TTL / 3
)

// targetTraffic counts the requests of a target's load balancer.
type targetTraffic struct {
	*trafficHistory
	counter   TrafficCounter // nil if the load balancer counts nothing
	header    reports.Header
	published *published
	log       *slog.Logger
}

// trafficHistory is what is known of a balancer's traffic. It outlasts a change of lbsync's configuration.
type trafficHistory struct {
	mu    sync.Mutex // guards meter
	meter traffic.Meter

	publisher traffic.Publisher
}

func (t *trafficHistory) add(r traffic.Reading) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.meter.Add(time.Now(), r)
}

func (t *trafficHistory) stats() map[string]traffic.Stats {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.meter.Stats(time.Now())
}

func (t *trafficHistory) services() map[string]traffic.Service {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.meter.Services(time.Now())
}

func (t *trafficHistory) mismatch() traffic.Mismatch {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.meter.Mismatch()
}

func (t *trafficHistory) progress(service string) map[netip.AddrPort]traffic.Progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.meter.Progress(time.Now(), service)
}

// count reads a balancer's counters, and passes what they say to the guards and to the registry, until ctx ends. The reporter may be nil.
func (t *targetTraffic) count(ctx context.Context, to *publish.Reporter) {
	var previous time.Duration
	for t.counter != nil && ctx.Err() == nil {
		began := time.Now()
		reading, err := t.counter.ReadTraffic(ctx)
		took := time.Since(began)
		pause := trafficPause(reading, min(took, previous)) // One slow reading must not delay the discovery of a hang.
		previous = took
		services := t.published.latestServices()
		if err == nil {
			addTimeouts(reading, services)
			t.add(reading)
		}
		for _, service := range services {
			service.SetProgress(t.header.Config, t.progress(service.Name))
		}
		if err == nil { // Else the summary expires. The target's status says what is wrong with the balancer.
			t.publish(ctx, to)
		}
		sleep.For(ctx, pause)
	}
}

// addTimeouts adds to a reading which of the agents' checks time out.
func addTimeouts(r traffic.Reading, services []*follow.Service) {
	for _, service := range services {
		timeouts := service.Snapshot().Standing.Timeouts
		servers := r.Backends[service.Name].Servers
		for name, server := range servers {
			if timeout, has := timeouts[server.Addr]; has {
				server.Timeout = timeout
				servers[name] = server
			}
		}
	}
}

// trafficPause returns the time from a reading, which took some time, to the next one.
func trafficPause(r traffic.Reading, took time.Duration) time.Duration {
	servers := 0
	for _, b := range r.Backends {
		servers += len(b.Servers)
	}
	return min(max(trafficInterval, trafficShare*took, time.Duration(servers)*trafficPerServer), maxTrafficInterval)
}

func (t *targetTraffic) publish(ctx context.Context, to *publish.Reporter) {
	if to == nil || to.MemberID(t.header.Config) == "" {
		return
	}
	summary := traffic.Summary{Name: t.header.Name, Config: t.header.Config, Member: to.MemberID(t.header.Config), Services: t.services()}
	summary.Mismatch = t.mismatch()
	failedBefore := t.publisher.Failing()
	err := t.publisher.Publish(ctx, time.Now(), to.Put, to.Root, summary)
	if err != nil && !failedBefore && ctx.Err() == nil {
		t.log.Info("failed to publish traffic statistics; the status page will not show them", "error", err)
	}
}
