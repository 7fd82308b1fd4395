package haproxy

import (
	"context"
	"strings"

	"rollcall/lbsync/internal/haproxyapi"
)

// HAProxy keeps a lowered weight for ever, so an lbsync that is killed would leave a host without its traffic. An outlier therefore has a
// reserve: a second server with its address and the rest of its weight. The reserve is down, and lbsync keeps resetting the count of its
// passed checks. Without lbsync, it comes up.
//
// Sync adds reserves, and removes those that the [outlierKeeper] does not hold.

const (
	reserveSuffix = ".reserve"
	// reserveCheck brings it up after 20 seconds.
	reserveCheck = "check downinter 1s fastinter 1s rise 20"
)

func isReserve(name string) bool {
	of, hasSuffix := strings.CutSuffix(name, reserveSuffix)
	return hasSuffix && isOurs(of)
}

// addReserves gives a reserve to each outlier of a worker that lacks one. If HAProxy refuses that, the next Sync tries again.
func (d *Driver) addReserves(ctx context.Context, a haproxyapi.Sender, want *parsedFile, worker *runningWorker) {
	for _, b := range want.backends {
		running := worker.backends[b.name]
		for _, line := range d.outliers.outliers(b.name) {
			outlier := running[line.name]
			reserve := running[line.name+reserveSuffix]
			if !outlier.takesTraffic() || reserve != nil && !reserve.maint || !d.cache.takesServers(b.name) {
				continue
			}
			at := ref{b.name, line.name + reserveSuffix}
			var commands []string
			if reserve == nil {
				commands = append(commands, addServerCommand(at, 2*maxID+outlier.id, line)+" "+reserveCheck, "enable health "+at.String())
			}
			if b.dynamicCookie { // It gets the outlier's cookie.
				commands = append(commands, "enable dynamic-cookie backend "+b.name)
			}
			commands = append(commands, setState(at, "drain"), setHealth(at, "down"), setState(at, "ready"))
			_, _ = a.Send(ctx, commands[0], commands[1:]...)
		}
	}
}

// holdReserve returns the commands that keep an outlier's reserve down with the weight that the outlier lacks, or disable it.
func holdReserve(outlier ref, got serverReading, weight int) (commands []string) {
	at := ref{outlier.backend, outlier.server + reserveSuffix}
	switch {
	case strings.HasPrefix(got.status, "MAINT"):
		return nil
	case weight == 0:
		return []string{setState(at, "maint")}
	case got.status != "DOWN":
		commands = append(commands, setHealth(at, "down"))
	}
	if got.weight != weight {
		commands = append(commands, setWeight(at, weight))
	}
	return commands
}
