package snapshot

import (
	"fmt"
	"slices"
	"testing"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
)

func fileOf(key, value string) File { return File{Key: key, Value: value} }

// reportedSettings has a load balancer with the services db and web.
func reportedSettings() (r *reported, key string) {
	member := reports.Member{ID: "0a1b2c3d", Name: "lb1", Config: "f", Settings: true}
	report := setting.Report{
		Name: "lb1", Config: "f", Member: member.ID,
		Groups: []setting.Group{{Services: []string{"db", "web"}}},
	}
	r = Source{}.newReported()
	r.add(nil, "/r", "",
		listing{files: []File{fileOf(member.Key("/r"), member.Text()), fileOf(reports.Settings.Key("/r", report.Header), report.Text())}})
	return r.enroll(), reports.Settings.Key("/r", report.Header)
}

func TestHiddenSettings(t *testing.T) {
	r, _ := reportedSettings()
	r.byPrefix["/creds/sql"] = []hoststate.Balancer{hoststate.NewBalancer(reports.Report{Service: "db"})}
	entries := []File{fileOf(setting.Key("db", setting.Sticky), "none")}
	const onlyWeb = "0 [{[web] map[]}]"
	for hidden, want := range map[string]string{
		"/other": "1 [{[db web] map[]}]", "/creds": onlyWeb, "/services/db": onlyWeb, entries[0].Key: onlyWeb, dirs.Settings: "0 []",
	} {
		var d decodedSettings
		v := d.update(entries, r, []string{hidden})
		if got := fmt.Sprint(len(v.Entries), v.Reports[0].Groups); got != want {
			t.Errorf("without %s: got %s, want %s", hidden, got, want)
		}
		if d.update(entries, r, []string{hidden}) != v || d.update(nil, r, []string{hidden}) == v {
			t.Error("the settings must be decoded again only after a change")
		}
	}
}

// The report is no service's, and is forgotten with its load balancer.
func TestSettingsReportBelongsToItsBalancer(t *testing.T) {
	r, key := reportedSettings()
	if all := r.balancers(); len(r.prefixes()) > 0 || len(all) != 1 || !slices.Contains(all[0].Keys, key) {
		t.Errorf("prefixes %q, load balancers %+v", r.prefixes(), all)
	}
}

// Forgetting a load balancer deletes its keys, and must leave those of its clone.
func TestTopicReportBelongsToItsBalancer(t *testing.T) {
	for _, topic := range reports.Topics {
		r, _ := reportedSettings()
		own := topic.Key("/r", reports.Header{Name: "lb1", Config: "f", Member: "0a1b2c3d"})
		clone := topic.Key("/r", reports.Header{Name: "lb1", Config: "f", Member: "ffffffff"})
		r.add(nil, "/r", "", listing{files: []File{fileOf(own, "{}"), fileOf(clone, "{}")}})
		keys := r.balancers()[0].Keys
		if len(r.prefixes()) > 0 || !slices.Contains(keys, own) || slices.Contains(keys, clone) {
			t.Errorf("%s: prefixes %q, keys %q", topic.Keys, r.prefixes(), keys)
		}
	}
}

// No upgrade would give certificates to a current lbsync that has not joined.
func TestOnlyOlderLbsyncIsOlder(t *testing.T) {
	older := reports.Member{ID: "1", Name: "older", Routes: true}
	byHand := reports.Member{ID: "2", Name: "by-hand", Routes: true, Settings: true}
	v := NewHTTPS(nil, nil, []File{fileOf("1", older.Text()), fileOf("2", byHand.Text())}, nil)
	if len(v.Silent) > 0 || len(v.Older) != 1 || v.Older[0].Name != older.Name {
		t.Errorf("silent %v, older %v", v.Silent, v.Older)
	}
}
