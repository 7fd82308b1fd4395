package services

import (
	"strings"
	"testing"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/setting"
)

func TestSwitchWithImportedBackend(t *testing.T) {
	t.Parallel()
	plainImport := setting.States{setting.FailOpen: {Value: "false", Source: setting.FromJoin}}
	leastConn := setting.States{setting.Balance: {Value: "leastconn", Source: setting.FromYAML}}
	sticky := setting.States{setting.Sticky: {Value: "cookie SRV", Source: setting.FromYAML}}
	green := setting.States{
		setting.FailOpen: {Value: "true", Source: setting.FromDefault},
		setting.Balance:  {Value: "roundrobin", Source: setting.FromDefault},
	}
	for name, c := range map[string]struct {
		web  setting.States
		sw   Switch
		want string // empty for no warning
	}{
		"untouched":           {plainImport, Switch{"web", "green", false}, ""},
		"untouched, back":     {plainImport, Switch{"green", "web", false}, ""},
		"a line is lost":      {leastConn, Switch{"web", "green", false}, "set green --balance leastconn\n"},
		"no command helps":    {leastConn, Switch{"green", "web", false}, "for web\n  Some of these"},
		"a new route":         {leastConn, Switch{"web", "green", true}, ""},
		"a new route, sticky": {sticky, Switch{"web", "green", true}, "set green --sticky cookie\n"},
	} {
		groups := []setting.Group{{Services: []string{"web"}, States: c.web}, {Services: []string{"green"}, States: green}}
		var out strings.Builder
		v := &snapshot.Settings{}
		v.Reports = []setting.Report{{Groups: groups}}
		Operator{Progress: &out}.warnOfSwitch(v, c.sw)
		if got := out.String(); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
