package haproxyapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/base/sleep"
)

const (
	// MasterTimeout limits the time for a reload. HAProxy tries for 2 s to bind an address that is taken, and from 2.7
	// on it answers only when the new worker runs.
	MasterTimeout = 10 * time.Second
	// PollInterval is how often the master is asked during a reload. It refuses connections for 50 to 500 ms while it
	// executes itself again.
	PollInterval = 10 * time.Millisecond

	// CmdProcesses lists the master and its workers.
	CmdProcesses = "show proc"
	cmdReload    = "reload"
	cmdQuit      = "quit"
)

// ErrNoWorker means that a reload has had no effect within its time limit.
var ErrNoWorker = errors.New("no new HAProxy worker started")

// Processes are the master's processes as it reports them.
type Processes struct {
	// Reloads counts the reloads since the start; failed counts the latest ones in a row that have failed (from HAProxy
	// 2.5 on).
	Reloads, failed int
	// Workers are the processes that accept connections; old are those that only finish theirs.
	Workers, Old []Process
}

// A Process is one worker. Reloads counts those since its start.
type Process struct {
	PID, Reloads int
	Uptime       time.Duration
}

// hasNewWorker reports whether the latest reload has started a worker.
func (p Processes) hasNewWorker() bool {
	return slices.ContainsFunc(p.Workers, func(w Process) bool { return w.Reloads == 0 })
}

// newestPID returns the worker that was started last, or 0. After a failed reload, HAProxy 3.1 and later call it an old one.
func (p Processes) newestPID() int {
	all := slices.Concat(p.Workers, p.Old)
	if len(all) == 0 {
		return 0
	}
	return slices.MinFunc(all, func(a, b Process) int { return cmp.Compare(a.Reloads, b.Reloads) }).PID
}

var (
	columnNames = regexp.MustCompile(`<[^>]+>`)
	failedNote  = regexp.MustCompile(` \[failed: (\d+)\]`)
	// wasNote stands in the column of old workers' relative process ids in HAProxy 2.4.
	wasNote = regexp.MustCompile(`\[was: \d+\]`)
)

// parseProcesses reads show proc. HAProxy 2.4 has a column more than 2.5 and later.
func parseProcesses(reply string) (Processes, error) {
	header, body, _ := strings.Cut(reply, "\n")
	columns := columnNames.FindAllString(header, -1)
	if !strings.HasPrefix(header, "#<PID>") || !strings.HasSuffix(reply, "\n\n") {
		return Processes{}, &ReplyError{Command: CmdProcesses, Reply: reply}
	}
	var p Processes
	section, master := "", false
	for row := range strings.Lines(body) {
		if name, ok := strings.CutPrefix(row, "# "); ok {
			section = strings.TrimSpace(name)
			continue
		}
		if strings.TrimSpace(row) == "" || section == "programs" {
			continue
		}
		one, kind, err := parseProcess(row, columns)
		if err != nil {
			return Processes{}, &ReplyError{Command: CmdProcesses, Reply: reply}
		}
		switch {
		case kind == "master":
			master = true
			p.Reloads, p.failed = one.Reloads, failures(row)
		case section == "workers":
			p.Workers = append(p.Workers, one)
		case section == "old workers":
			p.Old = append(p.Old, one)
		}
	}
	if !master {
		return Processes{}, &ReplyError{Command: CmdProcesses, Reply: reply}
	}
	return p, nil
}

func parseProcess(row string, columns []string) (p Process, kind string, err error) {
	fields := strings.Fields(wasNote.ReplaceAllString(failedNote.ReplaceAllString(row, ""), "0"))
	if len(fields) < len(columns) {
		return p, "", errors.New("too few columns")
	}
	for i, name := range columns {
		switch name {
		case "<PID>":
			p.PID, err = strconv.Atoi(fields[i])
		case "<type>":
			kind = fields[i]
		case "<reloads>":
			p.Reloads, err = strconv.Atoi(fields[i])
		case "<uptime>":
			p.Uptime = parseUptime(fields[i])
		}
		if err != nil {
			return p, "", err
		}
	}
	return p, kind, nil
}

// parseUptime reads "0d00h01m14s". It returns 0 for any other form.
func parseUptime(text string) time.Duration {
	var days, hours, minutes, seconds int
	if _, err := fmt.Sscanf(text, "%dd%dh%dm%ds", &days, &hours, &minutes, &seconds); err != nil {
		return 0
	}
	return time.Duration(max(0, ((days*24+hours)*60+minutes)*60+seconds)) * time.Second
}

