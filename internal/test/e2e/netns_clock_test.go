//go:build linux

package e2e

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
)

// clockVariable is the environment variable that testdata/clock reads.
const clockVariable = "TEST_CLOCK_OFFSET"

// buildWithClock builds the command with a clock that is wrong by the seconds in a file, which clockVariable names, and
// returns its path. The monotonic clock stays as it is.
func buildWithClock(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	source, err := filepath.Abs("testdata/clock/clock")
	if err != nil {
		t.Fatal(err)
	}
	overlay, err := json.Marshal(map[string]map[string]string{"Replace": {
		"../../../cmd/registry/clock.go": source + ".go",
		"../../../cmd/registry/clock.s":  source + "_" + runtime.GOARCH + ".s",
	}})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600); err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(dir, "registry")
	if err := buildLikeTests(program, "-overlay="+filepath.Join(dir, "overlay.json")); err != nil {
		t.Fatal(err)
	}
	return program
}

// setClock makes the clock of a node's machine wrong, now or for its next start.
func (n *labNode) setClock(by time.Duration) {
	n.lab.t.Helper()
	if err := os.WriteFile(n.clockFile, []byte(strconv.FormatInt(int64(by/time.Second), 10)), 0o600); err != nil {
		n.lab.t.Fatal(err)
	}
	time.Sleep(50 * time.Millisecond) // until the node has read it
}

// Clocks that jump by days and years, in flight and at the start, neither lose a write nor bring an old
// one back. A node that starts with such a clock says so instead of serving, and serves soon after the
// clock is right. A host with the same clock stays registered.
func testNetnsClock(t *testing.T) {
	const day = 24 * time.Hour
	program := buildWithClock(t)
	l, n1, n2, n3 := newTrio(t)
	for _, n := range l.nodes {
		n.program, n.clockFile = program, filepath.Join(t.TempDir(), "clock")
		n.args = []string{"--data-dir", filepath.Join(t.TempDir(), n.name)}
		n.setClock(0)
	}
	l.start()
	l.addHosts("stays", 2, n1, n2)
	l.addHosts("moves", 2, n3, n1)
	host := nodetest.NewProcess(t, &lbtest.Log{}, []string{clockVariable + "=" + n3.clockFile}, "ip", "netns", "exec", n3.ns, program, "register", "--endpoints", n1.url, "--key=/_hosts/n3", "--value="+n3.addr+":80", "--ttl=2s")
	host.Run(t)
	for _, jump := range []time.Duration{2 * day, 800 * day, -2 * day} {
		t.Logf("a jump of %v", jump)
		l.put(n3, "/conf/k", "before")
		l.waitEqual(labHealBound, l.nodes...)
		n3.setClock(jump)
		l.put(n3, "/conf/k", "during")
		n3.setClock(0)
		l.put(n3, "/conf/later", "1")
		l.waitEqual(labHealBound, l.nodes...)
		l.put(n1, "/conf/k", "after")
		l.put(n2, "/conf/later", "2")
		l.waitEqual(labHealBound, l.nodes...)
		n3.kill()
		n3.setClock(jump)
		n3.start()
		l.watchFor(3 * time.Second)
		a, err := l.ask(n3, labPatience, http.MethodGet, "/readyz?verbose", "")
		if err != nil || a.status != http.StatusServiceUnavailable || !strings.Contains(string(a.body), "clock skew: this machine's clock is") {
			t.Errorf("a node with a wrong clock says: %d %s %v", a.status, a.body, err)
		}
		if a, err := l.ask(n1, labPatience, http.MethodGet, "/v2/keys/_hosts/n3", ""); err != nil || a.status != http.StatusOK {
			t.Errorf("a host with a wrong clock: %d %s %v", a.status, a.body, err)
		}
		n3.setClock(0)
		l.wantWhole(labHealBound, n3)
		l.waitEqual(labHealBound, l.nodes...)
		for key, want := range map[string]string{"/conf/k": "after", "/conf/later": "2"} {
			if a, err := l.ask(n3, labPatience, http.MethodGet, "/v2/keys"+key, ""); err != nil || !strings.Contains(string(a.body), `"value":"`+want+`"`) {
				t.Errorf("%s: %s %v, want %s", key, a.body, err, want)
			}
		}
	}
}
