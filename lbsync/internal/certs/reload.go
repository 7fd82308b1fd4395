package certs

import (
	"sync"
	"time"

	"rollcall/lbsync/timing"
)

// maxReloads is how many successful reloads one goal gets. Further ones would not help either.
const maxReloads = 3

// reloads passes an outlet's wish for a reload to the target's goroutine, and keeps it from becoming a loop. It is safe for concurrent use.
type reloads struct {
	delays timing.Delays

	mu sync.Mutex // guards what follows
	// due is the reason for a reload that the target should make now.
	due string
	// ended counts all reloads. An outcome from before the latest one is void.
	ended int
	// made counts the successful ones for the present goal, and failed the others in a row.
	made, failed int
	err          error
	retryAt      time.Time
}

// begin returns what a Sync has to know before it begins.
func (r *reloads) begin(isNewGoal bool) (ended int, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if isNewGoal {
		r.made = 0
	}
	return r.ended, r.err
}

// request takes the outcome's reason, and reports whether a reload has become due.
func (r *reloads) request(reason string, endedBefore int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	wasDue := r.due != ""
	switch {
	case endedBefore != r.ended:
	case reason == "":
		r.due = ""
		r.made = 0
		r.failed = 0
		r.err = nil
	case r.err != nil && time.Now().Before(r.retryAt):
	case r.made < maxReloads:
		r.due = reason
	}
	return r.due != "" && !wasDue
}

func (r *reloads) reason() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.due
}

// end records an attempt, which may have been made for the hosts.
func (r *reloads) end(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ended++
	switch {
	case r.due == "":
	case err != nil:
		r.failed++
		r.err = err
		r.retryAt = time.Now().Add(r.delays.ReloadRetry(r.failed))
	default:
		r.made++
		r.failed = 0
		r.err = nil
	}
	r.due = ""
}

// problem leaves out the error itself, because the load balancer's check may quote a secret.
func (r *reloads) problem() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.err != nil:
		return "the load balancer fails to reload for its certificates; see lbsync's log"
	case r.made >= maxReloads:
		return "reloads do not make the load balancer use its certificates; see its log"
	}
	return ""
}
