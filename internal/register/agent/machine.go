package agent

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/ops/machines"
	"rollcall/internal/register/cloud"
	"rollcall/registry/client"
)

// noticePause is the time between two questions whether the machine has to leave.
const noticePause = 2 * time.Second

// noticeLabel precedes the cloud's notice in the status that the agent sends to systemd.
const noticeLabel = ", the machine is leaving service: "

// NoticeIn returns the cloud's notice in an agent's systemd status, or "".
func NoticeIn(status string) string {
	_, rest, _ := strings.Cut(status, noticeLabel)
	notice, _, _ := strings.Cut(rest, ";") // Faults follow.
	return notice
}

// followMachine returns a channel that gets the notice that the machine has to leave when it changes; empty means that the machine stays.
// The first notice is in force already, so that a machine that its group has given up does not register itself. A metadata service that
// does not answer changes nothing.
func (h *Host) followMachine(ctx context.Context) <-chan string {
	if h.Machine == nil {
		return nil
	}
	notices := make(chan string)
	go h.poll(ctx, notices)
	select {
	case h.notice = <-notices:
	case <-ctx.Done():
	}
	if h.isWarming = cloud.IsWarmPool(h.notice); h.notice != "" && !h.isWarming {
		h.Log.WarnContext(ctx, "cloud notice pending; not registering any service", "notice", h.notice)
	}
	return notices
}

// poll sends the notice that is in force, and each change of it, until ctx ends.
func (h *Host) poll(ctx context.Context, notices chan<- string) {
	last, failing := "", false
	for first := true; ctx.Err() == nil; sleep.For(ctx, noticePause) {
		notice, err := h.Machine.Notice(ctx)
		if err != nil {
			notice = last
		}
		if err != nil && !failing && ctx.Err() == nil {
			h.Log.WarnContext(ctx, "failed to poll the cloud for termination notices; retrying", "error", err)
		}
		failing = err != nil
		if notice == last && !first {
			continue
		}
		select {
		case notices <- notice:
		case <-ctx.Done():
		}
		first, last = false, notice
	}
}

// obey has all services leave the registry, or return. The program goes on.
func (h *Host) obey(ctx, patience context.Context, notice string) {
	h.notice, h.isWarming = notice, false
	if h.comeBack != nil {
		h.comeBack()
	}
	if notice == "" {
		h.Log.InfoContext(ctx, "cloud notice cleared; registering the services again")
		if err := h.apply(ctx, patience, h.settings); err != nil {
			h.Log.ErrorContext(ctx, "failed to register the services again", "error", err)
		}
		return
	}
	h.Log.InfoContext(ctx, "cloud notice received; draining all services", "notice", notice)
	for _, r := range h.services {
		r.leave()
	}
	ctx, h.comeBack = context.WithCancel(ctx)
	go h.reportLeft(ctx, slices.Collect(maps.Values(h.services)))
}

// reportLeft lets the cloud go on when services have left.
func (h *Host) reportLeft(ctx context.Context, services []*running) {
	before := time.Now().Add(-time.Minute) // Other machines may have got the notice a little earlier.
	for _, r := range services {
		select {
		case <-r.done:
		case <-ctx.Done():
			return
		}
	}
	h.Log.InfoContext(ctx, "all services deregistered")
	if machine, ok := h.Machine.(cloud.Approver); ok && len(services) > 0 {
		others := machines.Machines{Client: services[0].client, Reports: services[0].Reports}
		if err := machine.Approve(ctx, func(ids []string) error { return others.AwaitLeft(ctx, ids, before) }); err != nil && ctx.Err() == nil {
			h.Log.InfoContext(ctx, "cloud event not approved; it starts at its scheduled time", "cause", err)
		}
	}
	if h.Left == nil {
		return
	}
	if err := h.Left(ctx); err != nil && ctx.Err() == nil {
		h.Log.WarnContext(ctx, "failed to complete the lifecycle hook; it will time out", "error", err)
	}
}

// sayReady is all that a service does on a machine that starts for a warm pool. When it works, it has an entry that asks for no requests,
// until the reader of the group's queue has seen that and drained the machine.
func (s *Service) sayReady(ctx context.Context, states <-chan status) {
	for latest := (status{}); latest.state != pool.Up; {
		select {
		case latest = <-states:
		case <-ctx.Done():
			return
		}
	}
	s.logger().InfoContext(ctx, "service is ready for the warm pool; it receives no traffic")
	ctx, cancel := context.WithTimeout(ctx, machines.LaunchTimeout) // There may be no queue.
	defer cancel()
	server, _ := hoststate.Parse(s.entry.value) // Validate has checked it.
	for ; ctx.Err() == nil; sleep.For(ctx, s.TTL/3) {
		if _, drained, _ := drain.Get(ctx, s.client, drain.Machine(s.entry.key, server.InstanceID)); drained {
			return
		}
		_ = s.eventually(ctx, retryPause, "register", func() error { // Failures are logged.
			if err := s.checkKey(ctx); err != nil {
				return err
			}
			_, err := s.client.Set(ctx, s.entry.key, s.entry.in(pool.Drain), client.SetOptions{TTL: s.TTL})
			return err
		})
	}
}
