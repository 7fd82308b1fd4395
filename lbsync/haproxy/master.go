package haproxy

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
	// masterTimeout limits the time for a reload. HAProxy tries for 2 s to bind an address that is taken, and from 2.7
	// on it answers only when the new worker runs.
	masterTimeout = 10 * time.Second
	// masterInterval is how often the master is asked during a reload. It refuses connections for 50 to 500 ms while it
	// executes itself again.
	masterInterval = 10 * time.Millisecond

	cmdProcesses = "show proc"
	cmdReload    = "reload"
	cmdQuit      = "quit"
)

// processes are the master's processes as it reports them.
type processes struct {
	// reloads counts the reloads since the start; failed counts the latest ones in a row that have failed (from HAProxy
	// 2.5 on).
	reloads, failed int
	// workers are the processes that accept connections; old are those that only finish theirs.
	workers, old []process
}

type process struct {
	pid, reloads int
	uptime       time.Duration
}

// hasNewWorker reports whether the latest reload has started a worker.
func (p processes) hasNewWorker() bool {
	return slices.ContainsFunc(p.workers, func(w process) bool { return w.reloads == 0 })
}

// newestPID returns the worker that was started last, or 0. After a failed reload, HAProxy 3.1 and later call it an old one.
func (p processes) newestPID() int {
	all := slices.Concat(p.workers, p.old)
	if len(all) == 0 {
		return 0
	}
	return slices.MinFunc(all, func(a, b process) int { return cmp.Compare(a.reloads, b.reloads) }).pid
}

var (
	columnNames = regexp.MustCompile(`<[^>]+>`)
	failedNote  = regexp.MustCompile(` \[failed: (\d+)\]`)
	// wasNote stands in the column of old workers' relative process ids in HAProxy 2.4.
	wasNote = regexp.MustCompile(`\[was: \d+\]`)
)

// parseProcesses reads show proc. HAProxy 2.4 has a column more than 2.5 and later.
func parseProcesses(reply string) (processes, error) {
	header, body, _ := strings.Cut(reply, "\n")
	columns := columnNames.FindAllString(header, -1)
	if !strings.HasPrefix(header, "#<PID>") || !strings.HasSuffix(reply, "\n\n") {
		return processes{}, &replyError{command: cmdProcesses, reply: reply}
	}
	var p processes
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
			return processes{}, &replyError{command: cmdProcesses, reply: reply}
		}
		switch {
		case kind == "master":
			master = true
			p.reloads, p.failed = one.reloads, failures(row)
		case section == "workers":
			p.workers = append(p.workers, one)
		case section == "old workers":
			p.old = append(p.old, one)
		}
	}
	if !master {
		return processes{}, &replyError{command: cmdProcesses, reply: reply}
	}
	return p, nil
}

func parseProcess(row string, columns []string) (p process, kind string, err error) {
	fields := strings.Fields(wasNote.ReplaceAllString(failedNote.ReplaceAllString(row, ""), "0"))
	if len(fields) < len(columns) {
		return p, "", errors.New("too few columns")
	}
	for i, name := range columns {
		switch name {
		case "<PID>":
			p.pid, err = strconv.Atoi(fields[i])
		case "<type>":
			kind = fields[i]
		case "<reloads>":
			p.reloads, err = strconv.Atoi(fields[i])
		case "<uptime>":
			p.uptime = parseUptime(fields[i])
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

func readProcesses(ctx context.Context, master commandSender) (processes, error) {
	reply, err := master.send(ctx, cmdProcesses)
	if err != nil {
		return processes{}, err
	}
	return parseProcesses(reply)
}

// reloadByMaster has the master load the configuration, and waits for a new worker. From HAProxy 2.7 on the
// answer says whether this has worked; before, the list of processes shows it.
func reloadByMaster(ctx context.Context, path string, timeout time.Duration) (previousPID int, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, errNoWorker)
	defer cancel()
	master, patient := socket{path, commandTimeout}, socket{path, timeout}
	before, err := awaitMaster(ctx, master)
	if err != nil {
		return 0, fmt.Errorf("HAProxy master: %w", err)
	}
	// If there is no answer, as after a lost connection, the list of processes shows the result.
	reply, _ := patient.send(ctx, cmdReload)
	if err := parseReload(reply); err != nil {
		return 0, err
	}
	return before.newestPID(), awaitReload(ctx, master, before.reloads)
}

// awaitMaster reads the processes before a reload. It waits if the master is executing itself again, after its start or
// another reload. Then it refuses connections, and cuts those that it has.
func awaitMaster(ctx context.Context, master commandSender) (processes, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	var first error // The last one may be that of the deadline.
	for {
		now, err := readProcesses(ctx, master)
		if first = cmp.Or(first, err); err == nil || errors.Is(err, fs.ErrPermission) {
			return now, err
		}
		if !sleep.For(ctx, masterInterval) {
			return processes{}, first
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
		return fmt.Errorf("HAProxy failed to load the configuration: %s", shorten(strings.TrimPrefix(words, "--\n")))
	default:
		return &replyError{command: cmdReload, reply: reply}
	}
}

// awaitReload waits until the master counts one more reload. The master may be unreachable for a moment meanwhile.
func awaitReload(ctx context.Context, master commandSender, before int) error {
	for {
		now, err := readProcesses(ctx, master)
		if err == nil && now.reloads != before {
			if now.failed > 0 {
				return fmt.Errorf("HAProxy failed to load the configuration: %d consecutive reloads failed", now.failed)
			}
			if now.hasNewWorker() {
				return nil
			}
		}
		if !sleep.For(ctx, masterInterval) {
			return errors.Join(context.Cause(ctx), err)
		}
	}
}

// A workerSender sends commands to one worker through the master's socket.
type workerSender struct {
	master commandSender
	pid    int
}

func (w workerSender) send(ctx context.Context, command string, more ...string) (string, error) {
	commands := append([]string{command}, more...)
	for i, one := range commands {
		commands[i] = fmt.Sprintf("@!%d %s", w.pid, one)
	}
	// Without cmdQuit, HAProxy 2.6 can leak the connection if the worker has just exited. After ten leaks, its master accepts no more.
	return w.master.send(ctx, commands[0], append(commands[1:], cmdQuit)...)
}

// newestWorker returns the process id of the worker that was started last. Each error is errNotRunning.
func newestWorker(ctx context.Context, master commandSender) (int, error) {
	now, err := readProcesses(ctx, master)
	if err != nil && !errors.Is(err, errNotRunning) {
		return 0, fmt.Errorf("%w: %s", errNotRunning, err.Error())
	}
	pid := now.newestPID()
	if pid == 0 {
		return 0, errNotRunning
	}
	return pid, nil
}
