//go:build linux

package e2e

import (
	"bufio"
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

const (
	// debianPython has the libraries of Debian's packages.
	debianPython = "/usr/bin/python3"
	// streamVisits is the number of visits of each kind at each load balancer.
	streamVisits = 10
	grpcService  = "api"
)

// streamServices each have a recipe, and visitors in testdata/streams.
var streamServices = []string{grpcService, "chat", "reports", "events"}

// Real gRPC, Socket.IO, a long report and a quiet event stream each work after the command of their recipe: on two load balancers, on one
// that joins later, and after a blue-green switch. It takes four minutes, so it needs -apps.all.
func TestAppSettings(t *testing.T) {
	if !*allApps {
		return
	}
	runsIdle(t)
	s := startSite(t, twoServices)
	first := s.joinStreamBalancer(t, "lb1")
	second := s.joinStreamBalancer(t, "lb2")
	must(t, first.Start(t.Context()), second.Start(t.Context()))
	s.addStreamHosts(t, "blue", "")
	for _, service := range streamServices {
		s.mustRun(t, "route", "set", service+".test", service, "--wait=1m")
	}
	for kind, results := range startStreamVisitors(t, first, second).await(t, "without settings") {
		if results["blue"] > streamVisits {
			t.Errorf("%s mostly works without a setting", kind)
		}
	}

	if isOldNginx(t) {
		s.run(t, "service set chat --balance source --wait 30s")
	}
	for _, service := range streamServices {
		s.mustRun(t, recipeFor(t, service)...)
	}
	afterCommand := startStreamVisitors(t, first, second)
	third := s.joinStreamBalancer(t, "lb3")
	fromStart := startStreamVisitors(t, third)
	must(t, third.Start(t.Context()))
	afterCommand.wantOnly(t, "after one command", "blue")
	fromStart.wantOnly(t, "at a later load balancer", "blue")

	s.addStreamHosts(t, "green", "-green")
	for _, service := range streamServices {
		s.mustRun(t, "service", "set", service+"-green", "--like", service, "--wait=1m")
		s.mustRun(t, "route", "set", service+".test", service+"-green", "--wait=1m")
	}
	startStreamVisitors(t, first, second, third).wantOnly(t, "after the switch", "green")
}

// isOldNginx reports whether the load balancers need the manual's substitutes for cookies and for gRPC on port 80.
func isOldNginx(t *testing.T) bool {
	t.Helper()
	return *appsViaNginx && !nginxSetsCookies(t)
}

// A streamBalancer is a load balancer with its port for gRPC clients.
type streamBalancer struct {
	*testsite.Balancer
	grpcPort string
}

func (s *site) joinStreamBalancer(t *testing.T, name string) streamBalancer {
	t.Helper()
	b := s.joinBalancer(t, appBalancer(name))
	if !isOldNginx(t) {
		return streamBalancer{b, b.Port}
	}
	port := lbtest.FreePort(t)
	must(t, b.AddRule("listen 127.0.0.1:"+port+" http2;"))
	return streamBalancer{b, port}
}

// recipeFor returns the arguments of the first command in services.md for a service. chat gets the sticky sessions that web has there.
func recipeFor(t *testing.T, service string) []string {
	t.Helper()
	page := strings.Replace(readFile(t, "../../../docs/services.md"), "set web --sticky", "set chat --sticky", 1)
	line := regexp.MustCompile(`(?m)^registry service set ` + service + ` .*`).FindString(page)
	if line == "" {
		t.Fatalf("services.md has no command for %s", service)
	}
	return strings.Fields(line)[1:]
}

// addStreamHosts starts two applications, and registers them for each of streamServices with a suffix.
func (s *site) addStreamHosts(t *testing.T, color, suffix string) {
	t.Helper()
	var keys []string
	for i := range 2 {
		httpPort := lbtest.FreePort(t)
		grpcPort := lbtest.FreePort(t)
		lbtest.Start(t, debianPython, "testdata/streams/serve.py", color, httpPort, grpcPort)
		for _, service := range streamServices {
			o := testsite.HostOptions{Name: fmt.Sprint(service, "-", color, i), Service: service + suffix, Address: "127.0.0.1:" + httpPort}
			if service == grpcService {
				o.Address = "127.0.0.1:" + grpcPort
			}
			h, err := s.JoinHost(t.Context(), o)
			must(t, err)
			must(t, h.Agent.Start())
			keys = append(keys, h.Key)
		}
	}
	for _, key := range keys {
		s.mustRun(t, "applied", key, "--healthy", "--min=2", "--timeout=1m")
	}
}

// streamVisitors are the outputs of visit.py, one for each load balancer.
type streamVisitors []*bufio.Reader

// startStreamVisitors returns when the visits begin.
func startStreamVisitors(t *testing.T, balancers ...streamBalancer) (all streamVisitors) {
	t.Helper()
	for _, b := range balancers {
		cmd := exec.CommandContext(t.Context(), debianPython, "testdata/streams/visit.py", b.Port, b.grpcPort, strconv.Itoa(streamVisits))
		log, _ := lbtest.NewLog(t)
		cmd.Stderr = log
		pipe, err := cmd.StdoutPipe()
		must(t, err, cmd.Start())
		t.Cleanup(func() { _ = cmd.Wait() }) // A failure shows in its output.
		output := bufio.NewReader(pipe)
		_, err = output.ReadString('\n')
		must(t, err)
		all = append(all, output)
	}
	return all
}

// await logs and returns how often each kind of visit had each result.
func (all streamVisitors) await(t *testing.T, when string) map[string]map[string]int {
	t.Helper()
	counts := map[string]map[string]int{}
	for _, output := range all {
		var byKind map[string][]string
		must(t, json.NewDecoder(output).Decode(&byKind))
		for kind, results := range byKind {
			if counts[kind] == nil {
				counts[kind] = map[string]int{}
			}
			for _, result := range results {
				counts[kind][result]++
			}
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		t.Logf("%s, %s: %v", when, kind, counts[kind])
	}
	return counts
}

func (all streamVisitors) wantOnly(t *testing.T, when, color string) {
	t.Helper()
	want := streamVisits * len(all)
	for kind, results := range all.await(t, when) {
		if results[color] != want {
			t.Errorf("%s, %s works %d times of %d", when, kind, results[color], want)
		}
	}
}
