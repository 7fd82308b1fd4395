//go:build linux

package e2e

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"rollcall/internal/security/enroll"
	"rollcall/internal/test/testsite"
)

func TestJoinedHeartbeats(t *testing.T) {
	runsIdle(t)
	current, err := exec.LookPath("registry")
	must(t, err)
	sendJoinedHeartbeats(t, current, current)
}

// An agent's heartbeats outlast its first certificate, and end with its revocation. They count in the series that the alerts and the
// dashboards read, and are not audited.
func sendJoinedHeartbeats(t *testing.T, nodeProgram, agentProgram string) {
	t.Helper()
	installed := filepath.Join(t.TempDir(), "registry")
	audit := filepath.Join(t.TempDir(), "audit.log")
	installProgram(t, nodeProgram, installed)
	s := startSite(t, testsite.Options{Program: installed, Env: []string{"ROLLCALL_CERT_LIFETIME=20s", "ROLLCALL_AUDIT_LOG=" + audit}})
	installProgram(t, agentProgram, installed)
	h := joinWebHost(t, s, "fe1")
	first, err := enroll.ReadCert(holderOf(t, h.Machine, "host").files.Cert)
	must(t, err, h.Agent.Start())
	count := func(series string) float64 {
		_, body := holderOf(t, s.Nodes[0].Machine, "node").get(s.Nodes[0].URL + "/metrics")
		text, err := io.ReadAll(body)
		must(t, err)
		sum := 0.0
		for _, sample := range regexp.MustCompile(regexp.QuoteMeta(series)+`.* (\S+)`).FindAllStringSubmatch(string(text), -1) {
			value, err := strconv.ParseFloat(sample[1], 64)
			must(t, err)
			sum += value
		}
		return sum
	}
	const (
		accepted = `rollcall_http_requests_total{code="200",method="PUT",route="/v2/keys/*"`
		refused  = `rollcall_http_requests_total{code="401",method="PUT",route="/v2/keys/*"`
		revoked  = `rollcall_http_requests_total{code="403",method="POST",route="/v1/check-in"`
	)

	pollSlowly(t, time.Minute, "the first certificate expires", func() bool { return time.Now().After(first.NotAfter) })
	before := count(accepted)
	pollSlowly(t, time.Minute, "two more heartbeats", func() bool { return count(accepted) >= before+2 })
	if n := count(refused) + count(revoked); n > 0 {
		t.Errorf("%v requests were refused", n)
	}
	log, err := os.ReadFile(audit)
	must(t, err)
	if strings.Count(string(log), h.Key) != 1 {
		t.Errorf("the audit log should have the registration once:\n%s", log)
	}

	s.run(t, "machines revoke fe1")
	pollSlowly(t, time.Minute, "heartbeats and check-ins are refused", func() bool { return count(refused) > 0 && count(revoked) > 0 })
}
