package e2e

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"rollcall/internal/node/nodetest"
	"rollcall/lbsync/lbtest"
)

// checkInterval is the default of both lbsync and the agent.
const checkInterval = 2 * time.Second

// detectionTimes are the longest times that checks need to notice a change, given their intervals, timeouts and counts.
type detectionTimes struct{ answering, hanging time.Duration }

var (
	haproxyDetection = detectionTimes{answering: 2500 * time.Millisecond, hanging: 6500 * time.Millisecond}
	agentDetection   = detectionTimes{answering: 6 * time.Second, hanging: 12 * time.Second}
)

const sideYAML = `endpoints: [%[1]s]
name: lb%[2]s
services:
  pool: {%[3]s}
haproxy:
  - {config: %[4]s/pools.cfg, services: [pool], runtime_socket: %[4]s/r, master_socket: %[4]s/m,
     check: [%[5]s, -c, -f, %[4]s/haproxy.cfg, -f, "{file}"], %[6]s}
`

// The static backend has the options and check times that lbsync writes by default.
const staticBackend = `backend pool
    balance roundrobin
    option redispatch
    option allbackups
    default-server check inter 2s fastinter 500ms downinter 1s fall 2 rise 2
`

// A side is one of several HAProxys in front of the same hosts.
type side struct {
	port   string
	dir    *nodetest.LbsyncDir
	lbsync *nodetest.Process // nil on the static side
}

// startSide starts HAProxy with a rule in its frontend and the text of pools.cfg.
func startSide(t *testing.T, mode, rule, pools string) *side {
	t.Helper()
	d, port := &nodetest.LbsyncDir{Path: lbtest.ShortDir(t)}, lbtest.FreePort(t)
	d.Write(t, "haproxy.cfg", lbtest.HAProxy{
		Socket: d.File("r"), Global: []string{"maxconn 2000"}, Defaults: []string{"mode " + mode}, Bind: "127.0.0.1:" + port, Backend: "pool",
	}.Text()+rule+"\n")
	d.Write(t, "pools.cfg", pools)
	lbtest.Start(t, lbtest.Program(t, "haproxy"), "-W", "-S", d.File("m"), "-f", d.File("haproxy.cfg"), "-f", d.File("pools.cfg"))
	return &side{port: port, dir: d}
}

// startStaticSide starts HAProxy with a check and fixed servers, each an address with its options.
func startStaticSide(t *testing.T, mode, rule, check string, servers []string) *side {
	t.Helper()
	lines := []string{staticBackend, check}
	for i, server := range servers {
		lines = append(lines, fmt.Sprintf("server h%d %s", i, server))
	}
	return startSide(t, mode, rule, strings.Join(lines, "\n")+"\n")
}

// rollcallOptions are all that differs from the defaults on a side with lbsync.
type rollcallOptions struct {
	mode, rule        string // of the frontend
	service, balancer string // keys of lbsync.yaml
}

func startRollcallSide(t *testing.T, node *nodetest.Process, o rollcallOptions) *side {
	t.Helper()
	s := startSide(t, o.mode, o.rule, "backend pool\n")
	s.dir.Write(t, "lbsync.yaml", fmt.Sprintf(sideYAML, node.Base, s.port, o.service, s.dir.Path, lbtest.Program(t, "haproxy"), o.balancer))
	log, _ := lbtest.NewLog(t)
	s.lbsync = newProgram(t, log, "lbsync", "--config", s.dir.File("lbsync.yaml"), "--adopt")
	s.lbsync.Run(t)
	return s
}

// A sideAnswer is what a client got, and when it asked.
type sideAnswer struct {
	at   time.Duration
	text string
}

type sideAnswers []sideAnswer

// askSides sends each side a request every gap; a slow answer does not delay the next. Time is counted in requests, so it stands still
// while the machine does.
func askSides(length, gap time.Duration, ask func(port string) string, sides ...*side) map[*side]sideAnswers {
	got := map[*side]sideAnswers{}
	for _, s := range sides {
		got[s] = make(sideAnswers, length/gap)
	}
	tick := time.NewTicker(gap)
	defer tick.Stop()
	var requests sync.WaitGroup
	for i := range int(length / gap) {
		for _, s := range sides {
			requests.Go(func() { got[s][i] = sideAnswer{at: time.Duration(i) * gap, text: ask(s.port)} })
		}
		<-tick.C
	}
	requests.Wait()
	return got
}

// wrong returns the answers from a time on that are none of the right ones.
func (all sideAnswers) wrong(from time.Duration, right ...string) (wrong sideAnswers) {
	for _, a := range all {
		if a.at >= from && !slices.Contains(right, a.text) {
			wrong = append(wrong, a)
		}
	}
	return wrong
}

// String counts the answers by their text.
func (all sideAnswers) String() string {
	if len(all) == 0 {
		return "0"
	}
	counts := map[string]int{}
	for _, a := range all {
		counts[a.text]++
	}
	return fmt.Sprintf("%d (%v, from %v to %v)", len(all), counts, all[0].at, all[len(all)-1].at)
}
