package haproxy

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"strings"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/internal/haproxyapi"
)

const (
	// cmdSessions lists all requests, also those that wait to try their server again.
	cmdSessions = "show sess"
)

// Bits of show servers state, as HAProxy's management guide describes them for format 1.
const (
	adminMaint   = 0x01 // srv_admin_state: forced maintenance.
	adminDrain   = 0x08 // srv_admin_state: forced drain.
	anyMaint     = 0x23 // srv_admin_state: the same, or by the server it tracks, or its name has no address.
	anyDrain     = 0x18 // srv_admin_state: forced drain, or by the server it tracks.
	checkThere   = 0x02 // srv_check_state: configured.
	checkEnabled = 0x04 // srv_check_state and srv_agent_state: enabled.
)

// A ref names a server of a running HAProxy.
type ref struct {
	backend, server string
}

func (r ref) String() string { return r.backend + "/" + r.server }

// A runningWorker is a worker as it reports itself.
type runningWorker struct {
	pid int
	// generation is the generation of the structure that the worker has loaded, empty for none.
	generation string
	// backends are all backends of the worker, also those without servers.
	backends map[string]runningServers
	// externallyChecked has the backend of each server with the result of an external check.
	externallyChecked []string
	// proxies select the backends in show stat if only some were read; nil if all were.
	proxies []string
}

func (worker *runningWorker) isPartial() bool { return worker.proxies != nil }

// lacks reports whether the worker is known not to have a server.
func (worker *runningWorker) lacks(at ref) bool {
	servers, read := worker.backends[at.backend]
	return servers[at.server] == nil && (read || !worker.isPartial())
}

// runningServers are those of a backend, by name.
type runningServers map[string]*runningServer

// ids returns the ids in use.
func (s runningServers) ids() map[int]bool {
	taken := make(map[int]bool, len(s))
	for _, one := range s {
		taken[one.id] = true
	}
	return taken
}

// A runningServer is a server as HAProxy reports it.
type runningServer struct {
	ref
	id           int
	backendID    int
	addr         netip.AddrPort // invalid for a server without an IP address and a port of its own
	weight       int            // by configuration or command; slow start does not change it
	maxConn      int            // 0 is no limit
	maint        bool
	drain        bool // by command; a weight of 0 does the same
	backup       bool
	hasCheck     bool // has a check
	checkEnabled bool // the check is switched on
	agentEnabled bool // the agent's word counts
	// initialWeight is that of the configuration or of the command that added the server.
	initialWeight int
	// sessions are requests under way; health is "up", "down" or "unknown".
	sessions int
	health   string
	// healthReason is what HAProxy says about a check that has failed.
	healthReason string
	// checkStatus is that of its latest check, see statusChecked.
	checkStatus int
	// notPrimary is true if it fails the check as a replica does.
	notPrimary bool
	// prechecked is true if it passed a check before it joined, and has had none since.
	prechecked bool
	// state is the server's state, by configuration or by command.
	state pool.State
	// withoutAddr is true if the server has no fixed address, so that its requests may go anywhere.
	withoutAddr bool
	// isHeld is true for a reserve that lbsync keeps down, see reserves.go.
	isHeld bool
	// probation is set by [outlierKeeper.markProbation].
	probation probation
}

// without returns the servers that have no line in a file. found is how many of them have one.
func (s runningServers) without(lines []*serverLine, found int) runningServers {
	if found == len(s) {
		return nil
	}
	rest := maps.Clone(s)
	for _, line := range lines {
		delete(rest, line.name)
	}
	return rest
}

// stateOf returns lbsync's name of a server's state.
func stateOf(maint, drain bool, weight int) pool.State {
	switch {
	case maint:
		return pool.Down
	case drain || weight == 0:
		return pool.Drain
	default:
		return pool.Up
	}
}

// readWorker reads the state of a round's worker.
func readWorker(ctx context.Context, r *haproxyapi.Round) (*runningWorker, error) {
	worker := &runningWorker{pid: r.PID, generation: r.Generation}
	return worker, worker.readServers(ctx, r)
}

// readServers reads the backends of a worker and their servers.
func (worker *runningWorker) readServers(ctx context.Context, a haproxyapi.Sender) error {
	stat, err := a.Send(ctx, haproxyapi.CmdStat)
	if err != nil {
		return err
	}
	if err := worker.readStat(stat); err != nil {
		return err
	}
	state, err := a.Send(ctx, haproxyapi.CmdState)
	if err != nil {
		return err
	}
	return worker.readState(state)
}

