package bootstrap

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"rollcall/internal/base/text"
	"rollcall/internal/model/pki"
)

// While the kernel loads a program, /proc does not show its command line. Here it never does, because the shell replaces itself.
func TestStartedServiceRunsUntilItExits(t *testing.T) {
	m, err := open(Options{Root: t.TempDir(), Name: "web1", Out: io.Discard}, pki.Host)
	if err != nil {
		t.Fatal(err)
	}
	pipe := m.path("pipe")
	if err := syscall.Mkfifo(pipe, 0o666); err != nil {
		t.Fatal(err)
	}
	s := service{unit: "cat", command: []string{"sh", "-c", "exec cat " + text.ShellWord(pipe)}, onChange: keep}
	if err := m.start(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	input, err := os.OpenFile(pipe, os.O_WRONLY, 0) // It returns when cat has opened the other end.
	if err != nil {
		t.Fatal(err)
	}
	if err := m.checkRunning(t.Context(), s); err != nil {
		t.Errorf("while the service runs: %v", err)
	}

	_, err = input.WriteString("starting\nthe port is in use\n")
	if err := errors.Join(err, input.Close()); err != nil {
		t.Fatal(err)
	}
	err = await(t.Context(), startTimeout, func() error { return errors.Join(m.checkRunning(t.Context(), s), errors.New("no answer")) })
	if want := "it has exited: the port is in use"; !strings.Contains(err.Error(), want) {
		t.Errorf("after the service has exited: %q, want %q", err, want)
	}
}

// A command with a nil environment inherits that of this process, with its token.
func TestWithoutSettingsIsNeverNil(t *testing.T) {
	for _, environ := range [][]string{nil, {}, {"ROLLCALL_TOKEN=secret", "NOTIFY_SOCKET=/run/notify"}} {
		if got := withoutSettings(environ); got == nil || len(got) > 0 {
			t.Errorf("%q became %#v, want an empty list", environ, got)
		}
	}
}

// An agent that has not restarted since an upgrade would ignore a file with check_header.
func TestOlderAgentGetsNoHeader(t *testing.T) {
	shell, err := os.ReadFile("/bin/sh")
	if err != nil {
		t.Fatal(err)
	}
	for words, isOlder := range map[string]bool{"ROLLCALL_": true, "ROLLCALL_ check-header": false, "": false} {
		h := newHostRole(t, JoinOptions{})
		program := h.path("program")
		if err := os.WriteFile(program, []byte(string(shell)+words), 0o700); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command(program, append([]string{"-c", "echo; read line"}, h.service().command...)...)
		input, _ := cmd.StdinPipe()
		output, _ := cmd.StdoutPipe()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = errors.Join(input.Close(), cmd.Wait()) })
		_, err := output.Read(make([]byte, 1))
		pidFile := h.pidFile(h.service())
		err = errors.Join(err, os.Remove(program), os.MkdirAll(filepath.Dir(pidFile), 0o700), os.WriteFile(pidFile, []byte(strconv.Itoa(cmd.Process.Pid)), 0o600))
		if err != nil {
			t.Fatal(err)
		}
		if headers, err := h.checkHeaders(t.Context(), nil, true); err != nil || (headers == nil) != isOlder {
			t.Errorf("%q: a new check gets %q, %v", words, headers, err)
		}
		h.opts.CheckHeaders = []string{"A: b"}
		if _, err := h.checkHeaders(t.Context(), nil, true); (err != nil) != isOlder {
			t.Errorf("%q: --check-header gives %v", words, err)
		}
	}
}
