package e2e

import (
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/traffic"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// A host passes its check and answers 503. Visitors lose one request, and yet status, page and metric show it until it is drained.
// The host keeps its weight, as in a set-up without outlier detection.
func TestRetriesHideNoHost(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	s.mustRun(t, "service", "set", "web", "--outlier-detection=false")
	b := s.addBalancer(t, withHAProxy)
	s.list(t, startHost(t, testsite.AppOptions{Name: "good"}))
	bad := startHost(t, testsite.AppOptions{Name: "bad"})
	bad.Handle(answersWith(http.StatusServiceUnavailable), nil)
	s.list(t, bad)
	metricIs := func(name, value string) bool {
		line := regexp.MustCompile(`(?m)^rollcall_lbsync_target_` + name + `\{.*\} ` + value + `$`)
		return line.MatchString(nodetest.Answer(t, http.MethodGet, "http://"+b.Status+"/metrics", ""))
	}
	must(t, b.Lbsync.AwaitListening(t.Context(), b.Status))
	lbtest.Eventually(t, time.Minute, "both hosts are in service", func() bool { return metricIs("working_servers", "2") })
	lbtest.Eventually(t, time.Minute, "the metric counts the host", func() bool {
		time.Sleep(100 * time.Millisecond)
		nodetest.Answer(t, http.MethodGet, "http://127.0.0.1:"+b.Port, "")
		return metricIs("failing_hosts", "1")
	})
	if !metricIs("failed_requests_total", "[01]") {
		t.Error("visitors have lost more than the request that turns retries on")
	}
	problem := bad.label() + ": " + traffic.HostFault
	lbtest.Eventually(t, time.Minute, "the page names the host", func() bool { return strings.Contains(s.page(t, "/ui"), problem) })
	code, out := s.ask(t.Context(), "status")
	if code != 3 || !strings.Contains(out, problem) || !strings.Contains(out, "registry drain "+bad.label()) {
		t.Errorf("status exits with %d:\n%s", code, out)
	}

	s.mustRun(t, "drain", bad.Key, "--wait", "30s")
	s.mustRun(t, "status")
	lbtest.Eventually(t, 30*time.Second, "the metric omits the drained host", func() bool { return metricIs("failing_hosts", "0") })
}
