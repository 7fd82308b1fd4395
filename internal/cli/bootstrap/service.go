package bootstrap

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/text"
)

// A service is a program that runs until it is stopped: by its systemd unit if there is one, and otherwise in the background.
type service struct {
	unit    string
	command []string
	// onChange is how a service that is already running takes up its files.
	onChange action
	// followsApplications is true if operators order their own units before this one.
	followsApplications bool
	// reloadsPartly is true if a reload takes up the valid files although it fails for another one.
	reloadsPartly bool
}

type action string

// The actions, as systemctl names them.
const (
	keep    action = "start"
	reload  action = "reload-or-restart"
	restart action = "restart"
)

// ownService returns a service that is a command of this program.
func ownService(unit string, onChange action, args ...string) service {
	program, err := os.Executable()
	if err != nil {
		program = "registry"
	}
	return service{unit: unit, command: append([]string{program}, args...), onChange: onChange}
}

func (s service) commandLine() string {
	words := make([]string, len(s.command))
	for i, word := range s.command {
		words[i] = text.ShellWord(word)
	}
	return strings.Join(words, " ")
}

func (m *machine) hasUnit(ctx context.Context, s service) bool {
	return m.Root == "" && exists("/run/systemd/system") && systemctl(ctx, "cat", s.unit) == nil
}

func systemctl(ctx context.Context, args ...string) error {
	if out, err := exec.CommandContext(ctx, "systemctl", append([]string{"--no-ask-password"}, args...)...).CombinedOutput(); err != nil {
		return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out))
	}
	return nil
}

// property returns a property of the unit, or "" if systemd does not answer.
func (s service) property(ctx context.Context, name string) string {
	out, _ := exec.CommandContext(ctx, "systemctl", "show", "--property="+name, "--value", s.unit).Output()
	return string(bytes.TrimSpace(out))
}

// startArgs returns the arguments of systemctl. At boot, an application that precedes the unit may itself wait for the script that runs this
// command, so the order is ignored.
func (s service) startArgs(ctx context.Context) []string {
	args := []string{string(s.onChange), s.unit}
	if s.followsApplications && isBooting(ctx) {
		args = append(args, "--job-mode=ignore-dependencies")
	}
	return args
}

func isBooting(ctx context.Context) bool {
	state, _ := exec.CommandContext(ctx, "systemctl", "is-system-running").Output() // It fails in each state but "running".
	return slices.Contains([]string{"initializing", "starting"}, strings.TrimSpace(string(state)))
}

// start starts a service, or has the running one take up its files. With NoStart it says how.
func (m *machine) start(ctx context.Context, s service) error {
	switch hasUnit := m.hasUnit(ctx, s); {
	case m.NoStart && hasUnit:
		m.say("To start it: systemctl enable %s && systemctl restart %[1]s", s.unit)
	case m.NoStart:
		m.say("To start it: %s", s.commandLine())
	case hasUnit:
		return m.startUnit(ctx, s)
	default:
		return m.startInBackground(ctx, s)
	}
	return nil
}

func (m *machine) startUnit(ctx context.Context, s service) error {
	enableErr := systemctl(ctx, "enable", s.unit)
	err := systemctl(ctx, s.startArgs(ctx)...)
	if err != nil && s.reloadsPartly && s.onChange == reload && s.property(ctx, "ActiveState") == "active" {
		m.say("Warning: %s has an invalid file; read %s.", s.unit, m.logOf(ctx, s))
		err = nil
	}
	if err = errors.Join(enableErr, err); err != nil {
		return m.failed(ctx, s, err)
	}
	return nil
}

// failed adds to an error of a service where its log is.
func (m *machine) failed(ctx context.Context, s service, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return fmt.Errorf("%s is set up, but does not work: %w\nRead %s, and repeat this command", s.unit, err, m.logOf(ctx, s))
}

func (m *machine) logOf(ctx context.Context, s service) string {
	if m.hasUnit(ctx, s) {
		return `"journalctl -u ` + s.unit + `"`
	}
	return m.logFile(s)
}

func (m *machine) logFile(s service) string { return m.path("var/log", s.unit+".log") }
func (m *machine) pidFile(s service) string { return m.path("run", s.unit+".pid") }

