package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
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

// staticBackend returns a backend with the options and check times that lbsync writes by default. A server is an address with its options.
func staticBackend(name, check string, servers []string) string {
	lines := []string{
		"backend " + name, "balance roundrobin", "option redispatch", "option allbackups",
		"default-server check inter 2s fastinter 500ms downinter 1s fall 2 rise 2", check,
	}
	for i, server := range servers {
		lines = append(lines, fmt.Sprintf("server h%d %s", i, server))
	}
	return strings.Join(lines, "\n") + "\n"
}

// A side is one of several HAProxys in front of the same hosts.
type side struct {
	port string
	// The static side has none of these.
	site       *testsite.Site
	balancer   *testsite.Balancer
	lbsyncBack time.Duration // when in the current situation lbsync ran again after a restart
}

// startStaticSide starts HAProxy with the timeouts of a site's. The text continues its frontend, and has the backends.
func startStaticSide(t *testing.T, mode, backend, text string) *side {
	t.Helper()
	d, port := &nodetest.LbsyncDir{Path: t.TempDir()}, lbtest.FreePort(t)
	d.Write(t, "haproxy.cfg", lbtest.HAProxy{
		Global: []string{"maxconn 2000"}, Defaults: []string{"mode " + mode, "timeout connect 5s"}, Bind: "127.0.0.1:" + port, Backend: backend,
	}.Text()+text)
	lbtest.Start(t, lbtest.Program(t, "haproxy"), "-f", d.File("haproxy.cfg"))
	return &side{port: port}
}

// newRollcallSide starts a site with an HAProxy, which it does not start.
func newRollcallSide(t *testing.T, o testsite.Options) *side {
	t.Helper()
	site := startSite(t, o)
	b, err := site.JoinBalancer(t.Context(), testsite.BalancerOptions{Name: "lb"})
	must(t, err)
	return &side{port: b.Port, site: site, balancer: b}
}

// registry runs an administrator's command.
func (s *side) registry(t *testing.T, args ...string) {
	t.Helper()
	if _, err := s.site.Run(t.Context(), args...); err != nil {
		t.Error(err)
	}
}

// awaitPools waits until lbsync's file has a text.
func (s *side) awaitPools(t *testing.T, text string) {
	t.Helper()
	pollSlowly(t, time.Minute, s.balancer.Pools+" has "+text, func() bool {
		pools, err := os.ReadFile(s.balancer.Pools)
		return err == nil && strings.Contains(string(pools), text)
	})
}

// A sideAnswer is what a client got, and when it asked.
type sideAnswer struct {
	at   time.Duration
	text string
}

type sideAnswers []sideAnswer

// askSides sends each side a request every gap; a slow answer does not delay the next. Time is counted in requests, so it stands still
// while the machine does.
func askSides(length, gap time.Duration, ask func(port string, number int) string, sides ...*side) map[*side]sideAnswers {
	got := map[*side]sideAnswers{}
	for _, s := range sides {
		got[s] = make(sideAnswers, length/gap)
	}
	tick := time.NewTicker(gap)
	defer tick.Stop()
	var requests sync.WaitGroup
	for i := range int(length / gap) {
		for _, s := range sides {
			requests.Go(func() { got[s][i] = sideAnswer{at: time.Duration(i) * gap, text: ask(s.port, i)} })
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

// count returns how many answers have a text.
func (all sideAnswers) count(text string) int { return len(all) - len(all.wrong(0, text)) }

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
