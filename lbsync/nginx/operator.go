package nginx

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/paths"
	"rollcall/lbsync/internal/procs"
	"rollcall/lbsync/internal/rejection"
)

// readWithout reads nginx's configuration as it is now, without some files. nginx itself says what is wrong with the others.
func readWithout(main string, files ...string) *nginxconf.Config {
	return nginxconf.ReadSome(main, func(path string) bool { return !paths.IsAmong(path, files) })
}

// readServers reads the files that may have server blocks of the operator's. That of lbsync may be large, and has them only by a template.
func (d *Driver) readServers() *nginxconf.Config {
	if d.conf.Template != "" {
		return readWithout(d.main)
	}
	return readWithout(d.main, d.conf.Config)
}

// listeners returns where nginx listens by its files as they are now.
func (d *Driver) listeners() []string {
	return append([]string{d.conf.Verify}, d.readServers().Listeners()...)
}

// operatorFiles implements [lbsync.Target].OperatorFiles. It also lists the locations while they are missing, to notice their return.
func (d *Driver) operatorFiles() rejection.Files {
	own := d.conf.Config
	check := d.conf.Check.WithFile(own)
	timeout := d.options.CheckTimeout
	return rejection.Files{
		List:  func() []string { return append(pathsOf(readWithout(d.main, own)), d.conf.Locations) },
		Check: func(ctx context.Context) error { return check.Run(ctx, timeout) },
	}
}

// lacksText reports whether provably no file of these master processes has a text. A search by content also finds links and copies.
func lacksText(c *nginxconf.Config, text string, masters []int) bool {
	return !c.Unread && !slices.ContainsFunc(c.Files, func(f *nginxconf.File) bool { return strings.Contains(f.Text, text) }) &&
		!slices.ContainsFunc(masters, func(pid int) bool { return !isConfigOf(pid, c) && !isConfigByMounts(pid, c) })
}

// isConfigByMounts is [isConfigOf] for an lbsync without CAP_SYS_PTRACE, as in the packaged unit. It sees neither the program nor the root
// directory of the master, only its title and its mounts.
func isConfigByMounts(master int, c *nginxconf.Config) bool {
	proc := "/proc/" + strconv.Itoa(master)
	if _, err := os.Readlink(proc + "/root"); !errors.Is(err, fs.ErrPermission) {
		return false
	}
	title, _ := os.ReadFile(proc + "/cmdline") // Without it, there is no command.
	command := strings.Fields(strings.TrimPrefix(strings.TrimRight(string(title), "\x00"), masterTitle))
	if len(command) == 0 || bytes.Contains(title, []byte("include ")) {
		return false
	}
	program, _ := exec.LookPath(command[0]) // One that is not found is not the packaged one.
	if c.Main.File.Path == defaultMain && (program == "" || !isSameOrMissing(program, packagedProgram)) {
		return false
	}
	return procs.SharesFiles(master, pathsOf(c))
}

// pathsOf returns the directories and files that a configuration was read from.
func pathsOf(c *nginxconf.Config) []string {
	read := slices.Clone(c.Directories)
	for _, f := range c.Files {
		read = append(read, f.Path)
	}
	return read
}

// packagedProgram is the nginx that is known to have defaultMain compiled in.
const packagedProgram = "/usr/sbin/nginx"

// isConfigOf reports whether a master process provably reads the same files. In a container, it may have others at the same paths.
func isConfigOf(master int, c *nginxconf.Config) bool {
	proc := "/proc/" + strconv.Itoa(master)
	title, err := os.ReadFile(proc + "/cmdline")
	if err != nil || strings.Contains(string(title), "include ") { // The flag -g takes directives.
		return false
	}
	if program, _ := os.Readlink(proc + "/exe"); c.Main.File.Path == defaultMain && program != packagedProgram {
		return false
	}
	read := pathsOf(c)
	return !slices.ContainsFunc(read, func(path string) bool { return !filepath.IsAbs(path) || !isSameOrMissing(path, proc+"/root"+path) })
}

// isSameOrMissing reports whether two paths lead to the same file, or both to none.
func isSameOrMissing(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return os.SameFile(infoA, infoB) || errors.Is(errA, fs.ErrNotExist) && errors.Is(errB, fs.ErrNotExist)
}
