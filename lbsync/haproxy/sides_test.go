package haproxy

import (
	"context"
	"net/netip"
	"testing"

	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyapi"
)

// The router and the health checks run side by side, so the map may still be the previous one when green is to fail open.
func TestSideFailsOpenAfterItsShareHasMoved(t *testing.T) {
	t.Parallel()
	const (
		columns = "1\n# be_name srv_name srv_op_state srv_admin_state srv_uweight srv_check_status srv_check_health\n"
		passes  = " s 2 0 1 15 3\n\n"
		isOut   = " s 0 0 1 17 0\n\n"
	)
	for name, tt := range map[string]struct {
		routes, blue string
		isRevived    bool
	}{
		"it has a share":          {"0x1 a.test/ blue:90:green\n\n", passes, false},
		"it has all clients":      {"0x1 a.test/ green:100:blue\n\n", passes, false},
		"its share has moved":     {"0x1 a.test/ blue:100:green\n\n", passes, true},
		"it is in no split":       {"0x1 a.test/ green\n0x2 b.test/ blue\n\n", passes, true},
		"the other side is out":   {"0x1 a.test/ blue:90:green\n\n", isOut, true},
		"HAProxy has no such map": {"Unknown map identifier\n\n", passes, true},
	} {
		replies := map[string]string{
			"show map routes.map": tt.routes, haproxyapi.CmdState + " blue": columns + "blue" + tt.blue,
			haproxyapi.CmdState + " green": columns + "green" + isOut,
		}
		isRevived := false
		replies[haproxyapi.CmdInfo] = "Name: HAProxy\nPid: 1\n\n"
		k := newHealthKeeper(runtimeOf(senderFunc(func(_ context.Context, command string, _ ...string) (string, error) {
			isRevived = isRevived || command == "set server green/s health up"
			return replies[command], nil
		})), "routes.map", map[string]config.Service{"blue": {}, "green": {}})
		names := []string{"blue", "green"}
		for _, backend := range names {
			k.backendLocked(backend).setWanted([]*serverLine{{name: "s", addr: netip.MustParseAddrPort("127.0.0.1:1"), weight: 1, check: true, rise: 2, fall: 2}})
		}
		k.poll(t.Context(), names)
		k.poll(t.Context(), names)
		if isReported := k.ignoredChecks()["green"] != ""; isRevived != tt.isRevived || isReported != tt.isRevived {
			t.Errorf("%s: green is revived: %t, and reported so: %t", name, isRevived, isReported)
		}
	}
}