// Columns of the two tables that are read. HAProxy adds new ones at the end.
var (
	statColumns  = []string{"pxname", "svname", "scur", "slim", "status", "bck", "type"}
	stateColumns = []string{
		"be_name", "srv_id", "srv_name", "srv_addr", "srv_admin_state", "srv_uweight", "srv_iweight", "srv_check_state", "srv_agent_state",
		"srv_port", "srv_check_status", "be_id",
	}
)

// readStat reads the backends and their servers from show stat.
func (worker *runningWorker) readStat(reply string) error {
	worker.backends = map[string]runningServers{}
	var name string
	var servers runningServers
	return table{haproxyapi.CmdStat, ',', statColumns}.read(reply, func(r *record) {
		kind := r.text("type")
		if kind != "1" && kind != "2" { // Neither a backend nor a server.
			return
		}
		if servers == nil || name != r.text("pxname") { // The rows of a backend follow each other.
			name, servers = strings.Clone(r.text("pxname")), runningServers{}
			worker.backends[name] = servers
		}
		if kind == "2" {
			s := readStatServer(r, name)
			servers[s.server] = s
		}
	})
}

// checkReason returns what HAProxy says about a check that has failed, such as "Layer4 connection problem: Connection refused". It is
// empty if HAProxy says nothing.
func (r *record) checkReason() string {
	var found []string
	for _, column := range []string{"check_desc", "last_chk"} {
		if text := r.optional(column); text != "" {
			found = append(found, text)
		}
	}
	return strings.Clone(haproxyapi.Shorten(strings.Join(found, ": ")))
}

func readStatServer(r *record, backend string) *runningServer {
	s := &runningServer{
		backend: backend, server: strings.Clone(r.text("svname")),
		maxConn:  r.number("slim"),
		backup:   r.number("bck") == 1,
		sessions: r.number("scur"),
		health:   health(r.text("status")),
	}
	if s.health == "down" {
		s.healthReason = r.checkReason()
	}
	return s
}

// health reads the status column: "UP", "UP 1/3", "DOWN (agent)", "NOLB", "DRAIN", "MAINT (via a/b)", "no check".
func health(status string) string {
	word, _, _ := strings.Cut(status, " ")
	switch word {
	case "UP", "DRAIN":
		return "up"
	case "DOWN", "NOLB": // The second is that of disable-on-404: the server gets no new clients.
		return "down"
	default:
		return "unknown"
	}
}

// readState adds the facts of show servers state. The first line of the reply is the version of the format, which must
// be 1.
func (worker *runningWorker) readState(reply string) error {
	body, ok := strings.CutPrefix(reply, "1\n")
	if !ok {
		return &haproxyapi.ReplyError{Command: haproxyapi.CmdState, Reply: reply}
	}
	seen := 0
	err := table{haproxyapi.CmdState, ' ', stateColumns}.read(body, func(r *record) {
		servers, known := worker.backends[r.text("be_name")]
		if !known {
			return // A proxy of HAProxy's own.
		}
		s := servers[r.text("srv_name")]
		if s == nil {
			r.err = fmt.Errorf("server %s/%s is not in show stat", r.text("be_name"), r.text("srv_name"))
			return
		}
		seen++
		s.readState(r)
		if s.checkStatus >= statusExternalError {
			worker.externallyChecked = append(worker.externallyChecked, s.backend)
		}
	})
	if err == nil && seen != worker.count() {
		err = fmt.Errorf("%s: %d servers, but %d in show stat", haproxyapi.CmdState, seen, worker.count())
	}
	return err
}

func (s *runningServer) readState(r *record) {
	s.id, s.checkStatus = r.number("srv_id"), r.number("srv_check_status")
	s.backendID = r.number("be_id")
	s.weight, s.initialWeight = r.number("srv_uweight"), r.number("srv_iweight")
	admin, check := r.number("srv_admin_state"), r.number("srv_check_state")
	s.maint, s.drain = admin&adminMaint != 0, admin&adminDrain != 0
	s.state = stateOf(admin&anyMaint != 0, admin&anyDrain != 0, s.weight)
	s.hasCheck, s.checkEnabled = check&checkThere != 0, check&checkEnabled != 0
	s.agentEnabled = r.number("srv_agent_state")&checkEnabled != 0
	s.addr, _ = joinAddr(r.text("srv_addr"), r.text("srv_port")) // "-" for a Unix socket and a name without an address.
	if s.addr.IsValid() && s.addr.Port() == 0 {
		s.addr, s.withoutAddr = netip.AddrPort{}, s.state != pool.Down
	}
	if !s.hasCheck {
		s.health = "unknown"
	}
}

func (worker *runningWorker) count() int {
	n := 0
	for _, servers := range worker.backends {
		n += len(servers)
	}
	return n
}