// startInBackground starts a service in a session of its own, unless an earlier run has done that.
func (m *machine) startInBackground(ctx context.Context, s service) error {
	switch pid := m.pidOf(s); {
	case pid == 0:
	case s.onChange == keep:
		return nil
	case s.onChange == reload:
		return syscall.Kill(pid, syscall.SIGHUP)
	default:
		if err := m.stop(ctx, s, pid); err != nil {
			return err
		}
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(m.logFile(s)), 0o755), os.MkdirAll(filepath.Dir(m.pidFile(s)), 0o755)); err != nil {
		return err
	}
	log, err := os.OpenFile(m.logFile(s), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(s.command[0], s.command[1:]...) //nolint:noctx // It outlives this process.
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.Env = "/", log, log, withoutSettings(os.Environ())
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if u, ok := m.nodeUser(); ok {
		cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uint32(u.uid), Gid: uint32(u.gid)}
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("failed to start %s: %w", s.unit, err)
	}
	exited := new(atomic.Bool)
	m.exited[s.unit] = exited
	go func() {
		_ = cmd.Wait() // Its log says why it has exited.
		exited.Store(true)
	}()
	m.say("%s runs in the background without systemd (pid %d, log %s). It will not start at boot; its command is:\n  %s",
		s.unit, cmd.Process.Pid, m.logFile(s), s.commandLine())
	return atomicfile.WriteBytes(m.pidFile(s), []byte(strconv.Itoa(cmd.Process.Pid)+"\n"))
}

// stop ends a service that runs in the background.
func (m *machine) stop(ctx context.Context, s service, pid int) error {
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		return err
	}
	return await(ctx, 2*startTimeout, func() error { // An agent drains its entries first.
		if m.pidOf(s) != 0 {
			return fmt.Errorf("%s (pid %d) does not stop; kill it, and repeat this command", s.unit, pid)
		}
		return nil
	})
}

var errExited = errors.New("it has exited")

// checkRunning returns [errExited] with the end of the log, if a service that runs in the background has exited.
func (m *machine) checkRunning(ctx context.Context, s service) error {
	if m.runsInBackground(s) || m.hasUnit(ctx, s) {
		return nil
	}
	log, _ := os.ReadFile(m.logFile(s)) // Without a log there is no more to say.
	log = bytes.TrimSpace(log)
	return fmt.Errorf("%w: %s", errExited, log[bytes.LastIndexByte(log, '\n')+1:])
}

// runsInBackground reports whether a service has a process. One that this run has started is not looked up in /proc, where its command
// line is empty until the kernel has loaded the program.
func (m *machine) runsInBackground(s service) bool {
	if exited, started := m.exited[s.unit]; started {
		return !exited.Load()
	}
	return m.pidOf(s) != 0
}

// pidOf returns the process that an earlier run has started for a service, or 0.
func (m *machine) pidOf(s service) int {
	saved, _ := os.ReadFile(m.pidFile(s)) // Without the file there is no such process.
	pid, err := strconv.Atoi(strings.TrimSpace(string(saved)))
	if err != nil {
		return 0
	}
	cmdline, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // Another process may have the pid now.
	if !bytes.Contains(cmdline, []byte(strings.Join(s.command[len(s.command)-2:], "\x00"))) {
		return 0
	}
	return pid
}

// isRunning reports whether a process exists and is no zombie.
func isRunning(pid int) bool {
	cmdline, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // It is empty for both.
	return len(cmdline) > 0
}

// runsWithoutFlag reports whether a service still runs a program that lacks a flag, as an agent does between an upgrade and its restart.
// It searches the program and does not run it, because the service has fewer privileges than this process.
func (m *machine) runsWithoutFlag(ctx context.Context, s service, flag string) bool {
	pid := strconv.Itoa(m.pidOf(s))
	if m.hasUnit(ctx, s) {
		pid = s.property(ctx, "MainPID")
	}
	path := "/proc/" + pid + "/exe"
	running, err := os.Stat(path)
	own, _ := os.Stat("/proc/self/exe")
	if err != nil || os.SameFile(running, own) {
		return false
	}
	program, _ := os.ReadFile(path)
	isOurs := bytes.Contains(program, []byte("ROLLCALL_")) // A unit may start with a shell.
	return isOurs && !bytes.Contains(program, []byte(flag))
}

// withoutSettings removes the variables that were meant for this command: they would override the service's files, and one may hold a token.
// The result is never nil, which would give the service all variables.
func withoutSettings(environ []string) []string {
	return slices.DeleteFunc(append([]string{}, environ...), func(variable string) bool {
		return strings.HasPrefix(variable, "ROLLCALL_") || strings.HasPrefix(variable, "NOTIFY_SOCKET=")
	})
}
