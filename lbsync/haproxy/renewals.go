package haproxy

import (
	"slices"

	"rollcall/lbsync/internal/haproxyapi"
)

// An override has to be renewed between two failed checks, which are half a second apart. On a busy machine that is too short to read,
// decide and then send. So a poll renews the previous decision in the same batch as its read.

// A few servers are enough to serve until the others are marked up again.
const (
	maxRenewals           = 64
	maxRenewalsPerBackend = 4
)

// renewals are the servers that a poll marks up immediately after it has read them.
type renewals []ref

func (all renewals) commands() (commands []string) {
	for _, at := range all {
		commands = append(commands, setHealth(at, "up"))
	}
	return commands
}

// dropFrom returns a decision's commands without those that were just sent.
func (all renewals) dropFrom(commands []string) []string {
	sent := all.commands()
	return slices.DeleteFunc(commands, func(command string) bool { return slices.Contains(sent, command) })
}

func (k *healthKeeper) renewals(names []string) (all renewals) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, name := range names {
		w := k.backends[name]
		if w == nil || len(w.kept) == 0 || haproxyapi.CheckCommand(name) != nil {
			continue
		}
		limit := min(len(all)+maxRenewalsPerBackend, maxRenewals)
		for _, line := range w.lines {
			if len(all) < limit && w.keeps(line.name) {
				all = append(all, ref{name, line.name})
			}
		}
	}
	return all
}

// undoRenewals returns the commands for the servers that a renewal has brought back, and that are no longer kept.
func (k *healthKeeper) undoRenewals(renewed renewals, backends map[string][]checkedServer) (commands []string) {
	for _, at := range renewed {
		wasDown := func(s checkedServer) bool { return s.ref == at && !s.up }
		if !k.keeps(at) && slices.ContainsFunc(backends[at.backend], wasDown) {
			commands = append(commands, setHealth(at, "down"))
		}
	}
	return commands
}

// keeps reports whether a server gets requests whatever its checks say. HAProxy may have taken it out for a moment.
func (k *healthKeeper) keeps(at ref) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	w := k.backends[at.backend]
	return w != nil && w.keeps(at.server)
}
