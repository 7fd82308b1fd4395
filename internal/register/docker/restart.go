package docker

import (
	"context"
	"sync"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/register/agent"
)

// With live-restore, containers outlive their engine, but their published ports refuse connections while the next one starts. A load
// balancer's retries can all land on those ports. So while the engine is away, these containers have the lowest weight. Unlike a drain,
// that changes nothing for sticky cookies, for routes, or for a service without other hosts.
const (
	// reconnectTime covers the first attempt to reach the engine again. A proxy may only have closed an idle stream.
	// It is short because a restarted engine can close the ports within 300 ms.
	reconnectTime = 50 * time.Millisecond
	// maxRestart is when the containers get their weights back. An engine that stays away must not overload the other machines.
	maxRestart = 30 * time.Second
)

// bridgeRestart reports the containers in place of an engine that has just gone away, until stop is called.
func (v *inventory) bridgeRestart(ctx context.Context, found chan<- agent.Found) (stop func()) {
	var light, usual agent.Found
	for _, one := range v.serving() {
		usual.Services = append(usual.Services, one.service)
		one.service.Value = one.restartValue
		light.Services = append(light.Services, one.service)
	}
	ctx, cancel := context.WithCancel(ctx)
	sendAfter := func(delay time.Duration, report agent.Found) {
		if sleep.For(ctx, delay) {
			select {
			case found <- report:
			case <-ctx.Done():
			}
		}
	}
	var running sync.WaitGroup
	running.Go(func() { sendAfter(reconnectTime, light); sendAfter(maxRestart, usual) })
	return func() { cancel(); running.Wait() }
}
