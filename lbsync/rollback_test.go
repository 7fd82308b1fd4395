package lbsync_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"testing"

	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/timing"
)

// A comparingBalancer shows whether it runs a file. Like a generation, that does not cover what somebody has appended.
type comparingBalancer struct{ *balancer }

const typo = "typo\n"

func (b comparingBalancer) Plan(_ context.Context, file []byte) (lbsync.Plan, error) {
	if bytes.HasPrefix(file, []byte(b.now())) {
		return lbsync.Plan{Running: true}, nil
	}
	return lbsync.Plan{Running: true, ReloadReason: "it runs another file"}, nil
}

func (b comparingBalancer) Sync(ctx context.Context, file []byte) (lbsync.SyncResult, error) {
	plan, err := b.Plan(ctx, file)
	return lbsync.SyncResult{Running: true, ReloadReason: plan.ReloadReason}, err
}

func (b comparingBalancer) CheckCandidate(_ context.Context, path string) error {
	text, err := os.ReadFile(path)
	if bytes.Contains(text, []byte(typo)) {
		return errBroken
	}
	return err
}

// lbsync is killed between installing a file and saving it. The next reload fails.
func TestRollbackAfterAKill(t *testing.T) {
	t.Parallel()
	const saved, installed = "a: s_10.0.1.1_80\n", "a: s_10.0.1.1_80 s_10.0.1.2_80\n"
	for name, tt := range map[string]struct{ inPlace, running, want string }{
		"before the reload": {installed, saved, saved},
		"after the reload":  {installed, installed, installed},
		"and an edit":       {installed + typo, installed, saved},
	} {
		t.Run(name, func(t *testing.T) {
			r, state := newRig(t, "a"), t.TempDir()
			r.running = "the operator's file"
			once := func() error {
				_, logger := lbtest.NewLog(t)
				target := lbsync.Target{Config: r.path, Services: r.services, Driver: comparingBalancer{&r.balancer}, Pace: timing.Pace{Jitter: -1}}
				s, err := lbsync.New(&config.Config{Services: map[string]config.Service{"a": {Prefix: "/a", Port: 80, Probe: config.ProbeNone}}},
					lbsync.Options{Targets: []lbsync.Target{target}, Source: &r.registry, Timing: fast, Logger: logger, Adopt: true, StateDir: state})
				if err != nil {
					t.Fatal(err)
				}
				return s.Once(t.Context())
			}
			r.registry.Set("/a", "fe1", "10.0.1.1")
			if err := errors.Join(once(), os.WriteFile(r.path, []byte(tt.inPlace), 0o600)); err != nil {
				t.Fatal(err)
			}
			r.running = tt.running
			r.registry.Set("/a", "fe2", "10.0.1.2")
			r.registry.Set("/a", "fe3", "10.0.1.3")
			r.breakAt(lbsync.StepVerify, errBroken)
			if err := once(); !errors.Is(err, errBroken) || r.file(t) != tt.want || r.now() != tt.want {
				t.Errorf("the file is %q, and %q runs after the error %v; want %q", r.file(t), r.now(), err, tt.want)
			}
		})
	}
}
