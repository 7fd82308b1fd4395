package lbsyncd

import (
	"log/slog"
	"testing"
	"time"

	"rollcall/internal/security/enroll"
	"rollcall/lbsync/follow"
)

func TestRevocationsOutlastEmptyNode(t *testing.T) {
	v := newRevocations(t.Context(), "", slog.New(slog.DiscardHandler))
	v.known.Store(&enroll.Revocations{"new": `{"at": "` + time.Now().Format(time.RFC3339) + `"}`, "old": `{"at": "2020-01-01T00:00:00Z"}`})
	v.use(follow.Listing{})
	if got := *v.known.Load(); len(got) != 1 || got["new"] == "" {
		t.Errorf("left: %v", got)
	}
}
