package hooks_test

import (
	"log/slog"
	"strings"
	"testing"

	"rollcall/internal/base/faults"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/register/hooks"
	"rollcall/internal/register/hooks/hookstest"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
)

// Only a silent balancer whose machine has ended is forgotten.
func TestBalancersOfEndedMachines(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	c, cloud := nodetest.NewClient(t, n.URL()), hookstest.New(t, nil)
	for name, id := range map[string]string{
		"ended": "i-1", "i-2": "", "i-2.ec2.internal": "", "reports": "i-1", "shuts-down": "i-3", "runs": "i-4", "i-1": "i-4", "elsewhere": "4711", "unknown": "",
	} {
		m := reports.Member{ID: "0a1b2c3d", Name: name, Config: "/lb.cfg", InstanceID: id}
		nodetest.Set(t, c, m.Key(dirs.Reports), m.Text())
	}
	nodetest.Set(t, c, "/_lbsync/web/reports.0a1b2c3d", reports.Report{Version: 1, Complete: true, Name: "reports", Member: "0a1b2c3d", Prefix: "/web"}.Text())
	for id, state := range map[string]string{"i-1": "Terminated", "i-2": "Terminated", "i-3": "Terminating", "4711": "Terminated"} {
		cloud.SetMember(id, state)
	}
	b := hooks.Balancers{
		Registry: snapshot.Source{Client: c, Reports: dirs.Reports}, Source: hooks.EC2{AWS: cloud.Config},
		Log: slog.New(slog.DiscardHandler),
	}
	b.Faults = &faults.Set{}
	poll := func(fails bool, want string) {
		t.Helper()
		if err := b.Poll(t.Context()); (err != nil) != fails || (len(b.Faults.Lines(faults.Source)) > 0) != fails {
			t.Errorf("got error %v", err)
		}
		all, err := b.Registry.Balancers(t.Context())
		var names []string
		for _, e := range all {
			names = append(names, e.Name)
		}
		if got := strings.Join(names, " "); got != want || err != nil {
			t.Errorf("%q, %v, want %q", got, err, want)
		}
	}
	cloud.SetAway(true)
	poll(true, "elsewhere ended i-1 i-2 i-2.ec2.internal reports runs shuts-down unknown")
	cloud.SetAway(false)
	poll(false, "elsewhere i-1 reports runs shuts-down unknown")

	// Without a silent balancer of EC2, nobody needs the permission to ask.
	for _, name := range []string{"i-1", "runs", "shuts-down"} {
		nodetest.Remove(t, c, "/_lbsync/:members/"+name+".0a1b2c3d")
	}
	cloud.SetAway(true)
	poll(false, "elsewhere reports unknown")
}
