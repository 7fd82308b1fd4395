package procs

import (
	"os"
	"path/filepath"
	"strings"
)

// SharesFiles reports whether some absolute paths lead to the same files for another process as for this one. It needs no privilege.
func SharesFiles(pid int, paths []string) bool {
	ours := readMounts("/proc/self/mountinfo")
	theirs := readMounts(Process{PID: pid}.path("mountinfo"))
	for _, path := range paths {
		target, err := filepath.EvalSymlinks(path)
		if !ours.agree(theirs, path) || err == nil && !ours.agree(theirs, target) {
			return false
		}
	}
	return true
}

// mounts has the device and its directory for each mount point, such as 8:1/etc/nginx.
type mounts map[string]string

func readMounts(path string) mounts {
	text, _ := os.ReadFile(path) // Without mounts, no path has an origin.
	return parseMounts(string(text))
}

func parseMounts(text string) mounts {
	all := mounts{}
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); len(fields) > 4 {
			all[fields[4]] = fields[2] + fields[3]
		}
	}
	return all
}

func (m mounts) agree(other mounts, path string) bool {
	escaped := strings.ReplaceAll(filepath.Clean(path), " ", `\040`)
	origin := m.origin(escaped)
	return origin != "" && origin == other.origin(escaped)
}

// origin returns the device of a file with its path there; empty for unknown.
func (m mounts) origin(path string) string {
	for point := path; ; point = filepath.Dir(point) {
		if source, isMounted := m[point]; isMounted {
			return filepath.Join(source, strings.TrimPrefix(path, point))
		}
		if point == filepath.Dir(point) {
			return ""
		}
	}
}
