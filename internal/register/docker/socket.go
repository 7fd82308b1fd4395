package docker

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// restartDelay is how long a new engine gets to load its containers before the agent exits. The agent sends no heartbeats until the engine
// has restarted it.
const restartDelay = 3 * time.Second

var errStaleSocket = errors.New("the mounted socket is stale because Docker has removed it; mount its directory instead, or restart the agent when Docker is back")

// ownID finds the id of this process's container among its mounts, such as that of /etc/hostname.
var ownID = regexp.MustCompile(`/containers/([0-9a-f]{64})/(?:hostname|hosts|resolv\.conf) /etc/`)

// A mountedSocket is the engine's socket if it is mounted into the agent's container as a file. An engine that restarts makes a new one. With
// live-restore the container keeps running, and never sees that.
type mountedSocket struct {
	path  string // within the container
	proc  string // where procfs is
	delay time.Duration

	source        string // on the machine; empty unless Docker restarts the agent when it exits
	replacedSince time.Time
}

// learn asks the engine about the agent's own container. If that fails, the source of the mount stays unknown.
func (m *mountedSocket) learn(ctx context.Context, a *api) {
	mounts, _ := os.ReadFile(m.proc + "/self/mountinfo")
	id := ownID.FindSubmatch(mounts)
	if id == nil {
		return
	}
	own, _ := a.inspect(ctx, string(id[1]))
	for _, mount := range own.Mounts {
		if isSameSocket(mount.Destination, m.path) && slices.Contains([]string{"always", "unless-stopped"}, own.HostConfig.RestartPolicy.Name) {
			m.source = mount.Source
		}
	}
}

// isStale reports whether the socket has been removed and only the mount keeps it.
func (m *mountedSocket) isStale() bool {
	info, err := os.Stat(m.path)
	if err != nil {
		return false
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Nlink == 0
}

// needsRestart reports whether an exit would give the agent the new socket. As long as no engine listens, the agent is of more use running: it
// sends the heartbeats. It sees the machine's sockets because it shares the machine's network.
func (m *mountedSocket) needsRestart() bool {
	const listening = "00010000"
	sockets, _ := os.ReadFile(m.proc + "/net/unix")
	for line := range strings.Lines(string(sockets)) {
		if fields := strings.Fields(line); len(fields) == 8 && fields[3] == listening && m.source != "" && isSameSocket(fields[7], m.source) {
			m.replacedSince = cmp.Or(m.replacedSince, time.Now())
			return time.Since(m.replacedSince) >= m.delay
		}
	}
	m.replacedSince = time.Time{}
	return false
}

// isSameSocket compares two paths. /var/run is a link to /run.
func isSameSocket(a, b string) bool {
	return strings.TrimPrefix(path.Clean(a), "/var") == strings.TrimPrefix(path.Clean(b), "/var")
}
