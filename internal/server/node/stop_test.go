package node_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/registry/client"
)

// Watches do not hold up a stop: their clients get a clean end, which a connection that is cut off does not have.
func TestStopReleasesWatches(t *testing.T) {
	n, stop := nodetest.Run(t, node.Config{Name: "dot"})
	poll := nodetest.Request(t, "GET", n.URL()+"/v2/keys/a?wait=true", "")
	stream := nodetest.Request(t, "GET", n.URL()+"/v2/keys/a?wait=true&stream=true&recursive=true", "")
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	for name, resp := range map[string]*http.Response{"long poll": poll, "stream": stream} {
		if text, err := io.ReadAll(resp.Body); err != nil || len(text) > 0 {
			t.Errorf("%s ended with %q, %v; want a clean end", name, text, err)
		}
	}
}

// Other parts of this process cannot change a node that has ended: it would keep nothing of it.
func TestEndedNodeRefusesItsClient(t *testing.T) {
	t.Parallel()
	n, stop := nodetest.Run(t, node.Config{Name: "dot"})
	c := n.Client()
	if _, err := c.Set(t.Context(), "/a", "1", client.SetOptions{}); err != nil {
		t.Error(err)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Set(t.Context(), "/a", "2", client.SetOptions{}); !client.IsUnavailable(err) || !strings.Contains(err.Error(), "shutting down") {
		t.Errorf("after the end: %v", err)
	}
}

// A request that never ends is cut off at the end of the time for stopping.
func TestStopIsBounded(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	n, stop := nodetest.Run(t, node.Config{Name: "dot"})
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", strings.TrimPrefix(n.URL(), "http://"))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, "PUT /v2/keys/a HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n"+
		"Expect: 100-continue\r\nContent-Type: application/x-www-form-urlencoded\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	// The node asks for the body, so the request is being served; the body never comes.
	if line, err := bufio.NewReader(conn).ReadString('\n'); err != nil || !strings.Contains(line, "100 Continue") {
		t.Fatalf("%q, %v", line, err)
	}
	if err := stop(); err != nil {
		t.Error(err)
	}
}

// Indexes grow across restarts, stopped or killed, also when the clock was set back.
func TestIndexesGrowAcrossRestarts(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "dot")
	n, stop := nodetest.Run(t, node.Config{Name: "dot", DataDir: dir})
	last := nodetest.SetIndex(t, n.URL())
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	// As if the clock had been an hour ahead until now.
	bound := last + uint64(time.Hour/(16*time.Microsecond))
	if err := os.WriteFile(nodetest.IndexFile(dir), fmt.Append(nil, bound), 0o600); err != nil {
		t.Fatal(err)
	}
	n, _ = nodetest.Run(t, node.Config{Name: "dot", DataDir: dir})
	if got := nodetest.SetIndex(t, n.URL()); got <= bound {
		t.Errorf("index %d after a restart, %d may have been given out before", got, bound)
	}
}
