package snapshot

import (
	"fmt"
	"testing"

	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
)

func TestOnlyMarksThatAllKeepReplaceTheRegistrys(t *testing.T) {
	ended := reports.Change{Key: "/_drain/web/a", Deleted: true, Version: "1"}
	endedLater := reports.Change{Key: "/_drain/web/a", Deleted: true, Version: "2"}
	lost := reports.Change{Key: "/_drain/web/b", Value: "disk"}
	route := reports.Change{Key: "/_routes/a.test", Value: "web"}
	for name, test := range map[string]struct {
		kept [][]reports.Change // by each load balancer
		want string
	}{
		"no load balancer":     {nil, "[/_drain/web/a=kernel]"},
		"an ended drain":       {[][]reports.Change{{ended}, {endedLater}}, "[]"},
		"a lost drain":         {[][]reports.Change{{lost}, {lost}}, "[/_drain/web/a=kernel /_drain/web/b=disk]"},
		"one follows the node": {[][]reports.Change{{ended, lost}, {}}, "[/_drain/web/a=kernel]"},
		"a route":              {[][]reports.Change{{route}}, "[/_drain/web/a=kernel]"},
	} {
		var balancers []hoststate.Balancer
		for i, changes := range test.kept {
			balancers = append(balancers, hoststate.Balancer{Label: fmt.Sprint("lb", i), Newer: changes})
		}
		var got []string
		for _, f := range withKeptMarks([]File{{Key: ended.Key, Value: "kernel"}}, balancers) {
			got = append(got, f.Key+"="+f.Value)
		}
		if fmt.Sprint(got) != test.want {
			t.Errorf("%s: got %v, want %s", name, got, test.want)
		}
	}
}
