package preflight

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// A Setting is a flag, such as --data-dir, and its value.
type Setting struct{ Flag, Value string }

// Needs are what a configuration needs from the machine.
type Needs struct {
	// Reads are files to read.
	Reads []Setting
	// Dirs are data directories of nodes. Missing ones are created with their parents.
	Dirs []Setting
	// Logs are files to write. Their directories must exist.
	Logs []Setting
	// Listens are addresses, HOST:PORT.
	Listens []Setting
}

// each joins the errors of a test of each setting.
func each(settings []Setting, test func(value string) error) error {
	var errs []error
	for _, s := range settings {
		if err := test(s.Value); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", s.Flag, err))
		}
	}
	return errors.Join(errs...)
}

// checkReads reports only missing permissions. Other faults are for the check that parses the file.
func (n Needs) checkReads() error {
	return each(n.Reads, func(path string) error {
		err := unix.Access(path, unix.R_OK)
		if !errors.Is(err, fs.ErrPermission) {
			return nil
		}
		if dir := existing(path); dir != path {
			return fmt.Errorf("cannot read %s: directory %s: %w", path, dir, err)
		}
		return fmt.Errorf("cannot read %s: %w", path, err)
	})
}

// existing returns a path, or the nearest parent directory that this user can see.
func existing(path string) string {
	for {
		if _, err := os.Stat(path); err == nil || path == filepath.Dir(path) {
			return path
		}
		path = filepath.Dir(path)
	}
}

// checkWrites tests the directories and logs.
func (n Needs) checkWrites() error {
	return errors.Join(each(n.Dirs, checkDir), each(n.Logs, checkLog))
}

// except returns the needs without some directories and logs.
func (n Needs) except(skips func(path string) bool) Needs {
	isSkipped := func(s Setting) bool { return skips(s.Value) }
	n.Dirs, n.Logs = slices.DeleteFunc(slices.Clone(n.Dirs), isSkipped), slices.DeleteFunc(slices.Clone(n.Logs), isSkipped)
	return n
}

// checkOwn tests the directories and logs for the present user. Those that are missing may be another machine's, and get only a warning.
func (n Needs) checkOwn(log *slog.Logger) error {
	err := n.checkWrites()
	isMissing := func(path string) bool { return existing(path) != path }
	if certain := n.except(isMissing).checkWrites(); certain != nil || err == nil {
		return certain
	}
	log.Warn("this configuration would fail on this machine as this user", "error", err)
	return nil
}

// dataFiles are those of a data directory without which a node does not start. Others, such as backups, may belong to anybody.
var dataFiles = []string{"db", "index", "lock", "synced"}

func skip(entry fs.DirEntry) error {
	if entry.IsDir() {
		return fs.SkipDir
	}
	return nil
}

func checkDir(dir string) error {
	if parent := existing(dir); parent != dir {
		return writable("cannot create "+dir+" in ", parent, unix.W_OK|unix.X_OK)
	}
	return filepath.WalkDir(dir+"/", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.ENOTDIR): // A running node removes files. The node's own check reports a file.
			return nil
		case entry == nil:
			return err
		case filepath.Dir(path) == filepath.Clean(dir) && path != dir+"/" && !slices.Contains(dataFiles, entry.Name()):
			return skip(entry)
		case err != nil:
			return err
		case entry.IsDir():
			return writable("cannot write to ", filepath.Clean(path), unix.R_OK|unix.W_OK|unix.X_OK)
		}
		return writable("cannot write to ", path, unix.R_OK|unix.W_OK)
	})
}

func checkLog(path string) error {
	info, err := os.Stat(path)
	switch {
	case err == nil && info.IsDir():
		return fmt.Errorf("%s is a directory", path)
	case err == nil:
		return writable("cannot write to ", path, unix.W_OK)
	}
	if _, err := os.Stat(filepath.Dir(path)); err != nil {
		return fmt.Errorf("cannot create %s: %w", path, err)
	}
	return writable("cannot create "+path+" in ", filepath.Dir(path), unix.W_OK|unix.X_OK)
}

func writable(what, path string, mode uint32) error {
	if err := unix.Access(path, mode); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s%s: %w", what, path, err)
	}
	return nil
}

// checkAddresses refuses invalid ports. An address of another machine gets a warning, because a configuration may be checked elsewhere.
func (n Needs) checkAddresses(log *slog.Logger) error {
	return each(n.Listens, func(addr string) error {
		host, port, err := net.SplitHostPort(addr)
		if err != nil {
			return nil //nolint:nilerr // The configuration's own check reports it.
		}
		if _, err := net.LookupPort("tcp", port); err != nil { //nolint:noctx // It only reads /etc/services.
			return fmt.Errorf("invalid port %q", port)
		}
		if ip, err := netip.ParseAddr(host); err == nil && !isLocal(ip) {
			log.Warn("this machine does not have the address to listen on", "address", addr)
		}
		return nil
	})
}

func isLocal(ip netip.Addr) bool {
	addrs, err := net.InterfaceAddrs()
	return err != nil || ip.IsLoopback() || ip.IsUnspecified() || slices.ContainsFunc(addrs, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(ip.AsSlice())
	})
}

// checkPorts refuses privileged ports for other users than root.
func (n Needs) checkPorts() error {
	text, _ := os.ReadFile("/proc/sys/net/ipv4/ip_unprivileged_port_start") // Without it, no port is refused.
	first, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	return each(n.Listens, func(addr string) error {
		_, text, _ := net.SplitHostPort(addr)
		if port, _ := strconv.Atoi(text); port > 0 && port < first && os.Geteuid() != 0 {
			return fmt.Errorf("port %d needs privileges: use a port from %d, or add CAP_NET_BIND_SERVICE to the unit", port, first)
		}
		return nil
	})
}
