package procs

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"
)

// An Inode identifies a socket.
type Inode uint32

// A Conn is a TCP connection with the kernel's counters.
type Conn struct {
	Remote netip.AddrPort
	// User is the ID of the user who has opened it.
	User uint32
	// Outgoing is true if this machine has opened it. In doubt it is false.
	Outgoing bool
	// Established is true if it is open in both directions.
	Established bool
	// Sent and Received count bytes of data, and SentSegments the segments with data. Sent is 0 before Linux 4.19.
	Sent, Received uint64
	SentSegments   uint32
	// SinceSent and SinceReceived are the times since the latest data, in steps of 1 to 10 ms.
	SinceSent, SinceReceived time.Duration
}

// Sockets returns the sockets of a process, each with a file descriptor. It takes the same user, or CAP_SYS_PTRACE.
func Sockets(pid int) (map[Inode]int, error) {
	dir := Process{PID: pid}.path("fd")
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	sockets := map[Inode]int{}
	for _, e := range entries {
		link, err := os.Readlink(dir + "/" + e.Name())
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // It may have been closed.
			return nil, err
		}
		if number, isSocket := strings.CutPrefix(link, "socket:["); isSocket {
			inode, err1 := strconv.ParseUint(strings.TrimSuffix(number, "]"), 10, 32)
			fd, err2 := strconv.Atoi(e.Name())
			if err := errors.Join(err1, err2); err != nil {
				return nil, fmt.Errorf("%s: %w", dir, err)
			}
			sockets[Inode(inode)] = fd
		}
	}
	return sockets, nil
}

// A Network has the sockets of this process's network namespace.
type Network struct {
	// Conns are the TCP connections.
	Conns map[Inode]Conn
	// Clientless are other sockets by which no client comes: Unix sockets without a name, and connected UDP sockets.
	Clientless map[Inode]bool
}

// HasOtherNetwork reports whether a process provably runs in another network namespace. Each namespace has its own files in /proc/net,
// which need no privilege, unlike /proc/PID/ns.
func HasOtherNetwork(pid int) bool {
	ours, err1 := os.Stat("/proc/self/net/dev")
	theirs, err2 := os.Stat(Process{PID: pid}.path("net/dev"))
	return err1 == nil && err2 == nil && !os.SameFile(ours, theirs)
}

// ReadNetwork asks the kernel. A socket that is opened or closed during the call may be missing.
func ReadNetwork() (Network, error) {
	conns, err := readConns()
	if err != nil {
		return Network{}, fmt.Errorf("list TCP connections: %w", err)
	}
	n := Network{Conns: conns, Clientless: map[Inode]bool{}}
	n.addClientless("unix", 6, func(row []string) bool { return len(row) == 7 })
	for _, table := range []string{"udp", "udp6"} {
		n.addClientless(table, 9, func(row []string) bool { return row[3] == "01" })
	}
	return n, nil
}

// addClientless adds the matching rows of a table of /proc/net that has the inodes in a column.
func (n Network) addClientless(table string, column int, match func(row []string) bool) {
	text, _ := os.ReadFile("/proc/net/" + table) // Sockets that are missing count as those of clients.
	for line := range strings.Lines(string(text)) {
		if row := strings.Fields(line); len(row) > column && match(row) {
			if inode, err := strconv.ParseUint(row[column], 10, 32); err == nil {
				n.Clientless[Inode(inode)] = true
			}
		}
	}
}
