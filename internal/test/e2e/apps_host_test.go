//go:build linux

package e2e

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/process"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// The releases of an application.
const (
	firstAppRelease  = "v1"
	nextAppRelease   = "v2"
	brokenAppRelease = "broken"
)

// An appHost runs one of the applications in testdata/apps, whose README describes them.
type appHost struct {
	name, port, dir string
	server          *process.Process
}

// buildApp returns a directory with a framework's application.
func buildApp(t *testing.T, f framework) string {
	t.Helper()
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(f.source())))
	if _, err := os.Stat(filepath.Join(dir, "build")); err == nil {
		runAppScript(t, dir, "build")
	}
	return dir
}

func runAppScript(t *testing.T, dir string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-e"}, args...)...)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", args, err, out)
	}
}

// startAppHost runs a copy of a built application, and returns when it serves.
func startAppHost(t *testing.T, name, build string, workers int) *appHost {
	t.Helper()
	h := &appHost{name: name, port: lbtest.FreePort(t), dir: lbtest.ShortDir(t)}
	must(t, os.CopyFS(h.dir, os.DirFS(build)), os.Mkdir(h.file("sessions"), 0o700))
	log, err := os.Create(h.file("log"))
	must(t, err)
	h.server = &process.Process{
		Args:   []string{"env", "--chdir", h.dir, "PORT=" + h.port, "WORKERS=" + strconv.Itoa(workers), "sh", "-e", "start"},
		Output: log,
	}
	h.install(t, firstAppRelease)
	must(t, h.server.Start())
	t.Cleanup(func() {
		h.signal(syscall.SIGKILL)
		h.server.Wait()
		log.Close()
		if t.Failed() {
			t.Logf("application of %s:\n%s", name, h.read(t, "log"))
		}
	})
	h.awaitStatus(t, http.StatusOK)
	return h
}

func (h *appHost) file(name string) string { return filepath.Join(h.dir, name) }

func (h *appHost) read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(h.file(name))
	must(t, err)
	return string(text)
}

func (h *appHost) install(t *testing.T, release string) {
	t.Helper()
	must(t, os.WriteFile(h.file("release"), []byte(release), 0o600))
}

// signal reaches all processes of the application.
func (h *appHost) signal(signal syscall.Signal) {
	_ = syscall.Kill(-h.server.PID(), signal) // They may have ended.
}

// restart does not wait for the port, like systemd.
func (h *appHost) restart(t *testing.T) {
	t.Helper()
	h.stop(t)
	h.start(t)
}

// stop gives open requests no time, so a drain that returns too early loses them.
func (h *appHost) stop(t *testing.T) {
	t.Helper()
	h.signal(syscall.SIGKILL)
	h.server.Wait()
	lbtest.Eventually(t, time.Minute, "the workers of "+h.name+" end", func() bool { return syscall.Kill(-h.server.PID(), 0) != nil })
}

func (h *appHost) start(t *testing.T) {
	t.Helper()
	must(t, h.server.Start())
}

func (h *appHost) reload(t *testing.T) {
	t.Helper()
	runAppScript(t, h.dir, "reload", strconv.Itoa(h.server.PID()))
}

// awaitStatus waits until a page has a status, without a load balancer.
func (h *appHost) awaitStatus(t *testing.T, status int) {
	t.Helper()
	pollSlowly(t, 2*time.Minute, h.name+" answers "+strconv.Itoa(status), func() bool {
		return visitApp(t.Context(), h.port, appPage(0)).Status == status
	})
}

// count returns how many requests for a path have reached the application's code.
func (h *appHost) count(t *testing.T, path string) (n int) {
	t.Helper()
	for line := range strings.Lines(h.read(t, "visits")) {
		if line == path+"\n" {
			n++
		}
	}
	return n
}

// got returns those of some visits that have reached the application's code.
func (h *appHost) got(t *testing.T, all testsite.Visits) testsite.Visits {
	t.Helper()
	recorded := h.read(t, "visits")
	return all.Where(func(v testsite.Visit) bool { return strings.Contains(recorded, v.Path+"\n") })
}

func (h *appHost) sessions(t *testing.T) int {
	t.Helper()
	files, err := os.ReadDir(h.file("sessions"))
	must(t, err)
	return len(files)
}
