package lbsync_test

import (
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"rollcall/internal/model/setting"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/routetest"
	"rollcall/lbsync/internal/procs"
	"rollcall/lbsync/lbtest"
)

var nginxAdvice = regexp.MustCompile(`^add [^"]*"([^"]+)"(?: to the location in \S+:(\d+))?`)

// followAdvice sets a setting, and adds the line that lbsync names to the place that it names.
func (s routedSite) followAdvice(t *testing.T, service string, name setting.Name, value string) {
	t.Helper()
	nodetest.Set(t, s.client, setting.Key(service, name), value)
	state := s.askAbout(t, "nginx", service)[name]
	advice := nginxAdvice.FindStringSubmatch(state.Help)
	if state.Ignored != value || advice == nil {
		t.Fatalf("%s: %+v", name, state)
	}
	if number, err := strconv.Atoi(advice[2]); err == nil {
		text, err := os.ReadFile(s.File("nginx.conf"))
		if err != nil {
			t.Fatal(err)
		}
		lines := strings.Split(string(text), "\n")
		lines[number-1] += advice[1]
		s.Write(t, "nginx.conf", strings.Join(lines, "\n"))
	} else {
		s.Write(t, "conf.d/"+service+".conf", "server { listen 127.0.0.1:"+s.Port+"; server_name "+service+".test; "+advice[1]+" }")
	}
	if s.askAbout(t, "nginx", service)[name].Ignored == "" {
		t.Errorf("%s is confirmed before nginx has loaded it", name)
	}
	s.replaceWorkers(t)
	if got := s.askAbout(t, "nginx", service)[name]; got.Ignored != "" {
		t.Fatalf("the first answer after the reload is %+v", got)
	}
}

// replaceWorkers reloads nginx as its operator does.
func (s routedSite) replaceWorkers(t *testing.T) {
	t.Helper()
	before := procs.Titled("nginx:")
	isOld := func(p procs.Process) bool {
		return p.Parent == s.Daemon.PID && slices.ContainsFunc(before, func(b procs.Process) bool { return b.PID == p.PID })
	}
	s.Daemon.Signal(t, syscall.SIGHUP)
	lbtest.Eventually(t, waitLimit, "nginx has reloaded", func() bool { return !slices.ContainsFunc(procs.Titled("nginx:"), isOld) })
}

// answersTo counts who answers 20 requests.
func (s routedSite) answersTo(t *testing.T, hostAndPath string) map[string]int {
	t.Helper()
	counts := map[string]int{}
	for range 20 {
		counts[s.Get(t.Context(), hostAndPath)]++
	}
	return counts
}

func TestAdviceForNginxWorks(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{})
	s := routedSite{routetest.Nginx(t, "lb1", n.URL(), routetest.AllowAll), nodetest.NewClient(t, n.URL())}
	s.Write(t, "conf.d/timeout.conf", "proxy_read_timeout 1s;")
	s.addAppHost(t, "api", "api")
	s.addAppHost(t, "web", "one")
	two := s.addAppHost(t, "web", "two")
	routetest.Set(t, s.client, "web.test", "web")
	routetest.Set(t, s.client, "api.test", "api")
	s.run(t)
	s.awaitAnswer(t, "api.test", "api", "")

	nodetest.Set(t, s.client, setting.Key("web", setting.Sticky), setting.Cookie)
	nodetest.Set(t, s.client, setting.Key("web", setting.Balance), setting.SourceIP)
	sticky := s.askAbout(t, "nginx", "web")[setting.Sticky]
	if got := s.answersTo(t, "web.test/"); sticky.Ignored != "" || got["one"] != 20 && got["two"] != 20 {
		t.Errorf("one client got %v with %+v", got, sticky)
	}
	nodetest.Set(t, s.client, setting.Key("web", setting.Balance), setting.Unset)

	s.Await(t, "api.test/slow", "504")
	s.followAdvice(t, "api", setting.ResponseTimeout, "10s")
	if got := s.Get(t.Context(), "api.test/slow"); got != "api" {
		t.Errorf("a slow request got %s", got)
	}
	s.followAdvice(t, "web", setting.RetryOn, setting.Unavailable)
	two.isRefusing.Store(true)
	if got := s.answersTo(t, "web.test/"); got["one"] != 20 {
		t.Errorf("beside a host that answers 503: %v", got)
	}
	s.followAdvice(t, "api", setting.Protocol, setting.H2C)
	if got := s.answersTo(t, "api.test/protocol"); got["HTTP/2.0"] != 20 {
		t.Errorf("the host got %v", got)
	}
}
