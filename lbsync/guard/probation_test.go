package guard

import (
	"testing"
	"time"

	"rollcall/internal/model/traffic"
)

func TestOutliersProbation(t *testing.T) {
	t.Parallel()
	type each = traffic.Outcomes // in a second
	const never = 100
	for name, tt := range map[string]struct {
		old, added each
		seconds    int
		isUnproven bool
	}{
		"a busy site":         {each{Answered: 50}, each{Answered: 50}, 1, false},
		"a quiet site":        {each{Answered: 1}, each{Answered: 1}, 6, false},
		"no traffic":          {each{}, each{}, 0, false},
		"none for the host":   {each{Answered: 50}, each{}, never, true},
		"sticky clients":      {each{Answered: 50}, each{Answered: 5, Pinned: 5}, 2, false},
		"sticky clients fail": {each{Answered: 50}, each{Answered: 1, Failed: 4, Pinned: 5}, never, true},
		"ordinary errors":     {each{Answered: 49, Failed: 1}, each{Answered: 48, Failed: 2}, 1, false},
		"some more errors":    {each{Answered: 50}, each{Answered: 40, Failed: 10}, 46, false},
		"a broken version":    {each{Answered: 5}, each{Failed: 5}, never, true},
		"half of its pages":   {each{Answered: 50}, each{Answered: 25, Failed: 25}, never, true},
		"it has no files":     {each{Answered: 50}, each{Answered: 50, Rejected: 50}, never, true},
		"both reject alike":   {each{Answered: 50, Rejected: 50}, each{Answered: 50, Rejected: 50}, 1, false},
		"both fail alike":     {each{Answered: 1, Failed: 9}, each{Answered: 1, Failed: 9}, 6, false},

		"scanners, and a visitor": {each{Answered: 50, Pinned: 45, Rejected: 4}, each{Answered: 5, Rejected: 4}, 2, false},
		"only scanners":           {each{Answered: 50, Pinned: 45, Rejected: 5}, each{Answered: 5, Rejected: 5}, never, true},
		"new clients get 404":     {each{Answered: 50, Pinned: 45}, each{Answered: 5, Rejected: 4}, never, true},

		"a total outage": {each{Failed: 5}, each{Failed: 5}, 0, false},
	} {
		old := Counted{Addr: siblingAddr(1), Weight: 100, Outcomes: tt.old}
		added := Counted{Addr: siblingAddr(2), Weight: 100, Outcomes: tt.added}
		old.Balanced = old.Answered + old.Failed - old.Pinned
		added.Balanced = added.Answered + added.Failed - added.Pinned
		o := Outliers{IsStrict: true}
		start := time.Now()
		o.Decide(start, []Counted{old}, 0)
		if o.OnProbation(old.Addr) {
			t.Errorf("%s: a start of lbsync begins a probation", name)
		}
		seconds := 0
		for o.OnProbation(added.Addr) && seconds < never {
			seconds++
			o.Decide(start.Add(time.Duration(seconds)*time.Second), []Counted{old, added}, 0)
		}
		if seconds != tt.seconds || o.Unproven(added.Addr) != tt.isUnproven {
			t.Errorf("%s: the probation lasts %d s, want %d; unproven: %v", name, seconds, tt.seconds, o.Unproven(added.Addr))
		}
	}
}

// One sticky client polls the other host. That is worth a wait, but must not fail a deploy.
func TestOutliersNeedNoEvidenceOnAQuietSite(t *testing.T) {
	t.Parallel()
	old := Counted{Addr: siblingAddr(1), Weight: 100, Pinned: 1, Answered: 1}
	added := Counted{Addr: siblingAddr(2), Weight: 100}
	o := Outliers{IsStrict: true}
	now := time.Now()
	o.Decide(now, []Counted{old}, 0)
	for range 100 {
		now = now.Add(3 * time.Second)
		o.Decide(now, []Counted{old, added}, 0)
	}
	if !o.OnProbation(added.Addr) || o.Unproven(added.Addr) {
		t.Errorf("on probation: %v, unproven: %v", o.OnProbation(added.Addr), o.Unproven(added.Addr))
	}
}

// Deploy scripts from before strict probation are neither refused nor delayed.
func TestOutliersProbationEndsByTimeUnlessStrict(t *testing.T) {
	t.Parallel()
	old := Counted{Addr: siblingAddr(1), Weight: 100, Pinned: 50, Answered: 50}
	added := Counted{Addr: siblingAddr(2), Weight: 100}
	var o Outliers
	now := time.Now()
	o.Decide(now, []Counted{old}, 0)
	for second := range 6 {
		now = now.Add(time.Second)
		o.Decide(now, []Counted{old, added}, 0)
		if o.OnProbation(added.Addr) != (second < 5) || o.Unproven(added.Addr) {
			t.Errorf("after %d s, on probation: %v, unproven: %v", second, o.OnProbation(added.Addr), o.Unproven(added.Addr))
		}
	}
}

// The other host has two requests a second for a while, and then none. The new one has only those of the table.
func TestOutliersProbationAfterAPause(t *testing.T) {
	t.Parallel()
	type first = traffic.Outcomes
	for name, tt := range map[string]struct {
		isHashed, pauses bool
		added            first
		isUnproven       bool
	}{
		"no request":             {false, true, first{}, false},
		"one failure":            {false, true, first{Balanced: 1, Failed: 1}, false},
		"two failures":           {false, true, first{Balanced: 2, Failed: 2}, true},
		"mostly good answers":    {false, true, first{Balanced: 9, Failed: 2, Answered: 7}, false},
		"a hash skips it":        {true, false, first{}, false},
		"its pages hang":         {true, false, first{Balanced: 2, Waiting: 2}, true},
		"a hash brings failures": {true, false, first{Balanced: 2, Failed: 2}, true},
	} {
		old := Counted{Addr: siblingAddr(1), Weight: 100, Balanced: 2, Answered: 2}
		added := Counted{Addr: siblingAddr(2), Weight: 100, Outcomes: tt.added}
		o := Outliers{IsStrict: true, MaySkipHosts: tt.isHashed}
		now := time.Now()
		o.Decide(now, []Counted{old}, 0)
		for second := range 100 {
			now = now.Add(time.Second)
			o.Decide(now, []Counted{old, added}, 0)
			added.Outcomes = traffic.Outcomes{Waiting: tt.added.Waiting}
			if tt.pauses && second == 20 {
				old.Outcomes = traffic.Outcomes{}
			}
		}
		if got := o.Unproven(added.Addr); got != tt.isUnproven {
			t.Errorf("%s: unproven is %v", name, got)
		}
	}
}

func TestOutliersCompareHostsThatAreAllNew(t *testing.T) {
	t.Parallel()
	good := Counted{Addr: siblingAddr(1), Weight: 100, Balanced: 20, Answered: 20}
	bad := Counted{Addr: siblingAddr(2), Weight: 100, Balanced: 20, Answered: 20, Rejected: 20}
	o := Outliers{IsStrict: true}
	now := time.Now()
	o.Decide(now, nil, 0)
	o.Decide(now.Add(time.Second), []Counted{good, bad}, 0)
	if o.OnProbation(good.Addr) || !o.Unproven(bad.Addr) {
		t.Errorf("the good host is on probation: %v; the bad one is unproven: %v", o.OnProbation(good.Addr), o.Unproven(bad.Addr))
	}
}
