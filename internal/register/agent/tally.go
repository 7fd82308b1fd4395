package agent

import (
	"time"

	"rollcall/internal/model/healthcheck"
	"rollcall/internal/model/pool"
)

// causeMemory is how long an entry keeps a cause that has stopped occurring. Causes that alternate therefore wake no watcher.
const causeMemory = time.Minute

// A tally turns the results of checks into the status of an entry.
type tally struct {
	rise, fall int
	// status is what the entry says, and causeSeen is when a check last had its cause.
	status
	causeSeen time.Time

	good, bad int // in a row
	// unlike counts the failures in a row that load balancers would treat otherwise than the entry's cause.
	unlike int
}

// note counts a result, and returns the status that the latest ones show. The cause is empty for a passed check. A conclusive failure needs
// no confirmation.
func (t *tally) note(cause string, isConclusive bool) status {
	t.count(cause)
	isOutdated := t.unlike >= t.fall || time.Since(t.causeSeen) >= causeMemory
	switch {
	case t.good >= t.rise:
		return status{state: pool.Up}
	case t.state == pool.Down && cause != "" && isOutdated, t.state != pool.Down && (t.bad >= t.fall || isConclusive):
		return status{pool.Down, cause}
	}
	return t.status
}

func (t *tally) count(cause string) {
	if cause == "" {
		t.good++
		t.bad = 0
		return
	}
	t.good = 0
	t.bad++
	t.unlike++
	if healthcheck.Classify(cause) == healthcheck.Classify(t.cause) {
		t.unlike = 0
	}
	if cause == t.cause {
		t.causeSeen = time.Now()
	}
}

// set records what the entry says from now on.
func (t *tally) set(s status) {
	t.status = s
	t.causeSeen = time.Now()
	t.unlike = 0
}
