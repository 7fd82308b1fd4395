package node

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/gossip"
)

// membersOf returns a node's own row and one for each status.
func membersOf(statuses ...gossip.Status) []gossip.Member {
	all := []gossip.Member{{Name: "self", Self: true}}
	for i, s := range statuses {
		all = append(all, gossip.Member{Name: string(rune('a' + i)), Status: s})
	}
	return all
}

func (c *contact) says() string {
	w := httptest.NewRecorder()
	c.announce(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/", http.NoBody))
	switch {
	case w.Header().Get(outdatedHeader) != "7":
		return "nothing"
	case w.Header().Get(isolatedHeader) != "":
		return "isolated"
	}
	return "outdated"
}

func TestContact(t *testing.T) {
	t.Parallel()
	const alive, suspect, dead, left = gossip.Alive, gossip.Suspect, gossip.Dead, gossip.Left
	type step struct {
		peers       []gossip.Status
		first, then string // what the node says immediately, and when it has had time to catch up
	}
	for name, c := range map[string]struct {
		saved []gossip.Status
		steps []step
	}{
		"is cut off": {nil, []step{
			{[]gossip.Status{alive, alive}, "nothing", "nothing"},
			{[]gossip.Status{suspect, suspect}, "outdated", "outdated"},
			{[]gossip.Status{suspect, dead}, "isolated", "isolated"},
			{[]gossip.Status{alive, alive}, "outdated", "nothing"},
		}},
		"outlives the others": {nil, []step{{[]gossip.Status{left, left}, "nothing", "nothing"}}},
		"starts first": {[]gossip.Status{dead, dead}, []step{
			{[]gossip.Status{dead, dead}, "isolated", "isolated"},
			{[]gossip.Status{alive, dead}, "outdated", "outdated"},
			{[]gossip.Status{alive, alive}, "outdated", "nothing"},
		}},
		"forgets its peers": {[]gossip.Status{dead, dead}, []step{{nil, "outdated", "nothing"}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var node contact
			node.start(7, func() []gossip.Member { return membersOf(c.saved...) })
			for i, s := range c.steps {
				node.see(func() []gossip.Member { return membersOf(s.peers...) })
				first := node.says()
				for range catchUpTime / pauseTick {
					time.Sleep(pauseTick)
					node.tick()
				}
				if then := node.says(); first != s.first || then != s.then {
					t.Errorf("%s, step %d: says %s and then %s, want %s and %s", name, i, first, then, s.first, s.then)
				}
			}
		})
	}
}

func TestNodeThatWakesIsIsolated(t *testing.T) {
	t.Parallel()
	for want, members := range map[string][]gossip.Member{"isolated": membersOf(gossip.Alive), "nothing": membersOf()} {
		synctest.Test(t, func(t *testing.T) {
			var node contact
			node.start(7, func() []gossip.Member { return members })
			time.Sleep(time.Minute)
			for range catchUpTime / pauseTick {
				if got := node.says(); got != want {
					t.Errorf("with %d members it says %s", len(members), got)
				}
				node.tick()
				time.Sleep(pauseTick)
			}
			if got := node.says(); got != "nothing" {
				t.Errorf("it still says %s", got)
			}
		})
	}
}
