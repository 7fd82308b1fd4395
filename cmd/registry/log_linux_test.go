package main

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/lbtest/ports"
)

// A logPipe is the standard output and error of a process. It has a name, so that a reader can come back.
type logPipe struct {
	path           string
	reader, writer *os.File
}

func newLogPipe(t *testing.T) *logPipe {
	t.Helper()
	testenv.Long(t)
	p := &logPipe{path: filepath.Join(t.TempDir(), "pipe")}
	if err := syscall.Mkfifo(p.path, 0o600); err != nil {
		t.Fatal(err)
	}
	p.reader = p.open(t, os.O_RDONLY|syscall.O_NONBLOCK)
	p.writer = p.open(t, os.O_WRONLY)
	return p
}

func (p *logPipe) open(t *testing.T, flag int) *os.File {
	t.Helper()
	file, err := os.OpenFile(p.path, flag, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return file
}

// fill leaves no room in the pipe.
func (p *logPipe) fill(t *testing.T) {
	t.Helper()
	fd := int(p.open(t, os.O_WRONLY|syscall.O_NONBLOCK).Fd())
	var err error
	for err == nil {
		_, err = syscall.Write(fd, []byte(strings.Repeat("\n", 4096)))
	}
	if !errors.Is(err, syscall.EAGAIN) {
		t.Fatal(err)
	}
}

// start runs the command. A misspelt variable makes it log before it does anything else.
func (p *logPipe) start(t *testing.T, args ...string) *nodetest.Process {
	t.Helper()
	vars := []string{"PATH=" + os.Getenv("PATH"), "TMPDIR=" + t.TempDir(), "ROLLCALL_LOG_LEVL=info"}
	proc := nodetest.NewProcess(t, &lbtest.Log{}, vars, append([]string{"registry"}, args...)...)
	proc.Output = p.writer
	proc.Run(t)
	p.writer.Close()
	return proc
}

// want reads until it has seen a line with each text, in order.
func (p *logPipe) want(t *testing.T, texts ...string) {
	t.Helper()
	if err := p.reader.SetReadDeadline(time.Now().Add(patience)); err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(p.reader); len(texts) > 0; {
		if !lines.Scan() {
			t.Fatalf("no line with %q: %v", texts[0], lines.Err())
		}
		if strings.Contains(lines.Text(), texts[0]) {
			texts = texts[1:]
		}
	}
}

// awaitPage waits until a server listens and its page has a text.
func awaitPage(t *testing.T, addr, path, text string) {
	t.Helper()
	lbtest.Eventually(t, patience, path+" has "+text, func() bool {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
		if err != nil {
			return false
		}
		conn.Close()
		return strings.Contains(nodetest.Answer(t, http.MethodGet, "http://"+addr+path, ""), text)
	})
}

// startDaemon starts a long-running command, waits until it does its work, and returns it with the address of its metrics.
func startDaemon(t *testing.T, pipe *logPipe, name string) (p *nodetest.Process, addr string) {
	t.Helper()
	addr, err := ports.FreeAddr(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	base := newFleet(t).url
	switch name {
	case "serve":
		p = pipe.start(t, name, "--listen", addr)
		awaitPage(t, addr, "/v2/keys/", `"get"`)
	case "demo":
		p = pipe.start(t, name, "--listen", addr, "--haproxy", "no-such-program")
		awaitPage(t, addr, "/v2/keys/frontends", "127.0.0.1")
	case "lbsync":
		d := nodetest.NewLbsyncDir(t, nodetest.Endpoints(base))
		d.Write(t, "lbsync.yaml", strings.Replace(d.YAML, "127.0.0.1:0", addr, 1))
		p = pipe.start(t, name, "--config", d.File("lbsync.yaml"))
		for _, host := range []string{"127.0.0.2", "127.0.0.3"} {
			nodetest.SetOK(t, base+"/v2/keys/frontends/"+host, "value="+host)
			d.Has(t, "haproxy.cfg", host)
		}
	case "register":
		p = pipe.start(t, name, "--endpoints", base, "--metrics-listen", addr, "--key=/web/a", "--value=127.0.0.2:80", "--drain-timeout=100ms", "--", "sleep", "60")
		awaitPage(t, strings.TrimPrefix(base, "http://"), "/v2/keys/web", "127.0.0.2")
	case "hooks":
		p = pipe.start(t, name, "--endpoints", base, "--metrics-listen", addr, "--service=web", "--port=80", "--command=echo a 127.0.0.2")
		awaitPage(t, strings.TrimPrefix(base, "http://"), "/v2/keys/web", "127.0.0.2")
	}
	return p, addr
}

func TestLogReaderStalls(t *testing.T) {
	t.Parallel()
	var all []*nodetest.Process
	for _, name := range []string{"demo", "register", "serve", "lbsync", "hooks"} {
		pipe := newLogPipe(t)
		pipe.fill(t)
		p, _ := startDaemon(t, pipe, name)
		all = append(all, p)
	}
	for _, p := range all {
		if err := p.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	pipe := newLogPipe(t)
	pipe.fill(t)
	wantExit(t, pipe.start(t, "serve", "--no-such-flag"), exitFailure)
	wantExit(t, all[0], 0, exitInterrupted) // The demo may still have been starting.
	for _, p := range all[1:] {
		wantExit(t, p, 0)
	}
}

func wantExit(t *testing.T, p *nodetest.Process, want ...int) {
	t.Helper()
	lbtest.Eventually(t, patience, fmt.Sprint(p.Args, " exits"), p.HasEnded)
	if code := p.Wait(); !slices.Contains(want, code) {
		t.Errorf("%v: exit code %d, want %d", p.Args, code, want)
	}
}

func TestLogReaderLeavesAndReturns(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"serve", "lbsync", "register", "hooks"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			pipe := newLogPipe(t)
			pipe.reader.Close()
			p, addr := startDaemon(t, pipe, name)
			lbtest.Eventually(t, patience, "dropped lines are counted", func() bool {
				_, count, ok := strings.Cut(nodetest.Answer(t, http.MethodGet, "http://"+addr+"/metrics", ""), "\nrollcall_log_dropped_lines_total ")
				return ok && count[0] != '0'
			})
			pipe.reader = pipe.open(t, os.O_RDONLY|syscall.O_NONBLOCK)
			p.Stop(t, syscall.SIGTERM)
			wantExit(t, p, 0)
			if name != "hooks" { // It logs nothing at its exit.
				pipe.want(t, `"msg":"log lines dropped","lines":`)
			}
		})
	}
}

