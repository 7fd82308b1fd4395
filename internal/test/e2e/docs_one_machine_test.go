//go:build linux

package e2e

import (
	"context"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// oneMachineSystemctl reloads the agent, and asks the test to restart an instance.
const oneMachineSystemctl = `export no_proxy='*'
systemctl() {
    case "$*" in
    "reload rollcall-host") kill -HUP "$(cat "$ROOT/run/rollcall-host.pid")" ;;
    "restart my-service@"*) curl -fsS "http://127.0.0.1:9000/${2#*@}" ;;
    *) return 1 ;;
    esac
}
`

// A oneMachine has all roles, and two instances of an application on its loopback.
type oneMachine struct {
	*rootDir
	instances map[string]*host // by port
	isBroken  atomic.Bool      // the installed version
	restarts  atomic.Int64
}

// The deploy of tasks.md fails no request, with a broken version and with a good one.
func TestDeployOnOneMachine(t *testing.T) {
	t.Parallel()
	for name, install := range map[string]func(*rootDir){"haproxy": (*rootDir).installHAProxy, "nginx": (*rootDir).installNginx} {
		t.Run(name, func(t *testing.T) {
			runsLight(t)
			m := &oneMachine{rootDir: newClosedLab(t).newRented(4), instances: map[string]*host{}}
			install(m.rootDir)
			m.startInstances()
			m.run("init")
			m.run(m.invite("--role balancer").Command)
			join := "join 10.0.0.4 --service web --port 8080 --check " + testsite.CheckPath
			join += " --token " + m.invite("--role host --service web").Token
			m.run(join)
			tasks := openEverydayTasks(t, false)
			m.addSecondFile(tasks.take("yaml", "key:").text)
			m.shell(tasks.sh("systemctl reload rollcall-host").text, 0)
			m.run(join)
			m.deploysWithoutFailure(tasks.sh("#!/bin/sh").text)

			m.says("why vm4", "vm4:8081:\n")
			m.says("why 127.0.0.1:8081", "10.0.0.4:8081")
			m.run("drain vm4 --wait 30s")
			if got := m.visit(); strings.Contains(got, "instance") {
				t.Errorf("after a drain of the machine, visitors get %q", got)
			}
		})
	}
}

func (m *oneMachine) startInstances() {
	for _, port := range []string{"8080", "8081"} {
		h := newHost(m.t, testsite.AppOptions{Name: "instance", Port: port})
		m.place.inside(func() { h.set(m.t, testsite.Healthy) })
		m.instances[port] = h
	}
	m.place.inside(func() {
		lbtest.Serve(m.t, "127.0.0.1:9000", func(_ http.ResponseWriter, r *http.Request) {
			m.restart(r.Context(), m.instances[r.URL.Path[1:]])
		})
	})
}

// restart gives an instance the installed version. A retry would hide a request that finds its port closed, so it first counts for a while.
func (m *oneMachine) restart(ctx context.Context, h *host) {
	h.ExpectsNoVisits.Store(true)
	sleep.For(ctx, 500*time.Millisecond)
	h.ExpectsNoVisits.Store(false)
	if h.Unexpected.Load() > 0 || h.Open.Load() > 0 {
		m.t.Errorf("%s has requests during its restart", h.Addr())
	}
	noError(m.t, h.Set(ctx, testsite.Dead))
	sleep.For(ctx, time.Second)
	version := testsite.Healthy
	if m.isBroken.Load() {
		version = testsite.FailsPages
	}
	m.place.inside(func() { noError(m.t, h.Set(ctx, version)) })
	m.restarts.Add(1)
}

// addSecondFile copies the file of the join, and replaces some of its lines.
func (m *oneMachine) addSecondFile(lines string) {
	text := m.read("etc/rollcall/register.d/web.yaml")
	for line := range strings.Lines(strings.Replace(lines, "/health", testsite.CheckPath, 1)) {
		key, _, _ := strings.Cut(line, ":")
		text = regexp.MustCompile("(?m)^"+key+":.*\n").ReplaceAllLiteralString(text, line)
	}
	m.write("etc/rollcall/register.d/web-8081.yaml", text)
}

func (m *oneMachine) shell(commands string, want int) {
	m.t.Helper()
	m.write("bin/check-page", checkPageScript(m.t, 1))
	must(m.t, os.Chmod(m.path("bin/check-page"), 0o700))
	cmd := exec.CommandContext(m.t.Context(), "ip", "netns", "exec", m.place.ns, "sh", "-c", oneMachineSystemctl+commands)
	cmd.Env = append(os.Environ(),
		"ROOT="+m.root, "PATH="+m.path("bin")+":"+os.Getenv("PATH"), "ROLLCALL_CLIENT_CONFIG="+m.path("etc/rollcall/client.yaml"))
	if code, out := outcome(cmd); code != want {
		m.t.Fatalf("%s\nexits with %d, want %d:\n%s", commands, code, want, out)
	}
}

func (m *oneMachine) deploysWithoutFailure(script string) {
	m.t.Helper()
	ctx, cancel := context.WithCancel(m.t.Context())
	var visitors sync.WaitGroup
	defer visitors.Wait()
	defer cancel()
	visitors.Go(func() {
		for sleep.For(ctx, 50*time.Millisecond) {
			const url = "http://127.0.0.1/?for=50ms"
			visit := exec.Command("ip", "netns", "exec", m.place.ns, "curl", "-fsSm10", "--noproxy", "*", "-d", "a=b", url)
			if code, out := outcome(visit); code != 0 {
				m.t.Errorf("a visitor gets %s", out)
			}
		}
	})
	const curlFailed = 22
	m.isBroken.Store(true)
	m.shell(script, curlFailed)
	m.run("drain web/vm4 --reason deploy") // This ends the turn of the failed deploy, for which the script would wait.
	m.isBroken.Store(false)
	m.shell(script, 0)
	if got := m.restarts.Load(); got != 3 {
		m.t.Errorf("%d restarts, want one with the broken version and two with the good one", got)
	}
	for port, h := range m.instances {
		before := h.Posts.Load()
		lbtest.Eventually(m.t, time.Minute, port+" has visitors again", func() bool { return h.Posts.Load() > before })
	}
	m.eventually("status", "Status:          ok")
}
