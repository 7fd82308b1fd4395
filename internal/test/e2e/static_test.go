package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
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

// startStaticSide starts HAProxy with the timeouts of a site's, and returns its port. The text continues its frontend, and has
// the backends.
func startStaticSide(t *testing.T, mode, backend, text string) string {
	t.Helper()
	d, port := &nodetest.LbsyncDir{Path: t.TempDir()}, lbtest.FreePort(t)
	d.Write(t, "haproxy.cfg", lbtest.HAProxy{
		Global: []string{"maxconn 2000"}, Defaults: []string{"mode " + mode, "timeout connect 5s"}, Bind: "127.0.0.1:" + port, Backend: backend,
	}.Text()+text)
	lbtest.Start(t, lbtest.Program(t, "haproxy"), "-f", d.File("haproxy.cfg"))
	return port
}
