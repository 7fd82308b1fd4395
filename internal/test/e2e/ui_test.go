//go:build linux

package e2e

import (
	"bufio"
	"net/http"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

var balancerFile = regexp.MustCompile(`\b((?:lb|haproxy|nginx)\d*) [\w-]+\.(cfg|conf)\b`)

// withoutFiles returns a text of the status as the page has it, if each load balancer has one file.
func withoutFiles(text string) string { return balancerFile.ReplaceAllString(text, "$1") }

// startUI starts "registry ui" with the test's context, and returns its URL.
func startUI(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.StdoutPipe()
	must(t, err, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	url, err := bufio.NewReader(out).ReadString('\n')
	must(t, err)
	return strings.TrimSpace(url)
}

func TestUI(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{Nodes: 2})
	s.run(t, "set /creds/db hunter2")
	ofAdmin := startUI(t, s.Nodes[0].Command(t.Context(), "ui"))
	if got := nodetest.Answer(t, http.MethodGet, ofAdmin+"/host?key=/creds/db", ""); !strings.Contains(got, "Host not found") {
		t.Errorf("a secret has a page:\n%s", got)
	}

	reader := newReaderToken(t, s)
	token := reader.token
	onLaptop := func() *exec.Cmd {
		cmd := s.Command(t.Context(), "ui")
		cmd.Env = []string{"ROLLCALL_CLIENT_CONFIG=", "ROLLCALL_TOKEN=" + token.Token, "ROLLCALL_PORT=no number"}
		return cmd
	}
	resp, err := (&http.Client{Timeout: time.Minute}).Get(startUI(t, onLaptop()) + "/events")
	must(t, err)
	defer resp.Body.Close()
	events := bufio.NewScanner(resp.Body)
	await := func(text string) {
		t.Helper()
		for !strings.Contains(events.Text(), text) {
			if !events.Scan() {
				t.Fatalf("the stream has ended without %q: %v", text, events.Err())
			}
		}
	}
	await("serves this page")
	serving := s.Nodes[0]
	if !strings.Contains(events.Text(), serving.URL) {
		serving = s.Nodes[1]
	}
	for _, n := range s.Nodes {
		lbtest.Eventually(t, time.Minute, "the node knows the token", func() bool {
			code, _ := reader.get(n.URL + "/ui")
			return code == http.StatusOK
		})
	}
	serving.Kill()
	s.run(t, "set /services/web/later 127.0.0.1:1")
	await(">later<")
	s.run(t, "token revoke "+token.ID)
	await("was revoked")
	if code, out := outcome(onLaptop()); code != 4 || !strings.Contains(out, "registry token create") {
		t.Errorf("with a revoked token, it exits with %d:\n%s", code, out)
	}
}
