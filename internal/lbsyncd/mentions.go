package lbsyncd

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/route"
	"rollcall/lbsync/config"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/haproxy/launch"
	"rollcall/lbsync/nginx"
)

// mentions are the words by which load balancers may refer to services. Rules, variables and maps can all do that, so each word of the
// operator's files counts. A word too many only keeps an empty backend.
type mentions struct {
	words map[string]bool
	// inPart is true if a template may make longer names from those of services.
	inPart bool
	// skipped are the files that are read already, or that lbsync writes.
	skipped map[string]bool
	// included are the files that others refer to.
	included map[string]bool
}

var (
	wordForm       = regexp.MustCompile(`[\w-]+`)
	commentLine    = regexp.MustCompile(`(?m)^\s*#.*`)
	defaultBackend = regexp.MustCompile(`(?m)^\s*default_backend\s.*`)
	// otherFile matches an include of nginx, and a map of HAProxy.
	otherFile = regexp.MustCompile(`(?m)(?:(?:^|[;{}])\s*include\s+|\bmap\w*\()["']?(\w+@)?([^\s"',;)]+)`)
)

// readMentions reads the files of all targets. It fails if one cannot be read.
func readMentions(cfg *config.Config) (*mentions, error) {
	m := &mentions{words: map[string]bool{}, skipped: map[string]bool{}, included: map[string]bool{}}
	var errs []error
	for _, t := range cfg.Targets {
		file, _ := t.Paths()
		errs = append(errs, m.readOwn(file))
		if h, is := t.(*haproxy.Settings); is && h.RoutesMap != "" {
			errs = append(errs, m.readOwn(h.RoutesMap))
		}
	}
	for _, t := range cfg.Targets {
		files, err := operatorFiles(t)
		if _, template := t.Paths(); template != "" {
			files, m.inPart = append(files, template), true
		}
		for _, file := range files {
			errs = append(errs, m.read(file, filepath.Dir(file)))
		}
		if n, is := t.(*nginx.Settings); is && !m.included[launch.RealPath(n.Config)] {
			err = fmt.Errorf("%s does not include %s; name your nginx.conf with -c in the check command", files[0], n.Config)
		}
		errs = append(errs, err)
	}
	for _, s := range cfg.Services {
		for _, lines := range s.Extra {
			m.add(lines)
		}
	}
	return m, errors.Join(errs...)
}

// operatorFiles returns the main files of a target's load balancer.
func operatorFiles(t config.Target) ([]string, error) {
	switch t := t.(type) {
	case *nginx.Settings:
		words := config.Command(strings.Fields(strings.Join(slices.Concat(t.Check, t.Reload), " "))) // A shell's script is one argument.
		files := slices.DeleteFunc(valuesOf("-c", words), func(file string) bool { return filepath.Ext(file) != ".conf" })
		return append(files, "/etc/nginx/nginx.conf")[:1], nil
	case *haproxy.Settings:
		running, _ := launch.Of(t.Config)
		files := launch.Expand(append(valuesOf("-f", t.Check.WithFile(t.Config)), running.Configs...), t.Config)
		files = slices.DeleteFunc(files, func(file string) bool { return file == launch.RealPath(t.Config) })
		if len(files) == 0 && t.Bind == "" && t.Template == "" {
			return nil, fmt.Errorf("%s: the check command does not name your haproxy.cfg with -f", t.Config)
		}
		return files, nil
	}
	return nil, nil
}

func valuesOf(flag string, command config.Command) (values []string) {
	for i := 1; i < len(command); i++ {
		if command[i-1] == flag {
			values = append(values, command[i])
		}
	}
	return values
}

// readOwn takes the default backend and the routes from a file of lbsync's. The registry may have lost these routes.
func (m *mentions) readOwn(file string) error {
	m.skipped[launch.RealPath(file)] = true
	text, err := smallfile.ReadBalancer(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, line := range defaultBackend.FindAll(text, -1) {
		m.add(string(line))
	}
	for _, rule := range route.ReadComments(text) {
		m.add(rule.Target.String())
	}
	return err
}

// read takes the words of a file, and of those that it refers to. Relative paths begin at dir.
func (m *mentions) read(file, dir string) error {
	if file = launch.RealPath(file); m.skipped[file] {
		return nil
	}
	m.skipped[file] = true
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return err
	}
	raw, err := smallfile.ReadBalancer(file)
	text := commentLine.ReplaceAllString(string(raw), "")
	m.add(text)
	for _, match := range otherFile.FindAllStringSubmatch(text, -1) {
		pattern := strings.ReplaceAll(match[2], "[!", "[^")
		if !filepath.IsAbs(pattern) {
			pattern = filepath.Join(dir, pattern)
		}
		others, findErr := findFiles(pattern)
		if match[1] == "" { // A map such as opt@FILE may be missing.
			err = errors.Join(err, findErr)
		}
		for _, other := range others {
			m.included[launch.RealPath(other)] = true
			err = errors.Join(err, m.read(other, dir))
		}
	}
	return err
}

// findFiles is [filepath.Glob] that fails for a missing file and for a directory that may not be read.
func findFiles(pattern string) ([]string, error) {
	if !strings.ContainsAny(pattern, "*?[") {
		if _, err := os.Stat(pattern); err != nil {
			return nil, err
		}
	} else if _, err := os.ReadDir(filepath.Dir(pattern)); errors.Is(err, fs.ErrPermission) {
		return nil, err
	}
	return filepath.Glob(pattern)
}

func (m *mentions) add(text string) {
	for _, word := range wordForm.FindAllString(strings.ToLower(text), -1) { // nginx ignores the case.
		m.words[word] = true
	}
}

func (m *mentions) has(name string) bool {
	if m.inPart {
		for word := range m.words {
			if strings.Contains(word, name) {
				return true
			}
		}
	}
	return m.words[name]
}
