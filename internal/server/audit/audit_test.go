package audit

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/registry"
	"rollcall/registry/httpapi"
)

func open(t *testing.T) *Log {
	t.Helper()
	l, err := Open(filepath.Join(t.TempDir(), "audit.log"), []registry.Key{"/creds"}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// A line is JSON whatever is in a value, and has no secret.
func TestLines(t *testing.T) {
	t.Parallel()
	l := open(t)
	l.Add(httpapi.Change{Caller: `token "ops"`, From: "10.0.0.1", Action: "set", Key: "/a", Value: "1\n\x00\xff" + strings.Repeat("x", 2*maxValue), TTL: 30 * time.Second})
	l.Add(httpapi.Change{From: "::1", Action: "set", Key: "/creds/db", Value: "hunter2"})
	l.Add(httpapi.Change{From: "::1", Action: "set", Key: "/creds", Value: "hunter2"})
	l.Add(httpapi.Change{From: "::1", Action: "set", Key: "/credsx", Value: "plain"})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	l.Run(ctx)
	text := read(t, l.path)
	var lines []line
	for text := range strings.Lines(text) {
		var next line
		if err := json.Unmarshal([]byte(text), &next); err != nil {
			t.Fatal(err)
		}
		lines = append(lines, next)
	}
	if len(lines) != 4 || lines[0].TTL != 30 || !strings.HasPrefix(lines[0].Value, "1\n") || len(lines[0].Value) > maxValue+2 || lines[3].Value != "plain" || strings.Contains(text, "hunter2") {
		t.Errorf("the log has\n%s", text)
	}
	if info, err := os.Stat(l.path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
}

// A full file becomes an old one, of which five stay.
func TestRotation(t *testing.T) {
	t.Parallel()
	l := open(t)
	for i := range maxFiles + 3 {
		l.write(line{Key: string(rune('a' + i))})
		l.size = maxSize
	}
	for n, want := range []string{"h", "g", "f", "e", "d", "c"} {
		if got := read(t, l.name(n)); strings.Count(got, "\n") != 1 || !strings.Contains(got, `"key":"`+want+`"`) {
			t.Errorf("%s: %s, want %s", l.name(n), got, want)
		}
	}
	if _, err := os.Stat(l.name(maxFiles + 1)); err == nil {
		t.Error("too many files stay")
	}
}

// A disk that hangs or is full delays nobody. What is lost is counted.
func TestLostLines(t *testing.T) {
	t.Parallel()
	l := open(t)
	for range maxLines + 7 {
		l.Add(httpapi.Change{Key: "/a"}) // nobody writes them
	}
	if l.Lost() != 7 {
		t.Errorf("%d are lost", l.Lost())
	}
	l.file.Close()
	l.write(line{})
	l.write(line{})
	if l.Lost() != 9 {
		t.Errorf("%d are lost", l.Lost())
	}
}

// A pipe is not rotated, and its stalled reader does not keep the node from exiting.
func TestStalledPipe(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	reader, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	var log strings.Builder
	l, err := Open(path, nil, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	l.size = maxSize
	for range 2000 {
		l.Add(httpapi.Change{Key: "/a", Value: strings.Repeat("x", maxValue)})
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	rescue := time.AfterFunc(10*time.Second, func() { reader.Close() })
	l.Run(ctx)
	if !rescue.Stop() {
		t.Error("Run waits for the reader")
	}
	if _, err := os.Stat(l.name(1)); err == nil {
		t.Error("the pipe was rotated")
	}
	if l.Lost() == 0 || !strings.Contains(log.String(), "audit log lines dropped") {
		t.Errorf("%d lines lost; log:\n%s", l.Lost(), &log)
	}
}

func TestTokensAreRedacted(t *testing.T) {
	l := open(t)
	token := "rc-admin-abcdefgh-" + strings.Repeat("s", 26)
	l.Add(httpapi.Change{Action: "set", Key: "/" + token, Value: token})
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	l.Run(ended)
	if got := read(t, l.path); strings.Count(got, `rc-admin-abcdefgh-REDACTED"`) != 2 {
		t.Error(got)
	}
}
