package haproxycerts_test

import (
	"cmp"
	"slices"
	"testing"

	"rollcall/internal/model/https"
	"rollcall/lbsync/internal/certs"
)

// share gives further names a file of the goal.
func (r *rig) share(f certs.File, names ...https.Name) {
	for _, name := range names {
		r.drop(name)
		f.Name = name
		r.goal.Files = append(r.goal.Files, f)
	}
	slices.SortFunc(r.goal.Files, func(a, b certs.File) int { return cmp.Compare(a.Name, b.Name) })
}

func TestNamesShareAFile(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	r.applyByReload()
	first := issue("a.test", "b.test", "c.test", "d.test")
	second := issue("c.test", "d.test", "e.test")
	for _, change := range []func(){
		func() { r.share(r.put("a.test", first), "b.test", "c.test", "d.test") },
		func() { r.share(r.put("c.test", second), "d.test", "e.test") },
		func() { r.ok(r.reload()) },
		func() {
			r.share(r.goal.Files[0], "c.test", "d.test")
			r.put("e.test", second)
		},
	} {
		change()
		r.apply()
		r.visitAll()
	}
}

func TestNameMovesToAnotherFileWithoutAGap(t *testing.T) {
	t.Parallel()
	r := newRig(t).start()
	both := issue("a.test", "b.test")
	r.share(r.put("a.test", both), "b.test")
	r.applyByReload()
	r.put("a.test", issue("a.test"))
	moved := r.put("b.test", both)
	during := make(chan string, 1)
	r.interrupt("add ssl crt-list", func() { during <- r.served("b.test") })
	r.apply()
	r.contains(<-during, https.IDOf(moved.Chain))
	r.visitAll()
}
