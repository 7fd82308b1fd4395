package nodetest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/process"
	"rollcall/lbsync/lbtest"
)

// AnyPort has a node take a free port.
const AnyPort = "--listen=127.0.0.1:0"

// Process is the command in a process of its own: what main does with signals and the environment shows only there. It ends with the test.
type Process struct {
	process.Process
	Log   *lbtest.Log
	Base  string // URL of a node
	Fails bool   // it is to end with an error
}

// quickEnd keeps a program with the race detector from waiting at its end.
const quickEnd = "GORACE=atexit_sleep_ms=0"

// NewProcess prepares a program, whose environment is the given one or, without any, that of the test. The TestMain of the caller's package
// has to put "registry" in the path.
func NewProcess(t *testing.T, log *lbtest.Log, vars []string, args ...string) *Process {
	t.Helper()
	if vars == nil {
		vars = os.Environ()
	}
	p := &Process{Args: args, Env: append([]string{quickEnd, "ROLLCALL_CLIENT_CONFIG="}, vars...), Output: log, Log: log}
	t.Cleanup(func() { _, _ = p.End(syscall.SIGKILL) })
	return p
}

// Run starts it, and may do so again when it has ended.
func (p *Process) Run(t *testing.T) {
	t.Helper()
	if err := p.Start(); err != nil {
		t.Error(err)
	}
}

// nodeIsUp matches what a node logs when it listens.
var nodeIsUp = regexp.MustCompile(`"msg":"node is up".*"listen":"([^"]+)"`)

// StartProcess runs serve until the test ends or Stop is called. Its environment holds the given variables, each NAME=VALUE.
// It returns when the node answers.
func StartProcess(t *testing.T, vars []string, args ...string) *Process {
	t.Helper()
	return StartProgram(t, "registry", vars, args...)
}

// StartProgram is [StartProcess] for another build of the command.
func StartProgram(t *testing.T, program string, vars []string, args ...string) *Process {
	t.Helper()
	p := NewProcess(t, &lbtest.Log{}, append([]string{}, vars...), append([]string{program, "serve"}, args...)...)
	t.Cleanup(func() { p.Stop(t, syscall.SIGTERM) })
	p.Run(t)
	lbtest.Eventually(t, 30*time.Second, "the node is up", func() bool {
		found := nodeIsUp.FindStringSubmatch(p.Log.String())
		if found != nil {
			p.Base = "http://" + found[1]
		} else if p.HasEnded() {
			t.Fatalf("%v ended with code %d:\n%s", p.Args, p.Wait(), p.Log)
		}
		return found != nil
	})
	return p
}

// Stop sends a signal, unless the process has ended before, and returns its exit code, -1 if it died of the signal. Any other code than 0 is
// an error, also after a data race, if it is not to fail.
func (p *Process) Stop(t *testing.T, signal syscall.Signal) (code int) {
	t.Helper()
	code, err := p.End(signal)
	if err != nil {
		t.Error(err)
	}
	if code > 0 && !p.Fails {
		t.Errorf("%v ended with code %d:\n%s", p.Args, code, p.Log)
	}
	return code
}

// Hangup sends SIGHUP.
func (p *Process) Hangup(t *testing.T) {
	t.Helper()
	if err := p.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
}

// StartLbsync runs lbsync as a process of its own until the test ends.
func StartLbsync(t *testing.T, config string, vars ...string) *Process {
	t.Helper()
	p := NewProcess(t, &lbtest.Log{}, append([]string{"PATH=" + os.Getenv("PATH")}, vars...), "registry", "lbsync", "--config", config)
	p.Run(t)
	return p
}

// Command runs the command to its end.
func Command(t *testing.T, args ...string) error {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "registry", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%v: %w\n%s", args, err, out)
	}
	return nil
}

// IndexFile is where a node keeps the bound of its indexes.
func IndexFile(dataDir string) string { return filepath.Join(dataDir, "index") }

// Bound reads that file.
func Bound(t *testing.T, dataDir string) uint64 {
	t.Helper()
	text, err := os.ReadFile(IndexFile(dataDir))
	if err != nil {
		t.Fatal(err)
	}
	index, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return index
}
