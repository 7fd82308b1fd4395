package haproxy

import (
	"context"
	"slices"
	"strings"

	"rollcall/lbsync/internal/haproxyapi"
)

// While a side of a split has no server, the route rules send its clients to the other side. Failing open would bring them back. So such a
// backend gets its servers back only after the router has taken its share out of the map.

// A revival has the commands with which a backend fails open that has no server left.
type revival struct {
	backend  string
	commands []string
}

// dueRevivals returns the commands of the revivals that take no clients from a healthy side. The next poll decides the others again.
func (k *healthKeeper) dueRevivals(ctx context.Context, worker haproxyapi.Sender, revivals []revival) (commands []string) {
	var values map[string]string
	if len(revivals) > 0 && k.routesMap != "" {
		values, _ = readMap(ctx, worker, k.routesMap) // What cannot be read holds nothing up.
	}
	relievers := relieversIn(values)
	k.mu.Lock()
	defer k.mu.Unlock()
	isHealthy := func(name string) bool { w := k.backends[name]; return w != nil && w.up > w.open }
	for _, r := range revivals {
		if w := k.backends[r.backend]; w != nil && slices.ContainsFunc(relievers[r.backend], isHealthy) {
			w.open = 0
			w.kept = nil
		} else {
			commands = append(commands, r.commands...)
		}
	}
	return commands
}

// relieversIn returns the other sides of the splits in which a backend has a share.
func relieversIn(values map[string]string) map[string][]string {
	relievers := map[string][]string{}
	for _, value := range values {
		first, rest, _ := strings.Cut(value, ":")
		if share, second, isSplit := strings.Cut(rest, ":"); isSplit {
			if relievers[first] = append(relievers[first], second); share != "100" {
				relievers[second] = append(relievers[second], first)
			}
		}
	}
	return relievers
}
