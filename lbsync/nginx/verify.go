package nginx

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"rollcall/lbsync/internal/procs"
)

var errSameWorkers = errors.New("nginx has not replaced its workers")

const (
	masterTitle = "nginx: master process"
	// workerTitle is the whole title: a worker that is shutting down adds to it.
	workerTitle  = "nginx: worker process"
	leavingTitle = "nginx: worker process is shutting down"

	// verifyTimeout limits the wait for a reload. nginx tries for 2.5 s to bind a port that is taken.
	verifyTimeout = 4500 * time.Millisecond
	// workerExchangeTime is longer than old and new workers answer at the same time, which is 100 ms.
	workerExchangeTime = 200 * time.Millisecond
)

// processes are nginx's processes in the process table.
type processes struct {
	workers map[int]map[int]bool // those that take connections, by their master's process id
	leaving []int                // those that finish what they have
}

// findProcesses finds nginx's masters that use the main configuration file config, and their workers.
func findProcesses(config string) processes {
	seen := processes{workers: map[int]map[int]bool{}}
	all := procs.Titled("nginx:")
	for _, p := range all {
		if strings.HasPrefix(p.Title, masterTitle) && usesConfig(p.Title, config) {
			seen.workers[p.PID] = map[int]bool{}
		}
	}
	for _, p := range all {
		workers, ours := seen.workers[p.Parent]
		switch {
		case ours && p.Title == workerTitle:
			workers[p.PID] = true
		case ours && p.Title == leavingTitle:
			seen.leaving = append(seen.leaving, p.PID)
		}
	}
	return seen
}

func usesConfig(title, config string) bool {
	return cmp.Or(flagValue("-c", strings.Fields(title)), defaultMain) == config
}

func (s processes) masters() []int { return slices.Collect(maps.Keys(s.workers)) }

// serving returns the workers that take connections.
func (s processes) serving() (pids []int) {
	for _, workers := range s.workers {
		pids = slices.AppendSeq(pids, maps.Keys(workers))
	}
	return pids
}

func (s processes) replacedBy(now processes) bool {
	for master, workers := range now.workers {
		if len(workers) > 0 && disjoint(workers, s.workers[master]) {
			return true
		}
	}
	return false
}

func disjoint(a, b map[int]bool) bool {
	for pid := range a {
		if b[pid] {
			return false
		}
	}
	return true
}

// A reload has worked if an nginx has replaced all its workers and the new ones serve the wanted generation. If no
// nginx was visible before, only the generation counts: nginx runs where this process cannot see it.
type reload struct {
	main   string // the main configuration file
	before processes
	marker marker
	wanted string // generation; "" when nginx does not tell
	log    errorLog

	first time.Time // when the wanted generation was served first; zero: not yet
}

// wait waits until the reload has happened or has failed.
func (r *reload) wait(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, verifyTimeout)
	defer cancel()
	var err error
	procs.Await(ctx, func() bool {
		err = r.pending(ctx)
		return err == nil || r.refused()
	})
	if err == nil {
		return nil
	}
	if words := r.log.newErrors(r.before.masters()); len(words) > 0 {
		return fmt.Errorf("%w; nginx error log: %q", err, words)
	}
	return err
}

// pending returns why the reload does not count as done yet; nil if it has worked.
func (r *reload) pending(ctx context.Context) error {
	hidden := len(r.before.workers) == 0
	if !hidden && !r.before.replacedBy(findProcesses(r.main)) {
		return errSameWorkers
	}
	if r.wanted == "" {
		return nil
	}
	served, _, err := r.marker.askAll(ctx, r.wanted)
	if err != nil {
		return fmt.Errorf("query nginx for its generation: %w", err)
	}
	if trouble := generationMismatch(served, r.wanted); trouble != "" {
		return fmt.Errorf("nginx %s; is the file included in its %s block?", trouble, r.marker.block())
	}
	if r.first.IsZero() {
		r.first = time.Now()
	}
	if hidden && time.Since(r.first) < workerExchangeTime {
		return errSameWorkers
	}
	return nil
}

// refused tells whether the master has given up, by its error log. Errors of bind do not count, because nginx tries
// that several times.
func (r *reload) refused() bool {
	masters := r.before.masters()
	if len(masters) == 0 {
		return false // Then the lines may be from another nginx.
	}
	return slices.ContainsFunc(r.log.newErrors(masters), func(words string) bool {
		return strings.HasPrefix(words, "[emerg]") && !strings.HasPrefix(words, "[emerg] bind() to ")
	})
}
