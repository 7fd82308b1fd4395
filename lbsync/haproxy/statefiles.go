package haproxy

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/lbsync/internal/haproxyconf"
)

// loadState is the keyword by which a backend takes the states of its servers from a file when HAProxy starts or reloads.
const loadState = "load-server-state-from-file"

// stateSettings are what a configuration says about files of server states.
type stateSettings struct {
	base, global string
	// defaults are the arguments of loadState by the names of defaults sections. The latest section has the empty name, too.
	defaults map[string]string
	// backends are the files by the backends that load them; empty for the global one.
	backends map[string]string
}

// readStateSettings reads the files in HAProxy's order.
func readStateSettings(files []string) stateSettings {
	s := stateSettings{defaults: map[string]string{}, backends: map[string]string{}}
	for _, section := range haproxyconf.Read(files).Sections {
		s.add(section)
	}
	return s
}

func (s *stateSettings) add(section *haproxyconf.Section) {
	switch load := lastArgument(section.Effective(), loadState); {
	case section.Kind() == "global":
		s.base = cmp.Or(lastArgument(section.Lines, "server-state-base"), s.base)
		s.global = cmp.Or(s.global, lastArgument(section.Lines, "server-state-file"))
	case section.Kind() == "defaults":
		s.defaults[""], s.defaults[section.Name()] = load, load
	case section.IsBackend() && load == "global":
		s.backends[section.Name()] = ""
	case section.IsBackend() && load == "local":
		s.backends[section.Name()] = localStateFile(section)
	}
}

func localStateFile(backend *haproxyconf.Section) string {
	if name := lastArgument(backend.Lines, "server-state-file-name"); name != "" && name != "use-backend-name" {
		return name
	}
	return backend.Name()
}

// lastArgument returns the first argument of the last line with a keyword, or "".
func lastArgument(lines []haproxyconf.Line, keyword string) (argument string) {
	for _, l := range lines {
		if l.Words[0] == keyword {
			argument = strings.Trim(l.Argument(), `"'`)
		}
	}
	return argument
}

// files returns the backends by the paths that they load. variables are HAProxy's, as NAME=VALUE.
func (s *stateSettings) files(variables []string) map[string][]string {
	expand := func(path string) string {
		return os.Expand(path, func(name string) string {
			if i := slices.IndexFunc(variables, func(one string) bool { return strings.HasPrefix(one, name+"=") }); i >= 0 {
				return variables[i][len(name)+1:]
			}
			return "$" + name
		})
	}
	files := map[string][]string{}
	for backend, name := range s.backends {
		path := expand(cmp.Or(name, s.global))
		if path == "" {
			continue
		}
		if !filepath.IsAbs(path) {
			path = filepath.Join(expand(s.base), path)
		}
		files[path] = append(files[path], backend)
	}
	return files
}

// withoutSavedStates keeps a backend from loading a state file, whose states and weights may be older than the registry's. inherited is
// the argument of loadState in its defaults. A backend with servers of the operator's needs the file for these.
func withoutSavedStates(lines []string, inherited string) []string {
	for _, line := range lines {
		switch words := haproxyconf.Words(line); {
		case len(words) == 0:
		case words[0] == "server", words[0] == "server-template":
			return lines
		case words[0] == loadState:
			inherited = haproxyconf.After(words, loadState)
		}
	}
	if inherited == "" || inherited == "none" {
		return lines
	}
	return append(slices.Clip(lines), loadState+" none")
}
