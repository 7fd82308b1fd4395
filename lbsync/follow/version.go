package follow

import (
	"fmt"
	"strconv"
	"time"

	"rollcall/registry/client"
)

// A version is [client.Node].Version: the later one wins. For an older node, it is only a time that lbsync has estimated.
type version string

// timeDigits is the length of the time with which each version begins.
const timeDigits = 16

func estimatedVersion(t time.Time) version {
	return version(fmt.Sprintf("%0*x", timeDigits, max(t.UnixMicro(), 0)))
}

func (v version) isEstimated() bool { return len(v) <= timeDigits }

func (v version) time() time.Time {
	micros, _ := strconv.ParseInt(string(v[:min(len(v), timeDigits)]), 16, 64) // An invalid version is older than all.
	return time.UnixMicro(micros)
}

// versionOf returns the version of a file or a change in a response, whose [client.Response].Outdated is given.
//
// An older node has only indexes. They are about the time of the change, but ahead of the clock after a crash, and a node that starts
// gives all leases new ones.
func versionOf(n *client.Node, outdated uint64) version {
	switch {
	case n.Version != "":
		return version(n.Version)
	case hasLease(n) && n.ModifiedIndex <= outdated:
		return ""
	}
	return min(estimatedVersion(momentOf(n.ModifiedIndex).time()), estimatedVersion(time.Now()))
}
