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
	// masterOf has the master of each worker. successors has the new master that a master has started for an upgrade.
	masterOf, successors map[int]int
}

// findProcesses finds nginx's masters that use the main configuration file config, and their workers.
func findProcesses(config string) processes {
	seen := processes{workers: map[int]map[int]bool{}, masterOf: map[int]int{}, successors: map[int]int{}}
	all := procs.Titled("nginx:")
	for _, p := range all {
		if strings.HasPrefix(p.Title, masterTitle) && usesConfig(p.Title, config) {
			seen.workers[p.PID] = map[int]bool{}
		}
	}
	for _, p := range all {
		workers, ours := seen.workers[p.Parent]
		switch {
		case !ours:
		case p.Title == workerTitle:
			workers[p.PID] = true
			seen.masterOf[p.PID] = p.Parent
		case p.Title == leavingTitle:
			seen.leaving = append(seen.leaving, p.PID)
			seen.masterOf[p.PID] = p.Parent
		case seen.isStartedForUpgrade(p, all):
			seen.successors[p.Parent] = p.PID
		}
	}
	return seen
}

// isStartedForUpgrade reports whether a master's child is a master, too. A new worker has the master's title for a moment, but no workers.
func (s processes) isStartedForUpgrade(child procs.Process, all []procs.Process) bool {
	return s.workers[child.PID] != nil && slices.ContainsFunc(all, func(p procs.Process) bool { return p.Parent == child.PID })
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

// reloadable returns the masters that read the configuration at a reload.
func (s processes) reloadable() []int {
	return slices.DeleteFunc(s.masters(), func(master int) bool { return s.successors[master] != 0 })
}

// hasTwoGenerations reports whether a master accepts visitors beside its successor. Either may answer for the generation.
func (s processes) hasTwoGenerations() bool {
	return slices.ContainsFunc(s.masters(), func(master int) bool { return s.successors[master] != 0 && len(s.workers[master]) > 0 })
}

// replacedIn returns the masters that have reloaded since.
func (s processes) replacedIn(now processes) []int {
	return slices.DeleteFunc(now.reloadable(), func(master int) bool {
		return len(now.workers[master]) == 0 || !disjoint(now.workers[master], s.workers[master])
	})
}

func (s processes) replacedBy(now processes) bool { return len(s.replacedIn(now)) > 0 }

func disjoint(a, b map[int]bool) bool {
	for pid := range a {
		if b[pid] {
			return false
		}
	}
	return true
}

// A reload has worked if an nginx has replaced all its workers and the new ones serve the wanted generation. If no
// nginx was visible before, only the generation counts: nginx runs where this process cannot see it. The [masterTable] knows about
// the other masters.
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
	now := findProcesses(r.main)
	if !hidden && !r.before.replacedBy(now) {
		if len(now.successors) > 0 {
			return fmt.Errorf("%w; it has two master processes, and only the new one can reload: finish the upgrade", errSameWorkers)
		}
		return errSameWorkers
	}
	if r.wanted == "" || now.hasTwoGenerations() {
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
