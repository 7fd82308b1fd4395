package launch

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/base/smallfile"
)

// unitDirs are where systemd looks for units. Of two files with the same name, the first counts.
var unitDirs = []string{"/etc/systemd/system", "/run/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"}

// A unit is how a service of systemd starts HAProxy.
type unit struct {
	path      string
	command   string
	variables map[string]string
	files     []string // EnvironmentFile=
	// unread says which file with variables cannot be read.
	unread error
}

// readUnit reads a unit with its drop-ins.
func readUnit(dirs []string, name string) (u unit, ok bool) {
	base, instance := name, ""
	if before, after, isInstance := strings.Cut(name, "@"); isInstance {
		base, instance = before+"@.service", strings.TrimSuffix(after, ".service")
	}
	dropIns := map[string]string{} // by name
	for _, dir := range slices.Backward(dirs) {
		if path := filepath.Join(dir, base); name != "" && isFile(path) {
			u.path = path
		}
		inside, _ := filepath.Glob(filepath.Join(dir, base+".d", "*.conf")) // The pattern is good.
		for _, path := range inside {
			dropIns[filepath.Base(path)] = path
		}
	}
	if u.path == "" {
		return u, false
	}
	u.variables = map[string]string{}
	paths := []string{u.path}
	for _, name := range slices.Sorted(maps.Keys(dropIns)) {
		paths = append(paths, dropIns[name])
	}
	for _, path := range paths {
		text, err := smallfile.Read(path)
		if err != nil {
			u.unread = errors.Join(u.unread, err)
		}
		u.read(strings.NewReplacer("\\\n", " ", "%i", instance, "%%", "%").Replace(string(text)))
	}
	u.readVariables()
	return u, true
}

func isFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// read takes the settings of one file. An empty one takes back those before it.
func (u *unit) read(text string) {
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		value = strings.TrimSpace(value)
		switch strings.TrimSpace(key) {
		case "ExecStart":
			u.command = value
		case "Environment":
			if value == "" {
				clear(u.variables)
			}
			for _, word := range split(value) {
				name, value, _ := strings.Cut(word, "=")
				u.variables[name] = value
			}
		case "EnvironmentFile":
			if u.files = append(u.files, value); value == "" {
				u.files = nil
			}
		}
	}
}

// readVariables reads the files with variables, which win over the unit's own.
func (u *unit) readVariables() {
	for _, path := range u.files {
		path, optional := strings.CutPrefix(path, "-")
		text, err := smallfile.Read(path)
		if err != nil && (!optional || !errors.Is(err, fs.ErrNotExist)) {
			u.unread = errors.Join(u.unread, err)
		}
		for line := range strings.Lines(strings.ReplaceAll(string(text), "\\\n", "")) {
			name, value, ok := strings.Cut(strings.TrimSpace(line), "=")
			if ok && !strings.ContainsAny(name, "#; \t") {
				u.variables[name] = strings.Join(split(value), " ")
			}
		}
	}
}

// word matches a word of a command. Quotes protect spaces.
var word = regexp.MustCompile(`(?:\\.|"(?:\\.|[^"\\])*"|'[^']*'|[^\s"'\\])+`)

// split cuts a command into words without quotes.
func split(command string) []string {
	words := word.FindAllString(command, -1)
	for i, one := range words {
		words[i] = quote.ReplaceAllString(one, "$1$2$3")
	}
	return words
}

// quote matches what stands in quotes or behind a backslash.
var quote = regexp.MustCompile(`"((?:\\.|[^"\\])*)"|'([^']*)'|\\(.)`)

// launch returns how the unit starts HAProxy. A variable that is a word of its own may stand for several.
func (u unit) launch() Launch {
	l := Launch{From: u.path, variables: u.variables, unread: u.unread}
	for i, one := range split(u.command) {
		name, isVariable := strings.CutPrefix(one, "$")
		switch {
		case i == 0: // The program.
		case isVariable && !strings.HasPrefix(name, "{"):
			l.Args = append(l.Args, split(u.variables[name])...)
		default:
			l.Args = append(l.Args, os.Expand(one, func(name string) string { return u.variables[name] }))
		}
	}
	l.Configs = configs(l.Args)
	if l.unread != nil {
		l.unread = fmt.Errorf("%s: %w", u.path, l.unread)
	}
	return l
}
