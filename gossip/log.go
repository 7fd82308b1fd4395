package gossip

import (
	"bytes"
	"context"
	"log"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// logBurst is how many lines of a kind from memberlist's log are written a minute. Two lines are
// of a kind if they have the same words without names, numbers and addresses.
const logBurst = 3

// logWriter reads memberlist's log. It writes the lines to slog with slog's levels, a few of a
// kind a minute, and counts what memberlist reports only in its log.
type logWriter struct {
	log         *slog.Logger
	incoming    *incoming
	limit       *logLimiter
	remoteLimit *logLimiter // of warnings about a remote address

	dropped  atomic.Uint64 // messages that did not fit into memberlist's queue
	rejected atomic.Uint64 // packets and streams with another key or label
	quiet    atomic.Bool   // the node is stopping

	unanswered atomic.Uint64 // probes without an answer
	fallbacks  atomic.Uint64 // probes that were answered by TCP alone
}

func newLogWriter(l *slog.Logger, i *incoming) *logWriter {
	return &logWriter{
		log: l, incoming: i,
		limit: newLogLimiter(logBurst), remoteLimit: newLogLimiter(1),
	}
}

// logger returns what memberlist writes to.
func (l *logWriter) logger() *log.Logger { return log.New(l, "", 0) }

// Write handles one line. memberlist also calls it under its lock.
func (l *logWriter) Write(b []byte) (int, error) {
	level, text := parseLine(string(bytes.TrimSpace(b)))
	if strings.Contains(text, errNothingSent.Error()) {
		return len(b), nil
	}
	l.count(text)
	reason, rejected := rejection(text)
	// A failed join returns the same reason as an error, which is logged there.
	if rejected && !strings.HasPrefix(text, "failed to join ") {
		l.rejected.Add(1)
		l.warn(remoteOf(text), reason)
		return len(b), nil
	}
	if l.quiet.Load() {
		level = slog.LevelDebug
	}
	if !l.log.Enabled(context.Background(), level) {
		return len(b), nil
	}
	if suppressed, ok := l.limit.pass(kindOf(text), time.Now()); ok {
		l.log.Log(context.Background(), level, "memberlist", "text", text, "suppressed", suppressed)
	}
	return len(b), nil
}

// count counts events that memberlist reports only in its log.
func (l *logWriter) count(text string) {
	if strings.HasPrefix(text, "handler queue full, dropping message") {
		l.dropped.Add(1)
	}
	if strings.HasPrefix(text, "Was able to connect to ") && strings.Contains(text, " over TCP but UDP probes failed") {
		l.fallbacks.Add(1)
	}
	if name, ok := strings.CutPrefix(text, "Suspect "); ok {
		if name, ok = strings.CutSuffix(name, " has failed, no acks received"); ok {
			l.unanswered.Add(1)
			l.incoming.suspect(name)
		}
	}
}

// warn logs that a node with another key or cluster name has connected, once a minute for each
// address.
func (l *logWriter) warn(remote, reason string) {
	suppressed, ok := l.remoteLimit.pass(remote, time.Now())
	if !ok || l.quiet.Load() {
		return
	}
	l.log.Warn("rejected gossip from a node with a different key or cluster name",
		"remote", remote, "reason", reason, "suppressed", suppressed)
}

// parseLine splits a line into its level and its text. An unreachable peer is an error to
// memberlist and a warning here.
func parseLine(line string) (slog.Level, string) {
	level := slog.LevelDebug
	if rest, ok := strings.CutPrefix(line, "["); ok {
		if name, text, ok := strings.Cut(rest, "] "); ok {
			line = text
			switch name {
			case "WARN", "ERR", "ERROR":
				level = slog.LevelWarn
			}
		}
	}
	text := strings.TrimPrefix(line, "memberlist: ")
	for _, calm := range []string{"Refuting a", "ignoring alive message for", "Got ping for unexpected node"} {
		if strings.HasPrefix(text, calm) && level == slog.LevelWarn {
			level = slog.LevelInfo
		}
	}
	return level, text
}

// rejections are the words by which memberlist refuses a message from a node with another key or
// cluster name, and what they mean.
var rejections = []struct{ words, reason string }{
	{"with unacceptable label", "cluster name mismatch"},
	{"label header", "malformed cluster name"},
	{"cannot decode label", "malformed cluster name"},
	{"Decrypt packet failed", "gossip key mismatch"},
	{"o installed keys could decrypt", "gossip key mismatch"}, // with N and n
	{"remote state is not encrypted", "the peer does not use encryption"},
	{"remote state is encrypted", "the peer uses encryption, but this node does not"},
	{"Failed to decode ", "malformed message"},
	{"not supported from=", "malformed message"},
	{errOtherCluster.Error(), "a different cluster with the same name; to join it, start this node once with --resync"},
	{"Received invalid msgType", "malformed message"},
}

// rejection reports whether a line is about such a message.
func rejection(text string) (reason string, ok bool) {
	for _, r := range rejections {
		if strings.Contains(text, r.words) && !strings.Contains(text, "for broadcast") {
			return r.reason, true
		}
	}
	return "", false
}

// remoteOf returns the address at the end of a line without the port, which differs for each
// stream.
func remoteOf(text string) string {
	_, remote, ok := strings.Cut(text, "from=")
	if !ok {
		remote, ok = strings.CutPrefix(text, "Push/Pull with ") // a name, from a member
	}
	if !ok {
		return "unknown"
	}
	remote, _, _ = strings.Cut(remote, " ")
	if host, _, err := net.SplitHostPort(remote); err == nil {
		return host
	}
	return remote
}

// kindOf returns the words of a line before the first name, number or address.
func kindOf(text string) string {
	if i := strings.IndexAny(text, "0123456789'\"(:="); i > 0 {
		text = text[:i]
	}
	words := strings.Fields(text)
	if len(words) > 4 {
		words = words[:4]
	}
	if len(words) > 0 && words[0] == "Suspect" || len(words) > 0 && words[0] == "Marking" {
		words = words[:1]
	}
	return strings.Join(words, " ")
}

// logPeriod is the time in which lines of a kind are counted.
const logPeriod = time.Minute

// maxKinds bounds the memory of a logLimiter. Kinds beyond it share one count.
const maxKinds = 256

// logLimiter lets through a few lines of each kind a minute and counts the others.
type logLimiter struct {
	burst int

	mu    sync.Mutex
	kinds map[string]*kindCount
}

type kindCount struct {
	since      time.Time
	passed     int
	suppressed int
}

func newLogLimiter(burst int) *logLimiter {
	return &logLimiter{burst: burst, kinds: make(map[string]*kindCount)}
}

// pass reports whether a line of a kind may be written now, and how many were suppressed since
// the last one that was.
func (l *logLimiter) pass(kind string, now time.Time) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.count(kind, now)
	if now.Sub(c.since) >= logPeriod {
		suppressed, *c = c.suppressed, kindCount{since: now}
	}
	if c.passed >= l.burst {
		c.suppressed++
		return 0, false
	}
	c.passed++
	return suppressed, true
}

// count returns the count of a kind, and adds one if there is none.
func (l *logLimiter) count(kind string, now time.Time) *kindCount {
	if c := l.kinds[kind]; c != nil {
		return c
	}
	if len(l.kinds) >= maxKinds {
		l.forget(now)
	}
	if len(l.kinds) >= maxKinds {
		kind = ""
		if c := l.kinds[kind]; c != nil {
			return c
		}
	}
	c := &kindCount{since: now}
	l.kinds[kind] = c
	return c
}

// forget drops the kinds whose period is over.
func (l *logLimiter) forget(now time.Time) {
	for kind, c := range l.kinds {
		if now.Sub(c.since) >= logPeriod {
			delete(l.kinds, kind)
		}
	}
}
