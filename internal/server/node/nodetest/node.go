// Package nodetest is for tests that need a node, an lbsync or a process of the command, and ask it.
package nodetest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"rollcall/internal/security/tlsfiles"
	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/internal/server/node"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// Run runs a node on a free port until the test ends or stop is called, which
// returns what Run returned.
func Run(t *testing.T, cfg node.Config) (n *node.Node, stop func() error) {
	t.Helper()
	cfg.Listen = FreeAddress(t) // Clients may outlive the node, and must not reach another test.
	n, err := node.New(t.Context(), cfg, "test", slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	stopped := false
	stop = func() error {
		if stopped {
			return nil
		}
		stopped = true
		cancel()
		select {
		case err := <-done:
			return err
		case <-time.After(time.Minute):
			return context.DeadlineExceeded
		}
	}
	t.Cleanup(func() {
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
	return n, stop
}

// requestTimeout is more than any request of a test needs, watches included.
const requestTimeout = 30 * time.Second

// Request sends a request and returns its answer with the body unread.
func Request(t *testing.T, method, url, form string) *http.Response {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), requestTimeout)
	t.Cleanup(cancel)
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(form))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { resp.Body.Close() })
	return resp
}

// Answer returns the whole answer to a request as text.
func Answer(t *testing.T, method, url, form string) string {
	t.Helper()
	text, err := io.ReadAll(Request(t, method, url, form).Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// SetOK writes a key, which must go well.
func SetOK(t *testing.T, url, form string) {
	t.Helper()
	if got := Answer(t, http.MethodPut, url, form); !strings.Contains(got, `"action":"set"`) {
		t.Errorf("%s: %s", url, got)
	}
}

// SetIndex writes a key and returns its index.
func SetIndex(t *testing.T, base string) uint64 {
	t.Helper()
	var put struct {
		Node struct {
			ModifiedIndex uint64 `json:"modifiedIndex"`
		} `json:"node"`
	}
	if err := json.Unmarshal([]byte(Answer(t, "PUT", base+"/v2/keys/a", "value=1")), &put); err != nil {
		t.Fatal(err)
	}
	return put.Node.ModifiedIndex
}

// What differs from run to run in an answer.
var (
	someIndex      = regexp.MustCompile(`Index":[1-9][0-9]+`)
	someExpiration = regexp.MustCompile(`"expiration":"20[0-9-]+T[0-9:.]+Z"`)
)

// Show makes an answer readable: its status and its body, with N for an index and T for
// an expiration.
func Show(t *testing.T, resp *http.Response) string {
	t.Helper()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	body := someIndex.ReplaceAllString(strings.TrimSpace(string(text)), `Index":N`)
	return fmt.Sprintf("%d %s", resp.StatusCode, someExpiration.ReplaceAllString(body, `"expiration":"T"`))
}

// TLS writes a certificate and returns the configuration of a node that has it.
func TLS(t *testing.T, d tlstest.Dir, pair tlstest.Pair) tlsfiles.Config {
	t.Helper()
	cert, key := d.WritePair(t, "node", pair)
	return tlsfiles.Config{Cert: cert, Key: key}
}

// NewClient returns a client of one server.
func NewClient(t *testing.T, url string) *client.Client {
	t.Helper()
	c, err := client.New([]string{url}, client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// Get returns the value of a key, and "404" for none.
func Get(t *testing.T, c *client.Client, key string) string {
	t.Helper()
	resp, err := c.Get(t.Context(), key, client.GetOptions{})
	if client.IsNotFound(err) {
		return "404"
	}
	if err != nil {
		t.Fatal(err)
	}
	return resp.Node.Value
}

// Set writes a key.
func Set(t *testing.T, c *client.Client, key, value string) *client.Response {
	t.Helper()
	resp, err := c.Set(t.Context(), key, value, client.SetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// Remove removes a key and all below it.
func Remove(t *testing.T, c *client.Client, key string) {
	t.Helper()
	if _, err := c.Delete(t.Context(), key, client.DeleteOptions{Recursive: true}); err != nil {
		t.Fatal(err)
	}
}

// FreeAddress is a loopback address where nobody listens.
func FreeAddress(t *testing.T) string {
	t.Helper()
	return "127.0.0.1:" + lbtest.FreePort(t)
}

// Eventually asks again until the answer is right, for as long as a lease of five seconds and a busy machine may take.
func Eventually(t *testing.T, want string, ask func() string) {
	t.Helper()
	var got string
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		if got = ask(); got == want {
			return
		}
		time.Sleep(50 * time.Millisecond) // Between two looks at real processes.
	}
	t.Fatalf("got %q, want %q", got, want)
}
