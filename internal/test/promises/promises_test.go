package promises_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/test/promises"
	"rollcall/registry/client"
)

const ttl = 10 * time.Second

// A history is told to a checker step by step. The steps are words, where a and b are nodes, a word with "=" is a key with its value, and a
// number is an index.
type history struct {
	*promises.Checker
	stream     *promises.Stream
	late       promises.Listing
	complaints []string
}

func (h *history) step(text string) {
	var what, node string
	var index uint64
	_, _ = fmt.Sscan(text, &what, &node, &index) // What is missing is not used.
	values, key, value := map[string]string{"/": ""}, "", ""
	for word := range strings.FieldsSeq(text) {
		if k, v, ok := strings.Cut(word, "="); ok {
			key, value = "/"+k, v
			values[key] = value
		}
	}
	now := time.Now()
	listing := promises.Listing{Node: node, Index: index, Began: now, Ended: now, Values: values, Indexes: map[string]uint64{key: index}}
	switch what {
	case "wait":
		d, _ := time.ParseDuration(node)
		time.Sleep(d)
	case "heartbeat":
		h.Heartbeat(key, promises.Heartbeat{Node: node, Value: value, TTL: ttl, Began: now, Ended: now})
		time.Sleep(time.Millisecond)
	case "ask", "lease", "write": // Only a write and a lease are answered.
		h.Writing(node, key, value, what == "lease")
		if what != "ask" {
			h.Written(key, index)
		}
	case "lacks":
		h.Writing(node, key, "", false)
		h.NotFound(key)
	case "lists":
		h.Listing(listing)
	case "begins": // a listing that comes late
		h.late = listing
	case "comes":
		h.Listing(h.late)
	case "follow":
		h.stream = h.Follow(listing)
	case "event":
		h.stream.Event(&client.Response{Action: node, Node: &client.Node{Key: key, Value: value, ModifiedIndex: index}})
	case "unfollow":
		h.stream.End()
	case "takes":
		h.Take(listing)
	case "ends":
		if d := h.Difference(listing); d != "" {
			h.complaints = append(h.complaints, d)
		}
	case "followed":
		if d := h.EventDifference(listing); d != "" {
			h.complaints = append(h.complaints, d)
		}
	case "cut":
		h.Cut([]string{"a"}, []string{"b"})
	case "heal":
		h.Whole()
	case "silence":
		h.Silence(node)
	case "lossy":
		h.SetLossy(true)
	case "doubt":
		h.Doubt("/" + node)
	case "keep":
		h.Keep(node, "/h", ttl)
	case "restart", "reset": // with its disk, or without one
		h.Ended(node, now, what == "restart")
	default:
		panic(what)
	}
}

