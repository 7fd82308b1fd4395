package procs

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// firstPIDNamespace is the namespace that has the processes of all others, too. Its number is the same on all machines.
const firstPIDNamespace = "pid:[4026531836]"

// Find returns the process with that id, if it is visible.
func Find(pid int) (p Process, visible bool) { return read(filepath.Join("/proc", strconv.Itoa(pid))) }

// IsNested reports whether a visible process knows itself by another id, as in a container.
func IsNested(pid int) bool {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // Then it is not visible.
	_, rest, found := strings.Cut(string(status), "\nNSpid:")
	ids, _, _ := strings.Cut(rest, "\n")
	return found && !strings.HasSuffix(ids, "\t"+strconv.Itoa(pid))
}

// AllVisible tells whether [List] has all processes of this machine. nearby is true if the balancer was visible while it ran: then it is
// enough to see all processes of this PID namespace.
func AllVisible(nearby bool) bool {
	if _, visible := Find(1); !visible { // As with hidepid.
		return false
	}
	namespace, err := os.Readlink("/proc/self/ns/pid")
	return nearby || err == nil && namespace == firstPIDNamespace
}

// A Use is how a balancer's processes are started: with Flag before the path of each configuration file, of which File is one.
type Use struct {
	Flag, File string
	// UsesCwd is true if paths are relative to the working directory, as for HAProxy. Those of nginx are relative to its prefix.
	UsesCwd bool
}

// IsExcluded tells whether a process provably has other configuration files. It takes root's rights to find out. Workers have the files
// of their master, and often another root directory.
func (u Use) IsExcluded(p Process, all []Process) bool {
	if i := slices.IndexFunc(all, func(m Process) bool { return m.PID == p.Parent && m.Name == p.Name }); i >= 0 {
		p = all[i]
	}
	own, err := os.Stat(u.File)
	args := strings.Fields(p.Title)
	if err != nil || slices.Contains(args, "--") { // More files follow.
		return false
	}
	files := FlagValues(args, u.Flag)
	return len(files) > 0 && !slices.ContainsFunc(files, func(path string) bool {
		if filepath.IsAbs(path) {
			return mayHave(p.path("root")+"/"+path, own)
		}
		return !u.UsesCwd || mayHave(p.path("cwd")+"/"+path, own)
	})
}

// mayHave tells whether a path may lead to a file, or to a directory that has it.
func mayHave(path string, file os.FileInfo) bool {
	info, err := os.Lstat(path)
	if err != nil {
		return true
	}
	if !info.IsDir() {
		return !info.Mode().IsRegular() || os.SameFile(info, file) || isReplaced(info)
	}
	inside, err := os.ReadDir(path)
	return err != nil || slices.ContainsFunc(inside, func(e os.DirEntry) bool { return !e.IsDir() && mayHave(filepath.Join(path, e.Name()), file) })
}

// isReplaced tells whether another file has taken the place of this one. In a container that has it mounted by itself, the old one stays.
func isReplaced(info os.FileInfo) bool {
	stat, known := info.Sys().(*syscall.Stat_t)
	return !known || stat.Nlink == 0
}
