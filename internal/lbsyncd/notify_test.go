package lbsyncd_test

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/base/systemd"
	"rollcall/internal/lbsyncd"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/lbtest"
)

// Without the registry lbsync is up after a while, because the balancers have what they had.
func TestNotifyOfLbsyncWithoutRegistry(t *testing.T) {
	t.Parallel()
	host, d := nodetest.NewSystemd(t), nodetest.NewLbsyncDir(t, nodetest.Endpoints("http://127.0.0.1:1"))
	log := slog.New(slog.DiscardHandler)
	s, err := lbsyncd.New(t.Context(), lbsyncd.Options{Path: d.File("lbsync.yaml"), Log: log, Notify: systemd.New(host.Lookup, log)})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	s.SendStatus(time.Now())
	if lines := host.Until(t, "STATUS=0 of 1 file in sync, registry unreachable"); slices.Contains(lines, "READY=1") {
		t.Errorf("ready at once: %q", lines)
	}
	s.SendStatus(time.Now().Add(-lbsyncd.StartTimeout - time.Second))
	host.Until(t, "READY=1")
}

// Faults that leave the balancers in sync are in the status, too.
func TestNotifyOfFaults(t *testing.T) {
	t.Parallel()
	host, d := nodetest.NewSystemd(t), nodetest.NewLbsyncDir(t, nodetest.Endpoints("http://127.0.0.1:1"))
	d.Write(t, "lbsync.yaml", strings.Replace(d.YAML, "port: 8080", "port: 8080, remote: {endpoints: ['http://127.0.0.1:2']}", 1))
	log := slog.New(slog.DiscardHandler)
	notify := systemd.New(host.Lookup, log)
	s, err := lbsyncd.New(t.Context(), lbsyncd.Options{Path: d.File("lbsync.yaml"), Log: log, Notify: notify, NotifyTicks: notify.C()})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	reload, done, status := make(chan os.Signal), make(chan error, 1), host.Follow()
	go func() { done <- s.Run(ctx, reload) }()
	d.Write(t, "lbsync.yaml", "servces:")
	reload <- syscall.SIGHUP
	nodetest.Eventually(t, "0 of 1 file in sync, registry unreachable, remote site unreachable, failed to reload lbsync.yaml", status)
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// The loop that reloads also tells systemd that lbsync is alive. While a reload hangs, systemd gets no message.
func TestWatchdogOfStuckLbsync(t *testing.T) {
	t.Parallel()
	d := nodetest.NewLbsyncDir(t, nodetest.Endpoints("http://127.0.0.1:1"))
	host, stuck, loads := nodetest.NewSystemd(t), make(chan struct{}), make(chan struct{}, 2)
	notify := systemd.New(host.Lookup, slog.New(slog.DiscardHandler))
	notify.SetReady()
	s, err := lbsyncd.New(t.Context(), lbsyncd.Options{
		Path: d.File("lbsync.yaml"), Log: slog.New(slog.DiscardHandler), Notify: notify, NotifyTicks: notify.C(),
		Source: func(*config.Config) follow.Source {
			loads <- struct{}{}
			if len(loads) == 2 {
				<-stuck
			}
			return nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	reload, done := make(chan os.Signal), make(chan error, 1)
	go func() { done <- s.Run(ctx, reload) }()
	host.Until(t, "WATCHDOG=1")
	host.Until(t, "WATCHDOG=1")
	reload <- syscall.SIGHUP
	lbtest.Eventually(t, 30*time.Second, "a reload", func() bool { return len(loads) == 2 })
	host.Waiting(t)
	time.Sleep(200 * time.Millisecond) // As long as it takes to see that there is none.
	if got := host.Waiting(t); len(got) > 0 {
		t.Errorf("an lbsync that is stuck tells %q", got)
	}
	close(stuck)
	host.Until(t, "WATCHDOG=1")
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
