package lbsync_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/reports"
	"rollcall/lbsync"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/lbtest"
)

// confirmed returns the first report of a service that names an id.
func (r *rig) confirmed(t *testing.T, service, id string) (report reports.Report) {
	t.Helper()
	lbtest.Eventually(t, waitLimit, id+" is confirmed", func() bool {
		report, _ = r.report(t, service)
		return slices.Contains(report.Confirmed, id)
	})
	return report
}

func (r *rig) ask(id string) {
	key, value := drain.Question("/a", id)
	r.registry.Set(dirs.Drains, strings.TrimPrefix(key, dirs.Drains+"/"), value)
}

// A balancer that has to reload confirms nothing until it runs the file.
func TestConfirmAfterTheReload(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "a")
		r.registry.Set("/a", "fe1", "10.0.1.1")
		r.start(t)
		r.ask("first")
		r.confirmed(t, "a", "first")
		r.breakAt(lbsync.StepReload, errBroken)
		r.registry.Set("/a", "fe2", "10.0.1.2")
		r.ask("second")
		lbtest.Eventually(t, waitLimit, "the failure is reported", func() bool { report, _ := r.report(t, "a"); return !report.InSync })
		for began := time.Now(); time.Since(began) < time.Second; time.Sleep(10 * time.Millisecond) {
			if report, _ := r.report(t, "a"); slices.Contains(report.Confirmed, "second") {
				t.Fatalf("confirmed without a reload: %+v", report)
			}
		}
		r.breakAt(lbsync.StepReload, nil)
		if report := r.confirmed(t, "a", "second"); len(report.Hosts) != 2 {
			t.Errorf("%+v", report)
		}
	})
}

// A file that the balancer refuses because of one service holds up no wait for another.
func TestConfirmBesideARefusedChange(t *testing.T) {
	t.Parallel()
	r := newRig(t, "a", "b")
	r.registry.Set("/a", "fe1", "10.0.1.1")
	r.start(t)
	r.ask("first")
	r.confirmed(t, "a", "first")
	r.breakAt("live", errBroken)
	r.registry.Set("/b", "be1", "10.0.2.1")
	lbtest.Eventually(t, waitLimit, "the failure is reported", func() bool { report, _ := r.report(t, "a"); return !report.InSync })
	r.ask("second")
	r.confirmed(t, "a", "second")
}

// Nobody but lbsync knows the address of an entry without a port.
func TestReportOfADuplicate(t *testing.T) {
	t.Parallel()
	r := newRig(t, "a")
	r.registry.Set("/a", "fe1", "10.0.1.1")
	r.registry.Set("/a", "fe2", "10.0.1.1")
	r.registry.Set(dirs.Drains, "a/fe1", drain.Mark{ID: "mark"}.Value())
	r.start(t)
	if got := r.confirmed(t, "a", "mark").Duplicates; len(got) != 1 || got["fe1"].String() != "10.0.1.1:80" {
		t.Error(got)
	}
}

// A laggingWatch never tells of a change of a service, and takes its time for a listing.
type laggingWatch struct{ *lbtest.Registry }

func (l laggingWatch) List(ctx context.Context, prefix string) (follow.Listing, error) {
	if prefix == "/a" {
		time.Sleep(500 * time.Millisecond)
	}
	return l.Registry.List(ctx, prefix)
}

func (l laggingWatch) Next(ctx context.Context, prefix string, index uint64) (follow.Change, error) {
	if prefix == dirs.Drains {
		return l.Registry.Next(ctx, prefix, index)
	}
	<-ctx.Done()
	return follow.Change{}, ctx.Err()
}

// Entries come by another watch than questions and marks, which may lag. An answer has all that was there before the question.
func TestConfirmAfterANewListing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "a")
		r.timing.Relist, r.source = time.Hour, laggingWatch{&r.registry}
		r.registry.Set("/a", "fe1", "10.0.1.1")
		r.start(t)
		r.ask("first")
		r.confirmed(t, "a", "first")
		r.registry.Set("/a", "fe2", "10.0.1.2")
		r.ask("second")
		r.registry.Set(dirs.Drains, "a/fe9", drain.Mark{ID: "mark"}.Value()) // It has the pool decided anew meanwhile.
		if report := r.confirmed(t, "a", "second"); len(report.Hosts) != 2 {
			t.Errorf("%+v", report)
		}
	})
}

// The mark of a machine changes only the reports of its services.
func TestConfirmMarks(t *testing.T) {
	t.Parallel()
	r := newRig(t, "a", "b")
	r.registry.Set("/a", "fe1", "10.0.1.1")
	r.registry.Set("/a", "fe2", `{"addr":"10.0.1.2","instance_id":"i-1"}`)
	r.registry.Set("/b", "be1", "10.0.2.1")
	r.start(t)
	r.registry.Set(dirs.Drains, "i-1", drain.Mark{ID: "machine"}.Value())
	r.registry.Set(dirs.Drains, "b/unregistered", drain.Mark{ID: "key"}.Value())
	if a, b := r.confirmed(t, "a", "machine"), r.confirmed(t, "b", "key"); len(a.Confirmed) != 1 || len(b.Confirmed) != 1 {
		t.Errorf("a confirms %v, b %v", a.Confirmed, b.Confirmed)
	}
}

// markListings counts the listings of the drain marks.
type markListings struct {
	*lbtest.Registry
	count atomic.Int32
}

func (l *markListings) List(ctx context.Context, prefix string) (follow.Listing, error) {
	if prefix == dirs.Drains {
		l.count.Add(1)
	}
	return l.Registry.List(ctx, prefix)
}

// The marks of hosts that are long gone are neither read nor reported at each drain. They still hold for a host that returns.
func TestOldMarksAreNotRepeated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, "a")
		source := &markListings{Registry: &r.registry}
		r.timing.Relist, r.source = time.Hour, source
		r.registry.Set("/a", "fe1", "10.0.1.1")
		for i := range 1000 {
			id := "old" + strconv.Itoa(i)
			r.registry.Set(dirs.Drains, "a/"+id, drain.Mark{ID: id, At: time.Now().Add(-48 * time.Hour)}.Value())
		}
		r.start(t)
		for _, id := range []string{"x", "y", "z"} {
			r.registry.Set(dirs.Drains, "a/"+id, drain.Mark{ID: id, At: time.Now()}.Value())
			r.confirmed(t, "a", id)
		}
		r.registry.Set("/a", "old999", "10.0.1.2")
		r.ask("back")
		report := r.confirmed(t, "a", "back")
		if serving, _ := report.Serving(); serving != 1 || !slices.Contains(report.Confirmed, "old999") {
			t.Errorf("the host that is back is not confirmed as drained: %v", report.Hosts)
		}
		if len(report.Confirmed) > 110 || source.count.Load() > 2 {
			t.Errorf("%d ids in the report, %d listings", len(report.Confirmed), source.count.Load())
		}
	})
}
