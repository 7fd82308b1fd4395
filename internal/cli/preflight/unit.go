package preflight

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"rollcall/internal/base/smallfile"
)

// A unit has the properties of a systemd service, with its drop-ins applied. A property can have several values.
type unit struct{ properties map[string][]string }

// showUnit asks systemd. It returns nil if systemd does not run, or does not have the unit.
func showUnit(ctx context.Context, name string) *unit {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, "systemctl", "show", name).Output()
	if u := parseUnit(string(out)); err == nil && u.get("LoadState") == "loaded" {
		return u
	}
	return nil
}

// parseUnit reads the output of "systemctl show".
func parseUnit(text string) *unit {
	u := &unit{properties: map[string][]string{}}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		u.properties[name] = append(u.properties[name], value)
	}
	return u
}

func (u *unit) get(name string) string     { return strings.Join(u.properties[name], " ") }
func (u *unit) words(name string) []string { return strings.Fields(u.get(name)) }

// plainCommand matches a command that takes all settings from a file.
var plainCommand = regexp.MustCompile(`argv\[\]=\S*/registry \w+ --config[= ](\S+)(?: --log-[a-z]+[= ]\w+)* ;`)

// runsOnly reports whether the unit takes its settings from this file, and has no rights or mounts that a check cannot imitate.
func (u *unit) runsOnly(config string) bool {
	found := plainCommand.FindStringSubmatch(u.get("ExecStart"))
	if found == nil || u.get("DynamicUser") == "yes" || strings.Contains(u.get("Environment"), "/run/credentials/") {
		return false
	}
	for _, name := range []string{"AmbientCapabilities", "BindPaths", "BindReadOnlyPaths", "RootDirectory", "RootImage"} {
		if u.get(name) != "" {
			return false
		}
	}
	a, errA := os.Stat(found[1])
	b, errB := os.Stat(config)
	return errA == nil && errB == nil && os.SameFile(a, b)
}

func (u *unit) workingDir() string {
	return cmp.Or(strings.TrimLeft(u.get("WorkingDirectory"), "-!"), "/")
}

// assignment matches one of the unit's Environment. systemctl quotes those with spaces.
var assignment = regexp.MustCompile(`"[^"]*"|\S+`)

// variables returns the unit's environment. Its files win, as in systemd.
func (u *unit) variables() map[string]string {
	lines := assignment.FindAllString(u.get("Environment"), -1)
	for _, file := range u.properties["EnvironmentFiles"] {
		path, _, _ := strings.Cut(file, " (")
		text, _ := smallfile.Read(path) // They are optional.
		lines = append(lines, strings.Split(strings.ReplaceAll(string(text), "\\\n", ""), "\n")...)
	}
	variables := map[string]string{}
	for _, line := range lines {
		if name, value, ok := strings.Cut(unquote(line), "="); ok {
			variables[strings.TrimSpace(name)] = unquote(value)
		}
	}
	return variables
}

func unquote(text string) string {
	text = strings.TrimSpace(text)
	if len(text) > 1 && (text[0] == '"' || text[0] == '\'') && text[len(text)-1] == text[0] {
		return text[1 : len(text)-1]
	}
	return text
}

// ownDirs are those that systemd creates for the unit.
func (u *unit) ownDirs() (dirs []string) {
	for name, parent := range map[string]string{"State": "/var/lib", "Logs": "/var/log", "Cache": "/var/cache", "Runtime": "/run"} {
		for _, dir := range u.words(name + "Directory") {
			dirs = append(dirs, filepath.Join(parent, dir))
		}
	}
	return dirs
}

// prepares reports whether a path is in a directory that systemd will create, or hand over to the present user with all its content.
func (u *unit) prepares(path string) bool {
	return slices.ContainsFunc(u.ownDirs(), func(dir string) bool {
		info, err := os.Stat(dir)
		return isIn(path, dir) && (err != nil || int(info.Sys().(*syscall.Stat_t).Uid) != os.Geteuid())
	})
}

func isIn(path string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool {
		return strings.HasPrefix(filepath.Clean(path)+"/", strings.TrimRight(strings.TrimLeft(dir, "-+"), "/")+"/")
	})
}

// checkSandbox refuses paths that the unit hides or makes read-only.
func (u *unit) checkSandbox(n Needs) error {
	hidden := each(n.Reads, func(path string) error {
		path = u.resolve(path)
		if u.get("PrivateTmp") == "yes" && isIn(path, "/tmp", "/var/tmp") {
			return fmt.Errorf("%s cannot see %s (PrivateTmp): move it to /etc/rollcall", u.get("Id"), path)
		}
		return u.checkHome(path)
	})
	return errors.Join(hidden, each(slices.Concat(n.Dirs, n.Logs), func(path string) error {
		path = u.resolve(path)
		open := slices.Concat(u.ownDirs(), u.words("ReadWritePaths"), []string{"/dev", "/proc"})
		if u.get("PrivateTmp") == "yes" {
			open = append(open, "/tmp", "/var/tmp")
		}
		if u.get("ProtectHome") == "no" { // ProtectSystem does not cover them.
			open = append(open, homeDirs...)
		}
		for _, dir := range slices.Clone(open) {
			open = append(open, u.resolve(strings.TrimLeft(dir, "-+")))
		}
		if u.get("ProtectSystem") == "strict" && !isIn(path, open...) {
			return fmt.Errorf("%s is read-only for %s (ProtectSystem): add its directory to ReadWritePaths with \"systemctl edit\"", path, u.get("Id"))
		}
		return u.checkHome(path)
	}))
}

var homeDirs = []string{"/root", "/home", "/run/user"}

func (u *unit) checkHome(path string) error {
	if u.get("ProtectHome") == "yes" && isIn(path, homeDirs...) {
		return fmt.Errorf("%s cannot see %s (ProtectHome): move it out of the home directory", u.get("Id"), path)
	}
	return nil
}

// resolve returns where a path leads for the unit.
func (u *unit) resolve(path string) string {
	if !filepath.IsAbs(path) {
		path = filepath.Join(u.workingDir(), path)
	}
	if isIn(path, "/dev") { // /dev/stdout leads somewhere else for each process.
		return path
	}
	parent := existing(path)
	if target, err := filepath.EvalSymlinks(parent); err == nil {
		return filepath.Join(target, strings.TrimPrefix(path, parent))
	}
	return path
}
