package procs

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"rollcall/lbsync/internal/paths"
)

// Arguments returns the command line of a process, the program first.
func (p Process) Arguments() []string {
	args, _ := p.list("cmdline") // A process that has ended has none.
	return args
}

// FlagValues returns what follows a flag such as -f in a command line, each time.
func FlagValues(args []string, flag string) (values []string) {
	for i, arg := range args {
		if i > 0 && args[i-1] == flag {
			values = append(values, arg)
		}
	}
	return values
}

// Environment returns the variables with which a process was started, as NAME=VALUE. It takes root's rights, or those of the same user.
func (p Process) Environment() ([]string, error) {
	return p.list("environ")
}

func (p Process) path(name string) string { return filepath.Join("/proc", strconv.Itoa(p.PID), name) }

// list reads texts that end with a zero.
func (p Process) list(name string) ([]string, error) {
	text, err := os.ReadFile(p.path(name))
	if err != nil || len(text) == 0 {
		return nil, err
	}
	return strings.Split(strings.TrimSuffix(string(text), "\x00"), "\x00"), nil
}

// IsTrusted tells whether a process belongs to root or to this user. Others may call theirs as they like.
func (p Process) IsTrusted() bool {
	info, err := os.Stat(p.path(""))
	if err != nil {
		return false
	}
	stat, known := info.Sys().(*syscall.Stat_t)
	return known && (stat.Uid == 0 || int(stat.Uid) == os.Geteuid())
}

// Abs returns an absolute path as a process means it.
func (p Process) Abs(path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	dir, err := os.Readlink(p.path("cwd"))
	if err != nil {
		return path
	}
	return filepath.Join(dir, path)
}

// SeesFile tells whether a path leads a process to the same file as this one. A process in a container has other files under the same
// names. known is false if that cannot be found out, which takes the rights of [Process.Environment].
func (p Process) SeesFile(path string) (same, known bool) {
	if _, err := os.Stat(p.path("root/")); err != nil {
		return false, false
	}
	return paths.AreSame(path, p.path("root")+"/"+path), true
}

// Unit returns the name of the systemd unit that a process belongs to, such as haproxy.service; empty for none.
func (p Process) Unit() string {
	text, _ := os.ReadFile(p.path("cgroup")) // Without an answer, there is none.
	return unitOf(string(text))
}

// unitOf reads a list of control groups, one a line.
func unitOf(groups string) string {
	for line := range strings.Lines(groups) {
		if name := filepath.Base(strings.TrimSpace(line)); strings.HasSuffix(name, ".service") {
			return name
		}
	}
	return ""
}
