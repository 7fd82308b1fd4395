package main

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"rollcall/internal/cli/settings"
)

// patience only ends a test that hangs.
const patience = time.Minute

// outcome is what one run of the command came to.
type outcome struct {
	code           int
	stdout, stderr string
}

// testEnv is an environment with the given variables, each NAME=VALUE, and an empty input.
func testEnv(args []string, vars ...string) environment {
	values := map[string]string{settings.ClientVariable: "", "ROLLCALL_CONFIG": ""} // The settings of this machine must not apply.
	for _, v := range vars {
		name, value, _ := strings.Cut(v, "=")
		values[name] = value
	}
	return environment{
		args: args, stdin: strings.NewReader(""), stdout: io.Discard, stderr: io.Discard,
		lookup: func(name string) (string, bool) { v, ok := values[name]; return v, ok },
	}
}

// runCommand runs the command in this process.
func runCommand(ctx context.Context, env environment) outcome {
	var stdout, stderr bytes.Buffer
	env.stdout, env.stderr = &stdout, &stderr
	code := run(ctx, env)
	return outcome{code, stdout.String(), stderr.String()}
}

// process is a run of the command that goes on, with its output line by line.
type process struct {
	lines <-chan string
	stop  context.CancelFunc
	code  <-chan int
}

// start runs the command until the test ends or stop is called.
func start(t *testing.T, env environment) process {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	reader, writer := io.Pipe()
	lines, code := make(chan string, 100), make(chan int, 1)
	env.stdout = writer
	if env.stderr == io.Discard {
		env.stderr = t.Output()
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		code <- run(ctx, env)
		_ = writer.Close()
	}()
	go func() {
		defer close(lines)
		for scanner := bufio.NewScanner(reader); scanner.Scan(); {
			lines <- scanner.Text()
		}
	}()
	t.Cleanup(func() { // A write to the test's output after its end would panic.
		cancel()
		_ = reader.Close()
		<-ended
	})
	return process{lines: lines, stop: cancel, code: code}
}

// want reads the next lines and compares them.
func (p process) want(t *testing.T, want ...string) {
	t.Helper()
	for _, w := range want {
		select {
		case got := <-p.lines:
			if got != w {
				t.Errorf("line %q, want %q", got, w)
			}
		case <-time.After(patience):
			t.Fatalf("no line, want %q", w)
		}
	}
}

// wantOnceSeen is want for a line of a balancer. One that has just been reloaded may not be seen before.
func (p process) wantOnceSeen(t *testing.T, want string) {
	t.Helper()
	late := time.After(patience)
	for {
		select {
		case got := <-p.lines:
			if strings.Contains(got, ": incomplete view: an old worker") {
				continue
			}
			if got != want {
				t.Errorf("line %q, want %q", got, want)
			}
			return
		case <-late:
			t.Fatalf("no line, want %q", want)
		}
	}
}

// wantCode waits for the end.
func (p process) wantCode(t *testing.T, want int) {
	t.Helper()
	select {
	case got := <-p.code:
		if got != want {
			t.Errorf("exit code %d, want %d", got, want)
		}
	case <-time.After(patience):
		t.Fatal("the command does not end")
	}
}
