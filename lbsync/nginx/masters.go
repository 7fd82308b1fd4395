package nginx

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"rollcall/lbsync/internal/procs"
)

// During an upgrade on the fly, nginx has two masters whose workers accept visitors. The previous one, which is the parent of the other,
// never reads the configuration: SIGHUP only makes it start workers with the one that it has. It also does so when the new master ends.

const reasonRolledBack = "has returned to a previous master process, which runs an earlier configuration"

// A masterTable knows the masters that have missed a reload.
type masterTable struct {
	main, config string // the paths of nginx's main file and of lbsync's
	// outdated has, for each of them, the master that got the reload. It is nil before the first update.
	outdated map[int]int
	// stray says which of them accepts visitors beside that master, and what to do. Any goroutine may read it.
	stray atomic.Pointer[string]
}

// update forgets the masters that have ended. At first, nobody knows what a previous master has loaded, so it counts as outdated.
func (t *masterTable) update(found processes) {
	if t.outdated == nil {
		t.outdated = map[int]int{}
		t.markAllBut(found.reloadable(), found)
	}
	maps.DeleteFunc(t.outdated, func(master, _ int) bool { return found.workers[master] == nil })
	t.stray.Store(new(t.describeStray(found)))
}

// reloaded records a reload that has worked.
func (t *masterTable) reloaded(before, now processes) {
	t.outdated = map[int]int{}
	t.markAllBut(before.replacedIn(now), now)
	t.update(now)
}

// markAllBut marks the other masters of the same nginx as outdated. With "listen reuseport", one may also have been started twice.
func (t *masterTable) markAllBut(current []int, found processes) {
	for _, master := range found.masters() {
		if successor, isPrevious := found.successors[master]; isPrevious {
			t.outdated[master] = successor
		} else if len(current) > 0 && !slices.Contains(current, master) && t.isOfSameSite(master) {
			t.outdated[master] = slices.Max(current)
		}
	}
}

// isOfSameSite reports whether a master provably has our files and our network. One in a container may only have the same paths.
func (t *masterTable) isOfSameSite(master int) bool {
	all := readWithout(t.main, t.config)
	return !procs.HasOtherNetwork(master) && (isConfigOf(master, all) || isConfigByMounts(master, all))
}

func (t *masterTable) describeStray(found processes) string {
	for _, master := range slices.Sorted(maps.Keys(t.outdated)) {
		successor := t.outdated[master]
		switch {
		case len(found.workers[master]) == 0 || found.workers[successor] == nil:
		case len(found.workers[successor]) == 0:
			return fmt.Sprintf("nginx's previous master process %d accepts visitors with an earlier configuration, "+
				"and cannot reload until master process %d has exited", master, successor)
		default:
			return fmt.Sprintf("nginx has two master processes, and the previous one accepts visitors with an earlier configuration: "+
				`end it with "kill -QUIT %d", or roll back with "kill -QUIT %d"`, master, successor)
		}
	}
	return ""
}

// strayReason implements [lbsync.Target].Stray.
func (t *masterTable) strayReason() string {
	if reason := t.stray.Load(); reason != nil {
		return *reason
	}
	return ""
}

func (t *masterTable) isOutdated(master int) bool {
	_, isOutdated := t.outdated[master]
	return isOutdated
}

// isRolledBack reports whether an outdated master has outlived its successor. It takes reloads again, and needs one.
func (t *masterTable) isRolledBack(found processes) bool {
	for _, successor := range t.outdated {
		if found.workers[successor] == nil {
			return true
		}
	}
	return false
}
