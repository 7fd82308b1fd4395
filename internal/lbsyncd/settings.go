package lbsyncd

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/base/yamlfile"
	"rollcall/lbsync"
	"rollcall/lbsync/balancers"
	"rollcall/lbsync/config"
)

// settingsInterval is how often a packaged lbsync looks at its settings. It cannot rely on SIGHUP, because "systemctl reload" sends none
// for an invalid file.
const settingsInterval = time.Second

// settings are lbsync.yaml and its templates on the disk. Only one goroutine uses them.
type settings struct {
	path    string
	options []config.Option
	adopt   bool
	home    home
	ticks   <-chan time.Time // when to look at the files; nil for never

	templates []string // of the latest file that was parsed
	seen      string   // the contents at the latest look
	judged    string   // the contents that were last loaded or checked
}

// read returns the text of lbsync.yaml, which the caller loads or checks.
func (f *settings) read() ([]byte, error) {
	text, err := yamlfile.Read(f.path)
	f.judged = f.withTemplates(text, err)
	if err != nil {
		return nil, &unreadableError{err}
	}
	cfg, err := f.parse(text)
	if err != nil {
		return nil, err
	}
	f.templates = nil
	for _, t := range cfg.Targets {
		if _, template := t.Paths(); template != "" {
			f.templates = append(f.templates, template)
		}
	}
	f.judged = f.withTemplates(text, nil)
	return text, nil
}

func (f *settings) parse(text []byte) (*config.Config, error) {
	cfg, err := balancers.Parse(f.path, text, f.options...)
	if err != nil {
		return nil, err
	}
	cfg.DefaultStateDir = string(f.home)
	return cfg, nil
}

// hadTargets reports whether the last good settings have a load balancer.
func (f *settings) hadTargets() bool {
	text, err := f.home.lastGood()
	if err != nil {
		return false
	}
	cfg, err := f.parse(text)
	return err == nil && len(cfg.Targets) > 0
}

// contents returns a text that changes with any of the files.
func (f *settings) contents() string { return f.withTemplates(yamlfile.Read(f.path)) }

func (f *settings) withTemplates(text []byte, err error) string {
	var all strings.Builder
	fmt.Fprintf(&all, "%s %v", text, err)
	for _, template := range f.templates {
		text, err := smallfile.ReadBalancer(template)
		fmt.Fprintf(&all, "%s %v", text, err)
	}
	return all.String()
}

// haveChanged reports whether two looks in a row have found the same new contents. A single one may find half a file.
func (f *settings) haveChanged() bool {
	previous := f.seen
	f.seen = f.contents()
	return f.seen == previous && f.seen != f.judged
}

// isBeingEdited reports whether the latest look has found contents that were neither loaded nor checked.
func (f *settings) isBeingEdited() bool { return f.seen != f.judged }

// check returns why a reload would fail. It changes nothing and runs no command.
func (f *settings) check(directories func(prefix string) []string, needsTarget bool) error {
	text, err := f.read()
	if err != nil {
		return err
	}
	cfg, err := f.parse(text)
	if err != nil {
		return err
	}
	if needsTarget && len(cfg.Targets) == 0 {
		return errLastTarget
	}
	cfg.Expand(directories)
	o := lbsync.Options{Adopt: f.adopt}
	for _, conf := range cfg.Targets {
		_, template := conf.Paths()
		t, err := conf.(lbsync.Opener).Open(template, cfg.Services)
		if err != nil {
			return inTemplate(template, err)
		}
		o.Targets = append(o.Targets, t)
	}
	syncer, err := lbsync.New(cfg, o)
	if err != nil {
		return err
	}
	return syncer.CheckFiles()
}

// An unreadableError says that lbsync.yaml itself could not be read.
type unreadableError struct{ err error }

func (e *unreadableError) Error() string { return "lbsync configuration: " + e.err.Error() }
func (e *unreadableError) Unwrap() error { return e.err }

// templateLine matches the line in an error of text/template.
var templateLine = regexp.MustCompile(`template: [^:]*(:\d+):`)

// describe says for the registry where a fault is; empty for nil. It never quotes the error, which may quote a secret from the file.
func (f *settings) describe(err error) string {
	if err == nil {
		return ""
	}
	path, _ := filepath.Abs(f.path) // It fails only without a working directory.
	if e, is := errors.AsType[*yamlfile.Error](err); is && e.Line > 0 {
		return fmt.Sprintf("%s:%d is invalid", path, e.Line)
	}
	if e, is := errors.AsType[*templateError](err); is {
		if line := templateLine.FindStringSubmatch(e.Error()); line != nil {
			return "the template " + e.path + line[1] + " is invalid"
		}
		return "the template " + e.path + " is invalid or missing"
	}
	if e, is := errors.AsType[*removalError](err); is {
		return path + " " + e.Error()
	}
	cause := ""
	if errno, is := errors.AsType[syscall.Errno](err); is {
		cause = " (" + errno.Error() + ")"
	}
	switch {
	case errors.As(err, new(*unreadableError)):
		return path + " cannot be read" + cause
	case errors.As(err, new(*net.OpError)):
		return "the listen address in " + path + " cannot be used" + cause
	case errors.As(err, new(*fs.PathError)):
		return path + " names a file that cannot be read" + cause
	case errors.Is(err, lbsync.ErrForeign):
		return path + " names a file that lbsync did not write"
	}
	return path + " is invalid"
}
