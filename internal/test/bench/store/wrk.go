package store

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

//go:embed wrk.lua
var wrkScript []byte

// A wrkLoad is what wrk does: some requests in turn, as fast as its connections can.
type wrkLoad struct {
	requests    []request
	connections int
	threads     int
	timed       bool // replace each value by the time of sending: see stamp
}

// wrkResult is what one run of wrk has seen.
type wrkResult struct {
	requests int64
	duration time.Duration
	bytes    int64 // of all answers, with their heads
	p50, p99 time.Duration
}

func (r wrkResult) rate() float64 { return float64(r.requests) / r.duration.Seconds() }

// runWrk loads a server for some whole seconds. An answer outside 2xx and 3xx, a broken connection or a time-out is an error;
// the callers look at samples, so that a wrong 2xx is found too.
func (b *bench) runWrk(ctx context.Context, s *server, l wrkLoad, d time.Duration) (wrkResult, error) {
	script, requests := filepath.Join(b.Dir, "wrk.lua"), filepath.Join(b.Dir, "requests.txt")
	var lines strings.Builder
	for _, r := range l.requests {
		fmt.Fprintf(&lines, "%s %s %s\n", r.method, r.path, r.form)
	}
	err := errors.Join(os.WriteFile(script, wrkScript, 0o644), os.WriteFile(requests, []byte(lines.String()), 0o644))
	if err != nil {
		return wrkResult{}, err
	}
	threads := strconv.Itoa(min(l.threads, l.connections))
	args := []string{
		"-t", threads, "-c", strconv.Itoa(l.connections), "-d", fmt.Sprintf("%.0fs", d.Seconds()),
		"--timeout", "10s", "-s", script, "http://" + s.client, "--", requests,
	}
	if l.timed {
		args = append(args, strconv.FormatInt(b.began.Unix(), 10))
	}
	cmd := exec.CommandContext(ctx, b.wrk, args...)
	cmd.Env = append(os.Environ(), "WRK_THREADS="+threads)
	output, err := cmd.CombinedOutput()
	if err != nil {
		return wrkResult{}, fmt.Errorf("run wrk: %w: %s", err, output)
	}
	return parseWrk(string(output))
}

// parseWrk reads the line that wrk.lua prints at the end.
func parseWrk(output string) (wrkResult, error) {
	_, line, ok := strings.Cut(output, "\nresult ")
	if !ok {
		return wrkResult{}, fmt.Errorf("wrk printed no result: %s", output)
	}
	line, _, _ = strings.Cut(line, "\n")
	values := map[string]int64{}
	for field := range strings.FieldsSeq(line) {
		name, text, _ := strings.Cut(field, "=")
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return wrkResult{}, fmt.Errorf("parse wrk's result %q: %w", line, err)
		}
		values[name] = n
	}
	for _, failure := range []string{"connect", "read", "write", "status", "timeout"} {
		if n, ok := values[failure]; n != 0 || !ok {
			return wrkResult{}, fmt.Errorf("wrk counted failures: %s", line)
		}
	}
	if values["requests"] == 0 {
		return wrkResult{}, errors.New("wrk had no answer at all")
	}
	us := func(name string) time.Duration { return time.Duration(values[name]) * time.Microsecond }
	return wrkResult{values["requests"], us("duration_us"), values["bytes"], us("p50_us"), us("p99_us")}, nil
}
