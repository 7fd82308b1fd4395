// Package audit writes a line of JSON for each change that a client makes.
package audit

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"time"

	"rollcall/internal/base/text"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

const (
	maxSize  = 100 << 20 // bytes of a file at which the next one begins
	maxFiles = 5         // former files that stay
	maxLines = 10_000    // that wait for the disk; more are lost
	maxValue = 1 << 10   // bytes of a value that are written

	flushTimeout = time.Second // for the reader of a pipe, at the end
)

// Log is an audit log. A nil one writes nothing. A slow or full disk delays no client: lines that have no room are lost, and counted.
type Log struct {
	path   string
	secret []registry.Key
	log    *slog.Logger
	file   *os.File
	size   int64
	lines  chan line
	lost   atomic.Uint64
	failed atomic.Bool // the last write

	regular  bool   // a pipe or a device is not rotated
	reported uint64 // lost lines that the log has named
}

// line is a change as it is written.
type line struct {
	Time   time.Time `json:"time"`
	Caller string    `json:"caller,omitempty"`
	From   string    `json:"from"`
	Action string    `json:"action"`
	Key    string    `json:"key"`
	Value  string    `json:"value,omitempty"`
	TTL    float64   `json:"ttl,omitempty"` // in seconds
}

// Open opens the file, and begins it if it is not there. It leaves out the values of what is below the secret directories.
func Open(path string, secret []registry.Key, log *slog.Logger) (*Log, error) {
	l := &Log{path: path, secret: secret, log: log, lines: make(chan line, maxLines)}
	return l, l.open()
}

func (l *Log) open() error {
	file, err := os.OpenFile(l.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	info, err := file.Stat()
	if err != nil {
		file.Close()
		return err
	}
	l.file, l.size, l.regular = file, info.Size(), info.Mode().IsRegular()
	return nil
}

// Add writes a change soon.
func (l *Log) Add(c httpapi.Change) {
	next := line{time.Now().UTC(), c.Caller, c.From, c.Action, c.Key, c.Value, c.TTL.Seconds()}
	if len(c.Value) > maxValue {
		next.Value = c.Value[:maxValue]
	}
	for _, dir := range l.secret {
		if key := registry.Key(c.Key); key == dir || key.IsBelow(dir) {
			next.Value = ""
		}
	}
	select {
	case l.lines <- next:
	default:
		l.lost.Add(1)
	}
}

// Lost returns how many lines were lost.
func (l *Log) Lost() uint64 { return l.lost.Load() }

// Failing reports whether the latest write has failed, or the queue is full.
func (l *Log) Failing() bool { return l != nil && (l.failed.Load() || len(l.lines) == cap(l.lines)) }

// Run writes until ctx ends, and then what still waits. A stalled pipe delays that by flushTimeout at most.
func (l *Log) Run(ctx context.Context) {
	if l == nil {
		return
	}
	defer func() { l.file.Close() }()
	defer l.reportLost()
	if !l.regular {
		context.AfterFunc(ctx, func() { _ = l.file.SetWriteDeadline(time.Now().Add(flushTimeout)) }) // It may be closed.
	}
	for {
		select {
		case next := <-l.lines:
			l.write(next)
			if !l.failed.Load() && len(l.lines) == 0 {
				l.reportLost()
			}
		case <-ctx.Done():
			for len(l.lines) > 0 {
				l.write(<-l.lines)
			}
			return
		}
	}
}

// reportLost logs how many lines were lost since it last did.
func (l *Log) reportLost() {
	if lost := l.Lost(); lost > l.reported {
		l.log.Error("audit log lines dropped", "lines", lost-l.reported)
		l.reported = lost
	}
}

func (l *Log) write(next line) {
	line, _ := json.Marshal(next) //nolint:errchkjson // strings, a time and a finite number
	if l.regular && l.size >= maxSize {
		l.size = 0 // If there can be no new file, the old one is used for as long again.
		if err := l.rotate(); err != nil {
			l.log.Error("failed to rotate the audit log; continuing with the current file", "error", err)
		}
	}
	n, err := text.Redactor{Stream: l.file}.Write(append(text.PlainJSON(line), '\n'))
	l.size += int64(n)
	if err != nil {
		l.lost.Add(1)
		if !l.failed.Load() {
			l.log.Error("failed to write the audit log; lines are being lost", "error", err)
		}
	}
	l.failed.Store(err != nil)
}

// rotate begins a new file: FILE becomes FILE.1, FILE.1 becomes FILE.2.
func (l *Log) rotate() error {
	for n := maxFiles - 1; n >= 0; n-- {
		if err := os.Rename(l.name(n), l.name(n+1)); err != nil && !os.IsNotExist(err) {
			return err
		}
	}
	old := l.file
	if err := l.open(); err != nil {
		return err
	}
	return old.Close()
}

// name is the path of a file by its age, 0 for the present one.
func (l *Log) name(n int) string {
	if n == 0 {
		return l.path
	}
	return fmt.Sprintf("%s.%d", l.path, n)
}
