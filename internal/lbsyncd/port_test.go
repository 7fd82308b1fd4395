package lbsyncd_test

import (
	"context"
	"testing"

	"rollcall/internal/lbsyncd"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
)

func TestPortMakesRoomForProbes(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{})
	_, log := lbtest.NewLog(t)
	path := feedsOnly(t, t.TempDir(), n.URL(), "").File("lbsync.yaml")
	s, err := lbsyncd.New(t.Context(), lbsyncd.Options{Path: path, Log: log, Connections: 16})
	must(t, err)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- s.Run(ctx, nil) }()
	t.Cleanup(func() {
		stop()
		must(t, <-done)
	})
	nodetest.WantRoomBesideStalled(t, s.Addr(), "/livez")
}
