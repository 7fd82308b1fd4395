package e2e

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/ops/machines"
	"rollcall/internal/register/hooks"
	"rollcall/internal/register/hooks/hookstest"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// byMessagesOnBadDay is [fleet.byMessages] with machines that never stop their heartbeats, and faults at random: AWS is away or gets too many
// requests, the reader of the queue restarts, more machines start than it has places, and messages come twice. Before a machine ends, it may
// get a new root volume or wait in a warm pool. Afterwards another hook holds it.
func (f *fleet) byMessagesOnBadDay(t *testing.T) registerFunc {
	t.Helper()
	queue := new(hookstest.SQS)
	aws, c := hookstest.New(t, queue), nodetest.NewClient(t, f.url)
	var group sync.WaitGroup
	t.Cleanup(group.Wait)
	repeat := func(ctx context.Context, least time.Duration, do func(context.Context)) {
		group.Go(func() {
			for ctx.Err() == nil {
				round, cancel := context.WithTimeout(ctx, least+rand.N(least))
				do(round)
				<-round.Done()
				cancel()
			}
		})
	}
	repeat(t.Context(), 4*time.Second, func(ctx context.Context) {
		(&hooks.Queue{
			URL: "http://127.0.0.1/queue", Machines: &machines.Machines{Client: c, Reports: dirs.Reports}, DrainTimeout: time.Minute,
			LaunchTimeout: time.Minute, Lock: time.Second, Places: fleetAtOnce / 2, AWS: aws.Config, Log: slog.New(slog.NewTextHandler(f.log, nil)),
		}).Run(ctx)
	})
	repeat(t.Context(), 200*time.Millisecond, func(context.Context) {
		aws.SetAway(rand.N(6) == 0)
		aws.SetThrottles(rand.N(6) == 0)
	})
	transit := func(id, transition, destination string) {
		token := fmt.Sprint(id, rand.Uint64())
		message := aws.Begin(token, id, transition, destination)
		for range 1 + rand.N(2) {
			queue.Send(message)
		}
		lbtest.Eventually(t, 2*time.Minute, id+" "+transition, func() bool { return !aws.Waits(token) })
	}
	var ended atomic.Int64
	return func(t *testing.T, name string, h *host) (end func()) {
		t.Helper()
		awaitWarm(h)
		running, switchOff := context.WithCancel(t.Context())
		repeat(running, 300*time.Millisecond, func(ctx context.Context) {
			_, _ = c.Set(ctx, "/services/web/"+name, h.Addr(), client.SetOptions{TTL: 15 * time.Second}) // The next one follows.
		})
		isOut := func() {
			h.ExpectsNoVisits.Store(true)
			time.Sleep(time.Second)
			h.ExpectsNoVisits.Store(false)
		}
		transit(name, "LAUNCHING", "AutoScalingGroup")
		return func() {
			defer switchOff()
			switch ended.Add(1) % 3 {
			case 0:
				aws.SetMember(name, "ReplacingRootVolume:Wait")
				transit(name, "TERMINATING", "AutoScalingGroup")
				isOut()
			case 1:
				transit(name, "TERMINATING", "WarmPool")
				isOut()
				transit(name, "LAUNCHING", "AutoScalingGroup")
			}
			aws.SetMember(name, "InService")
			lbtest.Eventually(t, time.Minute, name+" is in service", func() bool {
				_, drained, err := drain.Get(t.Context(), c, name)
				return !drained && err == nil
			})
			aws.SetMember(name, "")
			transit(name, "TERMINATING", "EC2")
			isOut()
		}
	}
}
