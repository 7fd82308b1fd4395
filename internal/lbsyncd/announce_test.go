package lbsyncd

import (
	"testing"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/lbsync/lbtest"
)

// A load balancer whose lbsync cannot start is silent on each topic, and not too old for any.
func TestAnnouncedMemberTakesAllTopics(t *testing.T) {
	source := new(lbtest.Registry)
	saved := reports.Member{ID: "0a1b2c3d", Name: "lb1"}
	if err := enrolForAll(t.Context(), source, saved); err != nil {
		t.Fatal(err)
	}
	member, err := reports.ParseMember(source.Reports()[saved.Key(dirs.Reports)])
	if err != nil {
		t.Fatal(err)
	}
	for _, topic := range reports.Topics {
		if !topic.IsTakenBy(member) {
			t.Errorf("it does not take %s", topic.Keys)
		}
	}
}
