package setup

import (
	"cmp"
	"context"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/internal/procs"
)

// A runningServer is what the running HAProxy says about a server of the operator's. It is zero if HAProxy was not asked.
type runningServer struct {
	// ip is the address that HAProxy uses for hostName.
	hostName string
	ip       netip.Addr
	// state is the one that the file or a person has set. It is empty if an agent check may have set it.
	state      pool.State
	reweighted bool
}

// A serverRef names a server of HAProxy's.
type serverRef struct{ backend, server string }

// askTimeout bounds the question to a running HAProxy.
const askTimeout = 2 * time.Second

// runningServers asks the HAProxy that has loaded the files. It returns nothing if that does not answer.
func (s *haproxySite) runningServers(ctx context.Context) map[serverRef]runningServer {
	var client haproxyapi.Client
	switch socket := findSocket(s.files); {
	case s.args != nil && socket != "":
		client.Stats = haproxyapi.Socket{Path: socket, Timeout: askTimeout}.NewConnection
	case len(procs.FlagValues(s.args, "-S")) > 0:
		client.Master = haproxyapi.Socket{Path: masterSocketOf(s.args), Timeout: askTimeout}
	default:
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	_, reply, err := client.Ask(ctx, haproxyapi.CmdState)
	if err != nil {
		return nil
	}
	servers := map[serverRef]runningServer{}
	for line := range strings.Lines(reply) {
		if row := strings.Fields(line); len(row) > columnHostName && row[0] != "#" {
			servers[serverRef{row[columnBackend], row[columnServer]}] = readRunningServer(row)
		}
	}
	return servers
}

// The columns and bits of "show servers state", as HAProxy's management guide describes them for format 1.
const (
	columnBackend       = 1
	columnServer        = 3
	columnAddress       = 4
	columnAdminState    = 6
	columnWeight        = 7
	columnInitialWeight = 8
	columnAgentState    = 14
	columnHostName      = 17

	forcedMaintenance = 0x01
	forcedDrain       = 0x08
)

func readRunningServer(row []string) runningServer {
	s := runningServer{hostName: row[columnHostName]}
	s.ip, _ = netip.ParseAddr(row[columnAddress]) // It may have none.
	admin, err := strconv.Atoi(row[columnAdminState])
	if err != nil || row[columnAgentState] != "0" {
		return s
	}
	switch {
	case admin&forcedMaintenance != 0:
		s.state = pool.Down
	case admin&forcedDrain != 0 || row[columnWeight] == "0" && row[columnInitialWeight] != "0":
		s.state = pool.Drain
	default:
		s.state, s.reweighted = pool.Up, row[columnWeight] != row[columnInitialWeight]
	}
	return s
}

// state is the server's state in the running HAProxy, or else in the file.
func (o oldServer) state() pool.State { return cmp.Or(o.running.state, o.writtenState()) }

func (o oldServer) writtenState() pool.State {
	if o.has("disabled") {
		return pool.Down
	}
	return pool.Up
}

// noteRunning notes what somebody has set at run time for a server that becomes an entry.
func (s *service) noteRunning(old oldServer) {
	if state := old.state(); state != old.writtenState() {
		words := map[pool.State]string{pool.Up: "enabled", pool.Drain: "draining", pool.Down: "in maintenance"}
		s.note("%s is %s in the running HAProxy, unlike in your file, and stays so", old.label, words[state])
	}
	if old.running.reweighted {
		s.note("the weight that %s was given at run time is undone: its entry has the share from your file", old.label)
	}
}
