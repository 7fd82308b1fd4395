package lbsync

import (
	"net/netip"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/serving"
)

// A report says when its hosts may be incomplete. Its version is 2 then, so that old programs do not rely on it.
func TestIncompleteReport(t *testing.T) {
	cfg := &config.Config{Endpoints: []string{"http://127.0.0.1:1"}, Services: map[string]config.Service{"a": {Prefix: "/a"}}}
	f, err := follow.New(cfg, follow.Options{})
	if err != nil {
		t.Fatal(err)
	}
	target := &hostReports{published: &published{}, ignoredChecks: noop{}.IgnoredChecks}
	target.published.setServices(f.Services, serving.View{})
	if got := target.fill(nil, "lb"); got != nil {
		t.Errorf("before the first poll: %+v", got)
	}
	hosts := []serving.Host{{Service: "a", Addr: netip.MustParseAddrPort("10.0.1.1:80"), State: pool.Up}}
	for name, tt := range map[string]struct {
		view           serving.View
		version, hosts int
	}{
		"with all servers":         {serving.View{Hosts: hosts}, 1, 1},
		"with a silent old worker": {serving.View{Hosts: hosts, IncompleteReason: "no answer"}, 2, 1},
		"without a socket":         {serving.View{IncompleteReason: "no socket", Stale: true}, 2, 0},
		"no longer answering":      {serving.View{Hosts: hosts, IncompleteReason: "no answer", Stale: true}, 2, 0},
	} {
		tt.view.Refs = make([]follow.Refs, 1)
		target.published.setView(tt.view)
		got, status := target.fill(nil, "lb")[0], target.published.snapshotStatus()
		if got.Version != tt.version || got.Complete != (tt.version == 1) || got.IncompleteReason != tt.view.IncompleteReason || len(got.Hosts) != tt.hosts {
			t.Errorf("%s: %+v", name, got)
		}
		if status.Servers == nil || len(status.Servers) != tt.hosts || status.ServersUnknown != tt.view.Stale || status.IncompleteReason != got.IncompleteReason {
			t.Errorf("%s: %+v", name, status)
		}
	}
}