func failures(row string) int {
	found := failedNote.FindStringSubmatch(row)
	if found == nil {
		return 0
	}
	n, _ := strconv.Atoi(found[1]) // Digits.
	return n
}

// ReadProcesses asks the master.
func ReadProcesses(ctx context.Context, master Sender) (Processes, error) {
	reply, err := master.Send(ctx, CmdProcesses)
	if err != nil {
		return Processes{}, err
	}
	return parseProcesses(reply)
}

// ReloadByMaster has the master load the configuration, and waits for a new worker. From HAProxy 2.7 on the
// answer says whether this has worked; before, the list of processes shows it.
func ReloadByMaster(ctx context.Context, path string, timeout time.Duration) (previousPID int, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, ErrNoWorker)
	defer cancel()
	master, patient := Socket{path, CommandTimeout}, Socket{path, timeout}
	before, err := AwaitMaster(ctx, master)
	if err != nil {
		return 0, fmt.Errorf("HAProxy master: %w", err)
	}
	// If there is no answer, as after a lost connection, the list of processes shows the result.
	reply, _ := patient.Send(ctx, cmdReload)
	if err := parseReload(reply); err != nil {
		return 0, err
	}
	return before.newestPID(), awaitReload(ctx, master, before.Reloads)
}

// AwaitMaster reads the processes before a reload. It waits if the master is executing itself again, after its start or
// another reload. Then it refuses connections, and cuts those that it has.
func AwaitMaster(ctx context.Context, master Sender) (Processes, error) {
	ctx, cancel := context.WithTimeout(ctx, CommandTimeout)
	defer cancel()
	var first error // The last one may be that of the deadline.
	for {
		now, err := ReadProcesses(ctx, master)
		if first = cmp.Or(first, err); err == nil || errors.Is(err, fs.ErrPermission) {
			return now, err
		}
		if !sleep.For(ctx, PollInterval) {
			return Processes{}, first
		}
	}
}

// parseReload reads the answer to reload. It is empty up to HAProxy 2.6. Later it is "Success=1" or "Success=0", and
// messages of the start follow after "--".
func parseReload(reply string) error {
	result, words, _ := strings.Cut(reply, "\n")
	if at := strings.Index(words, "[ALERT]"); at > 0 {
		words = words[at:] // The reason. Notices stand before it, and from 3.4 on warnings of many lines.
	}
	switch {
	case strings.TrimSpace(reply) == "" || result == "Success=1":
		return nil
	case result == "Success=0":
		return fmt.Errorf("HAProxy failed to load the configuration: %s", Shorten(strings.TrimPrefix(words, "--\n")))
	default:
		return &ReplyError{Command: cmdReload, Reply: reply}
	}
}

// awaitReload waits until the master counts one more reload. The master may be unreachable for a moment meanwhile.
func awaitReload(ctx context.Context, master Sender, before int) error {
	for {
		now, err := ReadProcesses(ctx, master)
		if err == nil && now.Reloads != before {
			if now.failed > 0 {
				return fmt.Errorf("HAProxy failed to load the configuration: %d consecutive reloads failed", now.failed)
			}
			if now.hasNewWorker() {
				return nil
			}
		}
		if !sleep.For(ctx, PollInterval) {
			return errors.Join(context.Cause(ctx), err)
		}
	}
}

// A Worker sends commands to one worker through the master's socket.
type Worker struct {
	Master Sender
	PID    int
}

// Send implements [Sender].
func (w Worker) Send(ctx context.Context, command string, more ...string) (string, error) {
	commands := append([]string{command}, more...)
	for i, one := range commands {
		commands[i] = fmt.Sprintf("@!%d %s", w.PID, one)
	}
	// Without cmdQuit, HAProxy 2.6 can leak the connection if the worker has just exited. After ten leaks, its master accepts no more.
	return w.Master.Send(ctx, commands[0], append(commands[1:], cmdQuit)...)
}

// NewestWorker returns the process id of the worker that was started last. Each error is ErrNotRunning.
func NewestWorker(ctx context.Context, master Sender) (int, error) {
	now, err := ReadProcesses(ctx, master)
	if err != nil && !errors.Is(err, ErrNotRunning) {
		return 0, fmt.Errorf("%w: %s", ErrNotRunning, err.Error())
	}
	pid := now.newestPID()
	if pid == 0 {
		return 0, ErrNotRunning
	}
	return pid, nil
}
