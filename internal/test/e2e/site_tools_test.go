package e2e

import (
	"cmp"
	"errors"
	"io"
	"net"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// noError is [must] for any goroutine: the test continues.
func noError(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Error(err)
	}
}

// endService sends a signal and waits for the end. An exit code other than 0 fails the test.
func endService(t *testing.T, s *testsite.Service, signal syscall.Signal) (wasHandled bool) {
	t.Helper()
	code, err := s.End(signal)
	if code > 0 || err != nil {
		t.Errorf("%v ended with code %d, %v", s.Args, code, err)
	} else if code < 0 && signal == syscall.SIGTERM {
		t.Logf("%s %v died without handling SIGTERM", time.Now().Format(time.StampMilli), s.Args)
	}
	return code >= 0
}

// outcome runs a command, and returns its exit code and what it has printed.
func outcome(cmd *exec.Cmd) (code int, output string) {
	out, err := cmd.CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode(), string(out)
	}
	if err != nil {
		return -1, cmp.Or(string(out), err.Error())
	}
	return 0, string(out)
}

// askSocket sends a command to one of HAProxy's sockets.
func askSocket(path, command string) string {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	_, _ = io.WriteString(conn, command+"\n") // Without a command there is no answer.
	_ = conn.CloseWrite()
	answer, _ := io.ReadAll(conn)
	return string(answer)
}

var workerProcess = regexp.MustCompile(`(?m)^Pid: (\d+)`)

// workerOf returns the process id of HAProxy's worker; empty if none answers.
func workerOf(b *testsite.Balancer) string {
	if found := workerProcess.FindStringSubmatch(askSocket(b.RuntimeSocket, "show info")); found != nil {
		return found[1]
	}
	return ""
}

// reloadBehindLbsync reloads HAProxy as its service does, and returns when the master has another worker.
func reloadBehindLbsync(t *testing.T, b *testsite.Balancer) {
	t.Helper()
	// The master takes no signal and cannot be asked from the start of a worker until it has started itself again.
	await := func(other string) (worker string) {
		lbtest.Eventually(t, 30*time.Second, "HAProxy's master has a worker other than "+other, func() bool {
			worker = workerOf(b)
			return worker != "" && worker != other && strings.Contains(askSocket(b.MasterSocket, "show proc"), "\n"+worker+" ")
		})
		return worker
	}
	before := await("none")
	noError(t, b.Proxy.Signal(syscall.SIGUSR2))
	await(before)
}
