package node_test

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
)

// What New has bound is free again when another port is taken.
func TestServeReleasesItsPorts(t *testing.T) {
	taken := listen(t)
	address := nodetest.FreeAddress(t)
	for range 2 {
		_, err := node.New(t.Context(), node.Config{Name: "dot", Listen: address, DebugListen: taken}, "v1", slog.New(slog.DiscardHandler))
		if err == nil || !strings.Contains(err.Error(), "debug port: listen tcp "+taken) {
			t.Errorf("got %v, want an error about %s", err, taken)
		}
	}
}

// listen takes a port until the test ends.
func listen(t *testing.T) string {
	t.Helper()
	var lc net.ListenConfig
	taken, err := lc.Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { taken.Close() })
	return taken.Addr().String()
}

// Whatever lbsync refuses, the node serves, and says what to correct.
func TestNodeServesWithoutLbsync(t *testing.T) {
	taken := listen(t)
	for name, tt := range map[string]struct {
		spoil func(d *nodetest.LbsyncDir)
		want  string
	}{
		"a mistake":     {func(d *nodetest.LbsyncDir) { d.Write(t, "lbsync.yaml", "services: {}\n") }, "lbsync.yaml:1:11: services needs at least one service"},
		"Debian's file": {func(d *nodetest.LbsyncDir) { d.Write(t, "haproxy.cfg", "global\n") }, "lbsync did not write this file"},
		"its port taken": {func(d *nodetest.LbsyncDir) {
			d.Write(t, "lbsync.yaml", strings.Replace(d.YAML, "127.0.0.1:0", taken, 1))
		}, taken},
	} {
		t.Run(name, func(t *testing.T) {
			d := nodetest.NewLbsyncDir(t, "")
			tt.spoil(d)
			log, logger := lbtest.NewLog(t)
			n, err := node.New(t.Context(), node.Config{Name: "dot", Listen: "127.0.0.1:0", Lbsync: d.File("lbsync.yaml")}, "v1", logger)
			if err != nil {
				t.Fatal(err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			done := make(chan error, 1)
			go func() { done <- n.Run(ctx) }()
			nodetest.SetOK(t, n.URL()+"/v2/keys/frontends/fe1", "value=10.0.1.1")
			nodetest.WantMetrics(t, n.URL(), "rollcall_lbsync_config_last_reload_success 0")
			cancel()
			if err := <-done; err != nil {
				t.Error(err)
			}
			if !log.Has("failed to start lbsync", "restart the node", tt.want) {
				t.Errorf("the log does not say %q:\n%s", tt.want, log)
			}
		})
	}
}

// A node serves until lbsync, which may be in the middle of a reload, has ended.
func TestServeStopsAfterLbsync(t *testing.T) {
	d := nodetest.NewLbsyncDir(t, "")
	d.Write(t, "reload", "touch "+d.File("begun")+"; until test -e "+d.File("go")+"; do sleep 0.01; done\n")
	d.Write(t, "lbsync.yaml", strings.Replace(d.YAML, `reload: ["true"]`, "reload: [sh, "+d.File("reload")+"]", 1))
	log, logger := lbtest.NewLog(t)
	n, err := node.New(t.Context(), node.Config{Name: "dot", Listen: "127.0.0.1:0", Lbsync: d.File("lbsync.yaml")}, "v1", logger)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	nodetest.Answer(t, http.MethodPut, n.URL()+"/v2/keys/frontends/fe1", "value=10.0.1.1")
	d.Has(t, "begun", "")
	cancel()
	if got := nodetest.Answer(t, http.MethodGet, n.URL()+"/v2/keys/frontends/fe1", ""); !strings.Contains(got, "10.0.1.1") {
		t.Errorf("the stopping node answers %s", got)
	}
	if log.Has("lbsync stopped") {
		t.Error("lbsync has not finished its reload")
	}
	d.Write(t, "go", "")
	if err := <-done; err != nil {
		t.Error(err)
	}
	if !log.Has("lbsync stopped") || !log.Has("node has stopped") {
		t.Error("not all has stopped")
	}
}