// The last lines and the fatal error reach a reader that is late.
func TestLogIsFlushedAtExit(t *testing.T) {
	t.Parallel()
	pipe := newLogPipe(t)
	pipe.fill(t)
	p := pipe.start(t, "lbsync")
	time.Sleep(500 * time.Millisecond)
	pipe.want(t, "ROLLCALL_LOG_LEVL", "Error:  --config is required", "for usage")
	wantExit(t, p, exitFailure)
}

func TestLogLeavesSIGPIPEToService(t *testing.T) {
	t.Parallel()
	base := newFleet(t).url
	p := newLogPipe(t).start(t, "register", "--endpoints", base, "--key=/web/a", "--value=127.0.0.2:80", "--", "sh", "-c", "kill -PIPE $$")
	wantExit(t, p, 128+int(syscall.SIGPIPE))
}

// As in `registry watch --forever | head`.
func TestLogReaderEndsOtherCommands(t *testing.T) {
	t.Parallel()
	base := newFleet(t).url
	pipe := newLogPipe(t)
	p := pipe.start(t, "watch", "--forever", "--endpoints", base, "/a")
	pipe.want(t, "ROLLCALL_LOG_LEVL")
	pipe.reader.Close()
	lbtest.Eventually(t, patience, "watch exits", func() bool {
		nodetest.SetOK(t, base+"/v2/keys/a", fmt.Sprint("value=", time.Now().UnixNano()))
		return p.HasEnded()
	})
	wantExit(t, p, -1)

	pipe = newLogPipe(t)
	pipe.reader.Close()
	wantExit(t, pipe.start(t, "lbsync", "--print-schema"), -1)
}
