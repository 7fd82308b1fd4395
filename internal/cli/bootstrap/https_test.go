package bootstrap

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
)

func TestDescribeHTTPS(t *testing.T) {
	now := time.Now()
	stored := httpstest.NewCA("CA").Issue(now, now.Add(time.Hour), "a.test").Stored(https.Origin{Stored: now, IsUploaded: true})
	state := https.NewState(map[string]string{https.UploadedDir + "/a.test": stored.Text()}, nil)
	serving := map[https.Name]https.Served{"a.test": {ID: stored.ID()}}
	for _, c := range []struct {
		report https.Report
		want   string
	}{
		{https.Report{Name: "other", Sites: serving}, "not installed yet"},
		{https.Report{Name: "lb"}, "not installed yet"},
		{https.Report{Name: "lb", Sites: serving}, "It serves HTTPS for a.test."},
		{
			https.Report{Name: "lb", Sites: map[https.Name]https.Served{"a.test": {Fault: "short key"}}},
			"no HTTPS for a.test: short key.",
		},
		{https.Report{Name: "lb", Error: "add this", Lines: []string{"bind :443"}}, "add this bind :443"},
		{https.Report{Name: "lb", IsExempt: true}, "https: false"},
	} {
		v := &snapshot.HTTPS{State: state}
		v.Reports = []https.Report{c.report}
		if got := fmt.Sprint(describeHTTPS("lb", v, &snapshot.Routes{})); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s, want %q", c.report, got, c.want)
		}
	}
}
