package snapshot

import (
	"fmt"
	"testing"

	"rollcall/internal/model/reports"
)

// Reports arrive before their member does, and outlast one that was forgotten.
func TestBalancersWithoutMembers(t *testing.T) {
	for name, tt := range map[string]struct {
		members  [2]string
		prefixes [2]string
		want     int
	}{
		"two services with one prefix":   {[2]string{"a", "a"}, [2]string{"/web", "/web"}, 1},
		"clones with different services": {[2]string{"a", "b"}, [2]string{"/web", "/api"}, 2},
		"an older lbsync":                {prefixes: [2]string{"/web", "/api"}, want: 1},
		"clones of an older lbsync":      {prefixes: [2]string{"/web", "/web"}, want: 2},
	} {
		var files []File
		for i, member := range tt.members {
			report := reports.Report{Version: 1, Complete: true, Name: "lb", Config: "/lb.cfg", Member: member, Prefix: tt.prefixes[i]}
			f := File{
				Key:   fmt.Sprint(reports.Dir("/r", report.Prefix), "/lb.", i),
				Value: report.Text(),
			}
			files = append(files, f)
		}
		r := Source{}.newReported()
		r.add(nil, "/r", "", listing{files: files})
		if got := r.enroll().balancers(); len(got) != tt.want {
			t.Errorf("%s: got %+v, want %d load balancers", name, got, tt.want)
		}
	}
}
