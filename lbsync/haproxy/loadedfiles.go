package haproxy

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/internal/base/smallfile"
	"rollcall/lbsync/config"
	"rollcall/lbsync/haproxy/launch"
	"rollcall/lbsync/internal/procs"
)

// A loading is what HAProxy loads as a whole, as the running one does it: the operator's files in their order, with lbsync's among them.
type loading struct {
	check config.Command
	own   string
	files []string
	// asChecked is true if the check command names the same files.
	asChecked bool
	launch    launch.Launch
}

// findLoading asks how HAProxy was started. Where none has the operator's files that the check command names, the command says all.
func findLoading(own string, check config.Command) loading {
	if abs, err := filepath.Abs(own); err == nil {
		own = abs
	}
	l := loading{check: check, own: launch.RealPath(own)}
	named := launch.Expand(procs.FlagValues(check.WithFile(own), "-f"), own)
	l.files = unique(named)
	others := l.others()
	for _, one := range launch.Find() {
		running := unique(launch.Expand(one.Configs, own))
		hasOwn := slices.Contains(running, l.own)
		if len(running) == 0 && l.launch.From == "" {
			l.launch = one // It can tell why its variables are not known.
		}
		hasOthers := !slices.ContainsFunc(others, func(path string) bool { return !slices.Contains(running, path) })
		if !hasOwn && (!hasOthers || len(others) == 0) {
			continue
		}
		l.launch = one
		if hasOthers && slices.Contains(named, l.own) {
			l.files = unique(append(running, l.own)) // It is loaded last if HAProxy does not know it yet.
		}
		if hasOwn {
			break
		}
	}
	l.asChecked = slices.Equal(l.files, named)
	return l
}

// unique leaves the first of equal texts.
func unique(all []string) (found []string) {
	for _, one := range all {
		if !slices.Contains(found, one) {
			found = append(found, one)
		}
	}
	return found
}

// all returns the files with lbsync's.
func (l loading) all() []string { return unique(append(slices.Clone(l.files), l.own)) }

// others returns the operator's files.
func (l loading) others() []string {
	return slices.DeleteFunc(slices.Clone(l.files), func(path string) bool { return path == l.own })
}

// before returns the operator's files that HAProxy loads before lbsync's.
func (l loading) before() []string {
	if i := slices.Index(l.files, l.own); i >= 0 {
		return l.files[:i]
	}
	return l.files
}

// command returns the command that checks a candidate in the place of lbsync's file. If the check command names a directory with that file,
// or leaves out files that HAProxy loads, all files are named one by one.
func (l loading) command(candidate string) config.Command {
	if l.asChecked {
		return l.check.WithFile(candidate)
	}
	first := slices.Index(l.check, "-f")
	command := slices.Clone(l.check[:first])
	for _, path := range l.files {
		if path == l.own {
			path = candidate
		}
		command = append(command, "-f", path)
	}
	for i := first; i < len(l.check); i++ {
		if l.check[i] == "-f" {
			i++ // Its path follows.
			continue
		}
		command = append(command, l.check[i])
	}
	return command
}

// variables returns what HAProxy has for the variables that the files use, see [launch.Launch.Variables].
func (l loading) variables(candidate string) (values []string, err error) {
	var all strings.Builder
	for _, path := range append(l.others(), candidate) {
		text, _ := smallfile.ReadBalancer(path) // HAProxy itself says what is wrong with the file.
		if launch.MayHaveVariables(text) {
			all.Write(text)
		}
	}
	return l.launch.Variables(all.String())
}

// SetVariables gives this process the variables that a file of the operator's uses, with the values that the HAProxy has which loads the
// file. Then a check by HAProxy and lbsync read the file as that one does. What is set here already stays.
func SetVariables(path string) {
	l, ok := launch.Of(path)
	if !ok {
		return
	}
	text, _ := smallfile.ReadBalancer(path) // HAProxy itself says what is wrong with the file.
	values, _ := l.Variables(string(text))  // HAProxy says what it does not like about a missing one.
	for _, one := range values {
		name, value, _ := strings.Cut(one, "=")
		if _, isSet := os.LookupEnv(name); !isSet {
			_ = os.Setenv(name, value) // HAProxy has it, so it is good.
		}
	}
}
