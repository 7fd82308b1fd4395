package node

import (
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/reports"
	"rollcall/registry"
)

// A current load balancer that has rebooted and cannot report yet is silent, not too old.
func TestPlaceholderKeepsItsTopics(t *testing.T) {
	n := &Node{store: registry.New(registry.Options{})}
	m := reports.Member{
		ID: "0a1b2c3d", Name: "lb1", Started: time.Now(), Routes: true, Settings: true, HTTPS: true,
		SettingsFault: "line 3", Newer: []reports.Change{{Key: "/_routes/shop"}}, Ended: true,
	}
	if err := n.putMember(m, 0); err != nil {
		t.Fatal(err)
	}
	placeholder := n.placeholdersFor("lb1")[0]
	if !placeholder.Started.IsZero() || placeholder.SettingsFault != "" || placeholder.Newer != nil {
		t.Errorf("the placeholder speaks for an lbsync that has ended: %+v", placeholder)
	}
	var file snapshot.File
	file.Value = placeholder.Text()
	members := []snapshot.File{file}
	if v := snapshot.NewRoutes(nil, nil, members); len(v.Silent) != 1 {
		t.Errorf("routes: %d silent, want 1", len(v.Silent))
	}
	if v := snapshot.NewSettings(nil, nil, members); len(v.Silent) != 1 {
		t.Errorf("settings: %d silent and %d too old, want 1 silent", len(v.Silent), len(v.Others))
	}
	if v := snapshot.NewHTTPS(nil, nil, members, nil); len(v.Silent) != 1 {
		t.Errorf("HTTPS: %d silent and %d too old, want 1 silent", len(v.Silent), len(v.Older))
	}
}
