package e2e

import (
	"fmt"
	"io"
	"net"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/node/nodetest"
	"rollcall/lbsync/applied"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// troubleYAML is for a HAProxy whose own check asks for another path than the agents' checks. Its operator wants it to find the one server
// that lives among many that have just died: each retry goes to another one, and who refuses a connection is out until a check is good.
const troubleYAML = `endpoints: [NODE]
services:
  web:
    {prefix: /services/web, balance: BALANCE, KEYS http_check: {path: /ready}, max_hold: HOLD, extra: {haproxy: "EXTRA"}}
`

const troubleExtra = `retries 10\noption redispatch 1\ndefault-server observe layer4 error-limit 1 on-error mark-down`

// siteOptions say what a troubleSite has.
type siteOptions struct {
	hosts     int
	byProgram func(host int) bool // whether the check of a host is a program
	balance   string
	cookie    bool
	share     bool // max_unavailable
}

// A troubleSite is HAProxy under load, with lbsync, a node and hosts. Each is a process of its own, so that each can fail by itself.
type troubleSite struct {
	fleet
	dir          *nodetest.LbsyncDir
	client       *client.Client
	node, lbsync *nodetest.Process
	hosts        []*troubleHost
	load         *lbtest.Load
	began        time.Time
	processes    [2]string   // of HAProxy: the master and the worker, at the start
	reloaded     atomic.Bool // Somebody has reloaded HAProxy.
	unready      atomic.Bool // HAProxy's own check fails everywhere.

	taking    sync.Mutex // held while hosts are chosen for a trouble
	following sync.Mutex // held by the trouble that kills lbsync or the node, or needs them

	mu       sync.Mutex     // guards what follows
	kills    [][2]time.Time // of hosts: before and after
	troubles []*troublePeriod
}

func newTroubleSite(t *testing.T, o siteOptions) *troubleSite {
	t.Helper()
	d, port := startHAProxy(t, "-dM") // HAProxy overwrites memory that it has freed, so that it does not use it unseen.
	address := nodetest.FreeAddress(t)
	s := &troubleSite{dir: d, began: time.Now()}
	s.url, s.port = "http://"+address, port
	s.log, _ = lbtest.NewLog(t)
	fmt.Fprintf(s.log, "%v the site begins\n", s.began.Format(time.StampMilli))
	s.client = nodetest.NewClient(t, s.url)
	keys := ""
	if o.cookie {
		keys += "cookie: SRV, "
	}
	if o.share {
		keys += "max_unavailable: 40%, "
	}
	d.Write(t, "lbsync.yaml", strings.NewReplacer("NODE", s.url,
		"BALANCE", o.balance, "KEYS", keys, "HOLD", troubleHold.String(), "EXTRA", troubleExtra).Replace(troubleYAML)+haproxyTarget(t, d, port, "web"))
	s.node = newProgram(t, s.log, "serve", "--listen", address, "--data-dir", t.TempDir())
	s.lbsync = newProgram(t, s.log, "lbsync", "--config", d.File("lbsync.yaml"))
	s.node.Run(t)
	s.lbsync.Run(t)
	for i := range o.hosts {
		s.hosts = append(s.hosts, newTroubleHost(t, s, i, o.byProgram(i)))
	}
	for _, h := range s.hosts {
		s.awaitReport(t, "up", h)
	}
	s.processes = s.readProcesses(t)
	s.load = lbtest.StartLoad(t, port, 200, fromAnywhere)
	s.awaitVisits(t, s.hosts...)
	return s
}

// registry runs a command that asks the node.
func (s *troubleSite) registry(t *testing.T, args ...string) error {
	t.Helper()
	return nodetest.Command(t, append(args, "--endpoints", s.url)...)
}

// awaitReport waits until lbsync reports each of the hosts in a state.
func (s *troubleSite) awaitReport(t *testing.T, state string, hosts ...*troubleHost) {
	t.Helper()
	for _, h := range hosts {
		pollSlowly(t, troublePatience, h.name+" is reported as "+state, func() bool { return s.reported(t, h) == state })
	}
}

// reported returns the state of a host as lbsync reports it; empty is none.
func (s *troubleSite) reported(t *testing.T, h *troubleHost) (state string) {
	t.Helper()
	reports, _ := applied.Reports(t.Context(), s.client, config.DefaultReport, "/services/web", time.Time{}) // The node may be away.
	for _, r := range reports {
		for _, one := range r.Hosts {
			if one.Key == h.name {
				state = one.State // The last line tells of unwanted traffic.
			}
		}
	}
	return state
}

// awaitVisitsOf waits until clients come to a number of hosts.
func (s *troubleSite) awaitVisitsOf(t *testing.T, number int) {
	t.Helper()
	var before []int64
	for _, h := range s.hosts {
		before = append(before, h.visits.Load())
	}
	lbtest.Eventually(t, troublePatience, fmt.Sprintf("clients come to %d hosts", number), func() bool {
		visited := 0
		for i, h := range s.hosts {
			if h.visits.Load() > before[i] {
				visited++
			}
		}
		return visited >= number
	})
}

// awaitVisits waits until clients come to each of the hosts.
func (s *troubleSite) awaitVisits(t *testing.T, hosts ...*troubleHost) {
	t.Helper()
	for _, h := range hosts {
		before := h.visits.Load()
		lbtest.Eventually(t, troublePatience, "clients come to "+h.name, func() bool { return h.visits.Load() > before })
	}
}

// ask sends a command to one of HAProxy's sockets.
func (s *troubleSite) ask(t *testing.T, socket, command string) string {
	t.Helper()
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: s.dir.File(socket), Net: "unix"})
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, command+"\n") // Without a command there is no answer.
	_ = conn.CloseWrite()
	answer, _ := io.ReadAll(conn)
	return string(answer)
}

var (
	masterProcess = regexp.MustCompile(`(?m)^(\d+)\s+master`)
	workerProcess = regexp.MustCompile(`(?m)^Pid: (\d+)`)
)

// readProcesses returns the process ids of HAProxy's master and of its worker.
func (s *troubleSite) readProcesses(t *testing.T) (ids [2]string) {
	t.Helper()
	for i, answer := range []string{s.ask(t, "m", "show proc"), s.ask(t, "r", "show info")} {
		found := []*regexp.Regexp{masterProcess, workerProcess}[i].FindStringSubmatch(answer)
		if found == nil {
			t.Errorf("HAProxy says %q", answer)
			return ids
		}
		ids[i] = found[1]
	}
	return ids
}

// reload reloads HAProxy as its service does.
func (s *troubleSite) reload(t *testing.T) {
	t.Helper()
	s.reloaded.Store(true)
	master, err := strconv.Atoi(s.processes[0])
	if err == nil {
		err = syscall.Kill(master, syscall.SIGUSR2)
	}
	if err != nil {
		t.Error(err)
	}
}
