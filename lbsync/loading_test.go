package lbsync

import (
	"testing"
	"testing/synctest"
	"time"

	"rollcall/lbsync/follow"
)

func TestLoadingEnds(t *testing.T) {
	listed := follow.Snapshot{Known: true, Index: 1}
	saved := follow.Snapshot{Known: true}
	for name, tt := range map[string]struct {
		applied               []follow.Snapshot
		expected              []string
		unlisted, lacksRoutes bool
		now, afterTimeout     bool
	}{
		"all is there":           {applied: []follow.Snapshot{listed}, now: true, afterTimeout: true},
		"a wildcard is unlisted": {applied: []follow.Snapshot{listed}, unlisted: true, afterTimeout: true},
		"a service is coming":    {applied: []follow.Snapshot{listed}, expected: []string{"api"}, afterTimeout: true},
		"an invalid directory":   {applied: []follow.Snapshot{listed}, expected: []string{"a b"}, now: true, afterTimeout: true},
		"a route waits":          {applied: []follow.Snapshot{listed}, lacksRoutes: true, afterTimeout: true},
		"a service is unlisted":  {applied: []follow.Snapshot{listed, saved}, afterTimeout: true},
		"only saved hosts":       {applied: []follow.Snapshot{saved}},
		"nothing is applied":     {},
	} {
		synctest.Test(t, func(t *testing.T) {
			var l loading
			l.setApplied(tt.applied)
			expected := func() ([]string, bool) { return tt.expected, tt.unlisted }
			hasRoutes := func() bool { return !tt.lacksRoutes }
			now := l.check(expected, hasRoutes)
			time.Sleep(loadTimeout + time.Second)
			later := l.check(expected, hasRoutes)
			if now != tt.now || later != tt.afterTimeout {
				t.Errorf("%s: done is %v, and after the timeout %v", name, now, later)
			}
		})
	}
}