func TestChecker(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, steps, want string }{
		{"a host lives where it heartbeats", "heartbeat a h=1, lists a 1 h=1, wait 10s, lists a 2", ""},
		{"a host is missed where it heartbeats", "heartbeat a h=1, lists a 1", `a shows "" for /h=1, whose heartbeat a accepted`},
		{"a host has had no time to get to another node", "heartbeat a h=1, lists b 1", ""},
		{"a host is missed at another node", "heartbeat a h=1, wait 1s, lists b 1", `b shows "" for /h=1, whose heartbeat a accepted`},
		{"a host has a value of former times", "heartbeat a h=1, heartbeat a h=2, lists a 1 h=1", `a shows "1" for /h=2`},
		{"a host at a node that is cut off", "cut, heartbeat a h=1, wait 1s, lists b 1, heal, lists b 1", ""},
		{"a host at a node that cannot speak", "silence a, heartbeat a h=1, wait 1s, lists b 1", ""},
		{"a host is missed after a partition", "cut, heal, wait 1s, heartbeat a h=1, wait 1s, lists b 1", `b shows "" for /h=1`},
		{"a node that starts again has its hosts from the others", "heartbeat a h=1, wait 1s, reset a, lists a 1", `a shows "" for /h=1`},
		{"a node that starts again alone has no hosts", "heartbeat a h=1, cut, reset a, wait 1s, lists a 1", ""},
		{"a stopped node keeps its hosts", "keep a, heartbeat a h=1, wait 15s, lists b 1, lists a 1", `a shows "" for /h=1`},
		{"a host is back after a loss", "lossy, heartbeat a h=1, lists a 1, wait 3s, lists a 1 h=1, lists a 1", ""},
		{"a host is missed for long after a loss", "lossy, heartbeat a h=1, lists a 1, wait 5s, lists a 1", `a shows "" for /h=1`},
		{"a deleted key returns", "write a k=1, lists b 1 k=1, write a k=, lists b 1 k=1, wait 1s, lists b 2, lists b 3 k=1", "b shows /k again, which was deleted 1s before"},
		{"a deleted key is written again", "write a k=1, lists b 1 k=1, write a k=, wait 1s, lists b 2, ask a k=2, lists b 3 k=2", ""},
		{"a node hears late of a deleted key", "write b k=1, write b k=, lists a 1, begins a 2 k=1, comes, wait 1s, lists a 3, comes", ""},
		{"a deleted key returns with a restart", "write a k=1, lists a 5 k=1, write a k=, lists a 6, reset a, lists a 2 k=1", "a shows /k again"},
		{"nobody wrote a key", "lists a 1 k=1", "a shows /k, which nobody wrote"},
		{"an index falls", "lists b 9, lists a 8, restart a, lists a 7", "a: index 7 after 8"},
		{"an index falls below that of a write", "write a 8 k=1, lists a 7 k=1", "a: index 7 after 8"},
		{"without a disk indexes begin anew", "begins a 1, lists a 8, wait 1s, reset a, lists a 7, comes", ""},

		{"events in order", "write a k=1, follow a 5 k=1, write a 6 k=2, lists a 6 k=2, event set 6 k=2, event delete 7 k=, event set 8 x=2", ""},
		{"an event is lost", "write a k=1, follow a 5 k=1, write a 6 k=2, lists a 6 k=2, event set 7 x=1", `the events up to 6 lead to another state than the listing of that index: /k is "2", and "1"`},
		{"an event is doubled", "follow a 5, event set 6 k=2, event set 6 k=2", "a: event set /k with index 6 after 6"},
		{"an event of what the listing had", "follow a 5 k=1, event set 5 k=1", "a: event set /k with index 5 after 5"},
		{"the event that made a key is lost", "follow a 5, event delete 7 k=", "a: delete of /k, which was not there"},
		{"a living host expires", "heartbeat b h=1, follow a 5 h=1, wait 1s, event expire 6 h=", "a: expire of /h, whose heartbeat b accepted"},
		{"a dead host expires", "heartbeat b h=1, follow a 5 h=1, wait 10s, event expire 6 h=", ""},
		{"events are late", "follow a 5, followed a 6 k=1", "listing and events of a: /k is"},
		{"events have come", "follow a 5, event set 6 k=1, followed a 6 k=1", ""},
		{"events have ended", "follow a 5, unfollow, followed a 5", "no events come from a"},

		{"all is there", "write a 9 k=1, heartbeat b h=1, ends a 9 h=1 k=1", ""},
		{"a write is lost", "write b k=1, ends a 9", `a shows "" for /k`},
		{"a removal is lost", "write b k=1, write b k=, ends a 9 k=1", `a shows "1" for /k`},
		{"a change has moved", "write a 8 k=1, ends a 9 k=1", `a shows "1" for /k, changed at 9`},
		{"each node has its own index of a change", "write b 8 k=1, ends a 9 k=1", ""},
		{"nobody wrote what is there in the end", "ends a 9 k=1", "a shows /k, which nobody wrote"},
		{"a host is missed in the end", "heartbeat b h=1, ends a 9", `a shows "" for /h, which lives`},
		{"a host is dead in the end", "heartbeat b h=1, wait 10s, ends a 9", ""},
		{"a request without an answer is done", "write a 9 k=1, ask a k=2, ends a 9 k=2", ""},
		{"a request without an answer is lost", "write a 9 k=1, ask a k=2, ends a 9 k=1", ""},
		{"nobody knows", "write a 9 k=1, doubt k, ends a 9 k=3", ""},
		{"a new lease before a kill", "lease a 9 k=1, restart a, ends a 9", ""},
		{"an older lease before a kill", "lease a 9 k=1, wait 2s, restart a, ends a 9", `a shows "" for /k`},
		{"a removal finds nothing", "write a k=1, lacks a k=", "a does not find /k to remove it"},
		{"a removal finds nothing again", "write a k=1, write a k=, lacks a k=", ""},
		{"after a kill counts what is shown", "write a 5 k=1, ask a k=2, takes a 9 k=2, ends a 10 k=2, ends a 10 k=1", `a shows "1" for /k`},
		{"a listing from before a deletion comes late", "write a 5 k=1, begins a 5 k=1, wait 1s, write a 6 k=, takes a 6, takes a 6, comes", ""},
		{"nobody wrote a key of a late listing", "begins a 5 k=1, wait 1s, takes a 6, comes", "a shows /k, which nobody wrote"},
		{"a forgotten key returns", "write a 5 k=1, write a 6 k=, takes a 6, lists a 7 k=1", "a shows /k, which nobody wrote"},
		{"after a kill nobody wrote what was deleted", "write a 5 k=1, write a k=, takes a 9, ends a 10 k=1", "a shows /k, which nobody wrote"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				h := &history{}
				h.Checker = promises.New(time.Second, func(text string) { h.complaints = append(h.complaints, text) })
				for step := range strings.SplitSeq(tt.steps, ", ") {
					h.step(step)
				}
				if got := strings.Join(h.complaints, "\n"); (tt.want == "") != (got == "") || !strings.Contains(got, tt.want) || len(h.complaints) > 1 {
					t.Errorf("the complaints are %q, want %q", got, tt.want)
				}
			})
		})
	}
}
