package hooks

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/autoscaling"
	"github.com/aws/aws-sdk-go-v2/service/autoscaling/types"

	"rollcall/internal/base/sleep"
	"rollcall/internal/register/cloud/lifecycle"
)

const (
	// timeoutLife is how long the time-out of a hook is remembered.
	timeoutLife = 5 * time.Minute
	// maxDescribed is how many instances one request can ask for.
	maxDescribed = 50
)

// scaling is what a [Queue] asks of Auto Scaling. All programs of an account share a limit of requests there, so it asks seldom.
type scaling struct {
	api *autoscaling.Client
	// shortest is a time between two heartbeats that is enough for every hook.
	shortest time.Duration
	log      *slog.Logger

	mu      sync.Mutex                  // guards periods, also during the request that all who wait share
	periods map[lifecycle.Action]period // by group and hook
}

// A period is the time between two heartbeats of a hook.
type period struct {
	time.Duration
	until time.Time // when to ask again
}

// keepWaiting sends the heartbeats of an event's hook until ctx ends or the hook is over.
func (s *scaling) keepWaiting(ctx context.Context, e event) {
	if sleep.For(ctx, s.shortest); e.action.Hook == "" || ctx.Err() != nil { // Most ends are over by now.
		return
	}
	if e.isStart() { // It has begun with a heartbeat.
		sleep.For(ctx, s.period(ctx, e.action)-s.shortest)
	}
	for failures := 0; ctx.Err() == nil; {
		err := s.heartbeat(ctx, e.action)
		if lifecycle.IsOver(err) {
			return
		}
		next := s.period(ctx, e.action)
		if failures++; err == nil {
			failures = 0
		} else {
			next = min(next, backoff(s.shortest/4, failures))
		}
		sleep.For(ctx, next)
	}
}

// period returns half of a hook's time-out, or the shortest period if AWS does not tell that.
func (s *scaling) period(ctx context.Context, a lifecycle.Action) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	hook := lifecycle.Action{Group: a.Group, Hook: a.Hook}
	p, known := s.periods[hook]
	if time.Now().Before(p.until) {
		return p.Duration
	}
	p = period{cmp.Or(p.Duration, s.shortest), time.Now().Add(s.shortest)}
	out, err := s.api.DescribeLifecycleHooks(ctx, &autoscaling.DescribeLifecycleHooksInput{AutoScalingGroupName: &a.Group, LifecycleHookNames: []string{a.Hook}})
	switch {
	case ctx.Err() != nil:
		return p.Duration
	case err == nil && len(out.LifecycleHooks) == 1 && aws.ToInt32(out.LifecycleHooks[0].HeartbeatTimeout) > 0:
		p = period{time.Duration(*out.LifecycleHooks[0].HeartbeatTimeout) * time.Second / 2, time.Now().Add(timeoutLife)}
	case !known:
		s.log.WarnContext(ctx, "failed to get the lifecycle hook's timeout; sending frequent heartbeats; allow autoscaling:DescribeLifecycleHooks",
			"hook", a.Hook, "error", err)
	}
	if s.periods == nil {
		s.periods = map[lifecycle.Action]period{}
	}
	s.periods[hook] = p
	return p.Duration
}

// heartbeat has a hook wait for longer.
func (s *scaling) heartbeat(ctx context.Context, a lifecycle.Action) error {
	in := &autoscaling.RecordLifecycleActionHeartbeatInput{AutoScalingGroupName: &a.Group, LifecycleHookName: &a.Hook, InstanceId: &a.Instance}
	if a.Token != "" {
		in.LifecycleActionToken = &a.Token
	}
	_, err := s.api.RecordLifecycleActionHeartbeat(ctx, in)
	return err
}

// complete lets the group go on.
func (s *scaling) complete(ctx context.Context, a lifecycle.Action, result string) error {
	return s.patiently(ctx, func() error { return lifecycle.Complete(ctx, s.api, a, result) })
}

// patiently makes a request again, after growing pauses, while AWS says that it gets too many.
func (s *scaling) patiently(ctx context.Context, request func() error) error {
	for failures := 0; ; failures++ {
		if err := request(); !isThrottled(err) || ctx.Err() != nil {
			return err
		}
		sleep.For(ctx, backoff(s.shortest/10, failures))
	}
}

// inService returns those of some instances that are in service.
func (s *scaling) inService(ctx context.Context, ids []string) (found []string, err error) {
	for some := range slices.Chunk(ids, maxDescribed) {
		out, err := s.api.DescribeAutoScalingInstances(ctx, &autoscaling.DescribeAutoScalingInstancesInput{InstanceIds: some})
		if err != nil {
			return found, err
		}
		for _, i := range out.AutoScalingInstances {
			if aws.ToString(i.LifecycleState) == string(types.LifecycleStateInService) {
				found = append(found, aws.ToString(i.InstanceId))
			}
		}
	}
	return found, nil
}
