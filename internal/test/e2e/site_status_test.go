package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// statusPatience only ends a step that never comes true.
const statusPatience = 30 * time.Second

// page returns a page of the first node, as an administrator sees it.
func (s *site) page(t *testing.T, path string) string {
	t.Helper()
	status, body := askPort(t.Context(), s.TLS.Clone(), http.MethodGet, s.Nodes[0].URL+path)
	if status == 0 {
		t.Fatal(body)
	}
	return body
}

// A siteStatus is the result of "registry status --json".
type siteStatus struct {
	code     int
	Routes   []struct{ Name, Health string }
	Problems []siteProblem
}

type siteProblem struct{ Severity, Service, Text, Action string }

func (s *site) status(t *testing.T) (status siteStatus) {
	t.Helper()
	code, out := s.ask(t.Context(), "status", "--json")
	if err := json.Unmarshal([]byte(out), &status); err != nil {
		t.Fatalf("%v in %s", err, out)
	}
	status.code = code
	return status
}

func (s siteStatus) isWell() bool { return s.code == 0 }

func (s siteStatus) isRouteOutage() bool {
	return s.code == 8 && len(s.Routes) == 1 && s.Routes[0].Health == "outage"
}

func (s siteStatus) hasOutageOf(prefix string) bool {
	return s.code == 8 && slices.ContainsFunc(s.Problems, func(p siteProblem) bool { return p.Severity == "outage" && p.Service == prefix })
}

// eventually polls until wrong returns nothing. After the limit it fails the test with the latest result, and the test continues.
func eventually(t *testing.T, limit time.Duration, wrong func() string) {
	t.Helper()
	for end := time.Now().Add(limit); ; time.Sleep(500 * time.Millisecond) {
		text := wrong()
		if text == "" {
			return
		}
		if time.Now().After(end) {
			t.Errorf("after %v: %s", limit, text)
			return
		}
	}
}

// awaitStatus returns the first status that meets a condition, or else the last.
func (s *site) awaitStatus(t *testing.T, limit time.Duration, what string, ok func(siteStatus) bool) (status siteStatus) {
	t.Helper()
	eventually(t, limit, func() string {
		if status = s.status(t); ok(status) {
			return ""
		}
		return fmt.Sprintf("want %s, but status is %+v", what, status)
	})
	return status
}

var pageSummary = regexp.MustCompile(`(?s)<div[^>]* role="status".*?</div>`)

// awaitPage waits until the page's verdict has a class, such as "warn" or "outage", or until it has another.
func (s *site) awaitPage(t *testing.T, class string, has bool) {
	t.Helper()
	marked := regexp.MustCompile(`class="[^"]*\b(` + class + `)\b`)
	eventually(t, statusPatience, func() string {
		if top := pageSummary.FindString(s.page(t, "/ui")); top == "" || marked.MatchString(top) != has {
			return fmt.Sprintf("want %s on the page: %v, but it has %q", class, has, top)
		}
		return ""
	})
}

// wantNoProblem waits until status and the page have no problem. That has to outlast the time that load balancers get to follow a change.
func (s *site) wantNoProblem(t *testing.T) {
	t.Helper()
	if !s.awaitStatus(t, statusPatience, "no problem", siteStatus.isWell).isWell() {
		return
	}
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); {
		time.Sleep(time.Second)
		if status := s.status(t); !status.isWell() {
			t.Errorf("a problem is back: %+v", status)
			return
		}
	}
	s.awaitPage(t, "warn|unknown|outage", false)
}

// awaitLine waits until each of some commands, or each page if it begins with a slash, has a line that matches a pattern.
func (s *site) awaitLine(t *testing.T, pattern string, sources ...string) {
	t.Helper()
	line := regexp.MustCompile(pattern)
	eventually(t, statusPatience, func() string {
		var wrong strings.Builder
		for _, source := range sources {
			var text string
			if source[0] == '/' {
				text = s.page(t, source)
			} else {
				_, text = s.ask(t.Context(), strings.Fields(source)...)
			}
			if !line.MatchString(text) {
				fmt.Fprintf(&wrong, "%q has no match for %s:\n%s\n", source, pattern, text)
			}
		}
		return wrong.String()
	})
}
