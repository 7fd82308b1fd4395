// Package launch finds out how HAProxy was started: with which files, and with which variables. It asks the running process. If that does
// not tell all, or if none runs, it reads the files of HAProxy's service.
package launch

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rollcall/lbsync/internal/procs"
)

// A Launch is how one HAProxy was started, or would be.
type Launch struct {
	// From says where this is from: a process, or the file of a unit.
	From string
	// Args are HAProxy's arguments.
	Args []string
	// Configs are the files and directories among them that have the configuration, as absolute paths. There are none if they may be
	// those of a container.
	Configs []string
	// variables are those of HAProxy's environment. unread says why they are not known; nil if they are.
	variables map[string]string
	unread    error
}

// Find returns how each HAProxy on this machine was started. If none runs, it returns how the service would start it, if there is one.
func Find() []Launch {
	all := procs.Named(isHAProxy)
	found := ofMasters(all)
	if len(found) == 0 && len(all) > 0 { // A master may have forked its first worker and executed itself since the list was read.
		found = ofMasters(procs.Named(isHAProxy))
	}
	if len(found) > 0 {
		return found
	}
	if u, ok := readUnit(unitDirs, "haproxy.service"); ok {
		found = append(found, u.launch())
	}
	return found
}

// ofMasters returns how the masters among HAProxy's processes were started.
func ofMasters(all []procs.Process) (found []Launch) {
	for _, master := range all {
		if isWorker := slices.ContainsFunc(all, func(m procs.Process) bool { return m.PID == master.Parent }); isWorker {
			continue
		}
		// A master executes itself again after each start and reload, and shows no arguments meanwhile. Its workers have the same.
		workers := slices.DeleteFunc(slices.Clone(all), func(p procs.Process) bool { return p.Parent != master.PID })
		for _, p := range append([]procs.Process{master}, workers...) {
			if OnlyChecks(p) || !p.IsTrusted() {
				continue
			}
			if l, ok := ofProcess(p); ok {
				found = append(found, l)
				break
			}
		}
	}
	return found
}

// Of returns how the HAProxy was started that loads a file or a directory, or any HAProxy for an empty path.
func Of(path string) (l Launch, ok bool) {
	for _, l := range Find() {
		if path == "" || slices.Contains(l.Configs, path) || slices.Contains(Expand(l.Configs, ""), RealPath(path)) {
			return l, true
		}
	}
	return l, false
}

// IsHAProxy tells whether a process has one of HAProxy's names.
func IsHAProxy(p procs.Process) bool { return isHAProxy(p.Name) }

func isHAProxy(name string) bool {
	return name == "haproxy" || strings.HasPrefix(name, "haproxy-") || strings.HasPrefix(name, "hapee")
}

// OnlyChecks tells whether an HAProxy checks a configuration, and does not serve.
func OnlyChecks(p procs.Process) bool { return slices.Contains(strings.Fields(p.Title), "-c") }

// ofProcess returns how a process was started. It leaves out one that provably has other files under the same names.
func ofProcess(p procs.Process) (l Launch, ok bool) {
	args := p.Arguments()
	if len(args) < 2 {
		return l, false
	}
	l = Launch{From: fmt.Sprintf("process %d", p.PID), Args: args[1:]}
	for _, path := range configs(l.Args) {
		l.Configs = append(l.Configs, p.Abs(path))
	}
	if len(l.Configs) == 0 {
		return l, false
	}
	u, hasUnit := readUnit(unitDirs, p.Unit())
	same, known := p.SeesFile(l.Configs[0])
	if known && !same {
		return l, false
	}
	if !known && !hasUnit {
		l.Configs = nil
	}
	environment, err := p.Environment()
	switch {
	case err == nil:
		l.variables = map[string]string{}
		for _, one := range environment {
			name, value, _ := strings.Cut(one, "=")
			l.variables[name] = value
		}
	case hasUnit:
		l.variables, l.unread = u.variables, u.unread
	default:
		l.unread = fmt.Errorf("failed to read the environment of the HAProxy process: %w", err)
	}
	return l, true
}

// configs returns the paths among HAProxy's arguments that have the configuration.
func configs(args []string) []string {
	if i := slices.Index(args, "--"); i >= 0 {
		return append(procs.FlagValues(args[:i], "-f"), args[i+1:]...)
	}
	return procs.FlagValues(args, "-f")
}

// Expand returns the files that HAProxy loads for some paths: of a directory, those that end in .cfg, sorted. The file also counts as one
// that is there. Symbolic links are followed, so that each file has one name.
func Expand(paths []string, also string) (files []string) {
	for _, path := range paths {
		if info, err := os.Stat(path); err != nil || !info.IsDir() {
			files = append(files, RealPath(path))
			continue
		}
		inside, _ := filepath.Glob(filepath.Join(path, "*.cfg")) // The only error is a bad pattern, and then HAProxy finds none, too.
		if filepath.Dir(also) == filepath.Clean(path) && strings.HasSuffix(also, ".cfg") && !slices.Contains(inside, also) {
			inside = append(inside, also)
			slices.Sort(inside)
		}
		for _, file := range inside {
			if filepath.Base(file)[0] != '.' {
				files = append(files, RealPath(file))
			}
		}
	}
	return files
}

// RealPath follows symbolic links, so that each file has one name.
func RealPath(path string) string {
	if found, err := filepath.EvalSymlinks(path); err == nil {
		return found
	}
	return filepath.Clean(path)
}

// variableForm matches the places at which a configuration uses a variable.
var variableForm = regexp.MustCompile(`(?:\$\{?|\b(?:env|defined)\()([A-Za-z_][A-Za-z0-9_]*)`)

// MayHaveVariables tells whether a file has to be searched for variables. That takes long for thousands of servers.
func MayHaveVariables(configuration []byte) bool {
	return slices.ContainsFunc([]string{"$", "env(", "defined("}, func(sign string) bool { return bytes.Contains(configuration, []byte(sign)) })
}

// Variables returns what HAProxy has for the variables that a configuration uses, as NAME=VALUE. The error names those that have no value
// here and may have one there.
func (l Launch) Variables(configuration string) (values []string, err error) {
	var unknown []string
	for _, found := range variableForm.FindAllStringSubmatch(configuration, -1) {
		name := found[1]
		if value, ok := l.variables[name]; ok {
			values = append(values, name+"="+value)
		} else if _, here := os.LookupEnv(name); !here && !slices.Contains(unknown, name) {
			unknown = append(unknown, name)
		}
	}
	reason := l.unread
	if l.From == "" {
		reason = errors.New("found no running HAProxy and no systemd unit that uses these files")
	}
	if len(unknown) > 0 && reason != nil {
		err = fmt.Errorf("the configuration uses %s, which is not set here: %w", strings.Join(unknown, ", "), reason)
	}
	return values, err
}
