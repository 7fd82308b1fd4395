package haproxycerts

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"rollcall/internal/base/atomicfile"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/haproxyconf"
)

const (
	// FrontendHeader begins the file that "registry join" writes.
	FrontendHeader = "# Frontend created by Rollcall."
	// Promise is what that line says about lbsync.
	Promise = "lbsync adds only the lines for HTTPS."
	// strictPromise is in the files of releases without HTTPS.
	strictPromise = "lbsync never changes it."

	blockHeader = `# HTTPS, added by lbsync. You can edit these lines. Before you delete them all, set "https: false" in lbsync.yaml.`
	// indentedLine begins a line of a section.
	indentedLine = "\n    "
)

// A frontend is the one for visitors' plain HTTP. It is zero if there is none.
type frontend struct {
	section *haproxyconf.Section
	file    haproxyconf.File
	binds   []bind
	// isJoined is true if "registry join" has written it.
	isJoined bool
}

// findFrontend returns the one of "registry join", or else the first on port 80, or else the only one.
func findFrontend(c configuration) (found frontend) {
	for _, s := range slices.Backward(c.frontends) {
		f := frontend{section: s, file: *s.Head.File, binds: plainBinds(s)}
		f.isJoined = s.Name() == "rollcall.http" && strings.HasPrefix(f.file.Text, FrontendHeader) && len(f.binds) > 0
		if f.isJoined {
			return f
		}
		if len(c.frontends) == 1 || slices.ContainsFunc(f.binds, func(b bind) bool { return b.port == httpPort }) {
			found = f
		}
	}
	return found
}

// block returns the text that lbsync inserts.
func (f frontend) block(dir certs.Dir) string {
	return indentedLine + blockHeader + indentedLine + strings.Join(allLines(dir, f.binds), indentedLine) + "\n\n"
}

// globalSection returns the text that lbsync inserts above the frontend.
func globalSection() string {
	const head = "# For HTTPS, added by lbsync. You can edit these lines.\nglobal"
	return head + indentedLine + strings.Join(GlobalLines(), indentedLine) + "\n\n"
}

// withLines returns the file with the lines for HTTPS. The block precedes the first HTTP rule, so that no rule denies a challenge.
func (f frontend) withLines(c configuration, dir certs.Dir) string {
	previous := f.section.Head
	for _, l := range f.section.Lines {
		if slices.Contains([]string{"http-request", "redirect", "use_backend", "default_backend"}, l.Words[0]) {
			break
		}
		if !l.Conditional {
			previous = l
		}
	}
	rows := slices.Collect(strings.Lines(f.file.Text))
	rows[0] = strings.Replace(rows[0], strictPromise, Promise, 1)
	rows = slices.Insert(rows, previous.Number, f.block(dir))
	if !c.hasWindow() {
		rows = slices.Insert(rows, f.section.Head.Number-1, globalSection())
	}
	return strings.Join(rows, "")
}

// withoutLines returns the file without what [frontend.withLines] has inserted.
func (f frontend) withoutLines(dir certs.Dir) string {
	return strings.NewReplacer(f.block(dir), "", globalSection(), "").Replace(f.file.Text)
}

// replace gives the file a new text if check accepts its draft. The mode, the owner and symbolic links stay.
func (f frontend) replace(text string, check func(draft string) error) error {
	path, err := filepath.EvalSymlinks(f.file.Path)
	if err != nil {
		return err
	}
	// HAProxy skips such a name in a directory.
	draft := filepath.Join(filepath.Dir(path), "."+filepath.Base(path)+".https")
	_ = os.Remove(draft)                    // A crash may have left one.
	defer func() { _ = os.Remove(draft) }() // It is gone after the rename.
	if err := createLike(path, draft, text); err != nil {
		return err
	}
	if err := check(draft); err != nil {
		return err
	}
	current, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if string(current) != f.file.Text {
		return fmt.Errorf("%s was edited at the same time", path)
	}
	return atomicfile.Rename(draft, path)
}

// createLike creates a file with the owner and mode of a model.
func createLike(model, path, text string) error {
	info, err := os.Stat(model)
	if err != nil {
		return err
	}
	return atomicfile.Create(path, func(file *os.File) error {
		_, err := file.WriteString(text)
		if owner, isKnown := info.Sys().(*syscall.Stat_t); isKnown {
			err = errors.Join(err, file.Chown(int(owner.Uid), int(owner.Gid)))
		}
		return errors.Join(err, file.Chmod(info.Mode().Perm()))
	})
}
