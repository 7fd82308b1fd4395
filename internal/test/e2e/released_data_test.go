package e2e

import (
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest/ports"
)

// An exchange is between two programs: what one stores, the other reads. Each is the first in its PATH.
type exchange struct{ one, other string }

func (e exchange) run(t *testing.T) {
	t.Run("data", e.data)
	t.Run("cluster", e.cluster)
	t.Run("lbsync", e.lbsync)
}

// storedRequests leave entries of each kind: method, path and form. The last one is on disk before its answer, and all others with it.
const storedRequests = `
PUT /v2/keys/frontends/fe1 value=10.0.1.1&ttl=3600
PUT /v2/keys/frontends/fe2 value={"addr":"10.0.1.2","state":"drain"}&ttl=3600
PUT /v2/keys/config/a value=1
PUT /v2/keys/config/a value=2
PUT /v2/keys/config/%C3%BC value=%F0%9F%98%80%0A
PUT /v2/keys/config/empty value=
PUT /v2/keys/directory dir=true
PUT /v2/keys/leased dir=true&ttl=3600
PUT /v2/keys/removed value=1
DELETE /v2/keys/removed
PUT /v2/keys/replaced value=file
DELETE /v2/keys/replaced
PUT /v2/keys/replaced/below value=directory
POST /v2/keys/queue value=1
POST /v2/keys/queue value=2`

// startAs runs serve with the program that a PATH has first, until it serves.
func startAs(t *testing.T, path string, args ...string) *nodetest.Process {
	t.Helper()
	t.Setenv("PATH", path)
	p := nodetest.StartProcess(t, nil, append([]string{nodetest.AnyPort}, args...)...)
	p.WaitReady(t)
	return p
}

func store(t *testing.T, base string) {
	t.Helper()
	for line := range strings.Lines(strings.TrimSpace(storedRequests)) {
		words := append(strings.Fields(line), "")
		if answer := nodetest.Answer(t, words[0], base+words[1], words[2]); !strings.Contains(answer, `"action"`) {
			t.Errorf("%s: %s", line, answer)
		}
	}
}

// passing is what differs between two nodes and two moments.
var passing = regexp.MustCompile(`"expiration":"[^"]*"|"(ttl|modifiedIndex|createdIndex)":\d+`)

// stored is all that a node holds.
func stored(t *testing.T, base string) string {
	t.Helper()
	return passing.ReplaceAllString(nodetest.Answer(t, http.MethodGet, base+"/v2/keys/?recursive=true&sorted=true", ""), "$1")
}

// runAs runs a command with the program that a PATH has first.
func runAs(t *testing.T, path string, args ...string) {
	t.Helper()
	t.Setenv("PATH", path)
	if err := nodetest.Command(t, args...); err != nil {
		t.Error(err)
	}
}

// What one program has written, the other opens: the directory of a node that was killed, and a backup.
func (e exchange) data(t *testing.T) {
	data, backup := "--data-dir="+t.TempDir(), filepath.Join(t.TempDir(), "backup")
	node := startAs(t, e.one, "--name=a", data)
	store(t, node.Base)
	want := stored(t, node.Base)
	runAs(t, e.one, "backup", "--endpoints="+node.Base, backup)
	node.Stop(t, syscall.SIGKILL)
	node = startAs(t, e.other, "--name=a", data)
	if got := stored(t, node.Base); got != want {
		t.Errorf("the directory: %s", cmp.Diff(want, got))
	}
	nodetest.Answer(t, http.MethodPost, node.Base+"/v2/keys/queue", "value=3")
	queue := nodetest.Answer(t, http.MethodGet, node.Base+"/v2/keys/queue?sorted=true", "")
	if !regexp.MustCompile(`"value":"1".*"value":"2".*"value":"3"`).MatchString(queue) {
		t.Errorf("the new entry of a queue is not the last: %s", queue)
	}

	restored := "--data-dir=" + filepath.Join(t.TempDir(), "data")
	runAs(t, e.other, "restore", restored, backup)
	if got := stored(t, startAs(t, e.other, "--name=b", restored).Base); got != want {
		t.Errorf("the backup: %s", cmp.Diff(want, got))
	}
}

// A node of one program joins that of the other, which is then upgraded.
func (e exchange) cluster(t *testing.T) {
	var addrs []string
	for range 2 {
		addr, err := ports.FreeAddr(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		addrs = append(addrs, addr)
	}
	join := "--join=" + strings.Join(addrs, ",")
	args := []string{"--name=a", "--data-dir=" + t.TempDir(), "--gossip-listen=" + addrs[0]}
	a := startAs(t, e.one, args...)
	store(t, a.Base)
	b := startAs(t, e.other, "--name=b", "--gossip-listen="+addrs[1], join)
	wantEqual := func() {
		t.Helper()
		nodetest.Eventually(t, stored(t, a.Base), func() string { return stored(t, b.Base) })
	}
	wantEqual()
	a.Stop(t, syscall.SIGTERM)
	nodetest.SetOK(t, b.Base+"/v2/keys/config/a", "value=3")
	a = startAs(t, e.other, append(args, join)...)
	wantEqual()
	nodetest.SetOK(t, a.Base+"/v2/keys/config/a", "value=4")
	wantEqual()
}

// With a registry that has lost a host, lbsync keeps the one that the other program has written down, in state_dir or beside the file.
func (e exchange) lbsync(t *testing.T) {
	for _, setting := range []string{"", "state_dir: DIR/state\n"} {
		listen := "--listen=" + nodetest.FreeAddress(t)
		node := startAs(t, e.one, listen)
		nodetest.SetOK(t, node.Base+"/v2/keys/frontends/fe1", "value=127.0.0.2")
		d := nodetest.NewLbsyncDir(t, nodetest.Endpoints(node.Base))
		d.Write(t, "lbsync.yaml", strings.NewReplacer("DIR", d.Path, "8080", "8080, probe: none").Replace(setting+d.YAML))
		first := nodetest.StartLbsync(t, d.File("lbsync.yaml"))
		d.Has(t, "haproxy.cfg", "# one\n# 127.0.0.2:8080\n")
		if code := first.Stop(t, syscall.SIGTERM); code != 0 {
			t.Errorf("exit code %d", code)
		}
		node.Stop(t, syscall.SIGTERM)

		node = startAs(t, e.other, listen)
		nodetest.SetOK(t, node.Base+"/v2/keys/frontends/fe2", "value=127.0.0.3")
		nodetest.StartLbsync(t, d.File("lbsync.yaml"))
		d.Has(t, "haproxy.cfg", "# one\n# 127.0.0.2:8080\n# 127.0.0.3:8080\n")
	}
}
