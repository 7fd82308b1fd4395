package procs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The messages of sock_diag(7).
type (
	diagRequest struct {
		Header                          unix.NlMsghdr
		Family, Protocol, Extensions, _ uint8
		States                          uint32
		ID                              diagID
	}
	diagID struct {
		LocalPort, RemotePort [2]byte // big-endian
		Local, Remote         [16]byte
		_                     [3]uint32
	}
	diagReply struct {
		Family, State, _, _ uint8
		ID                  diagID
		_                   [3]uint32
		User, Inode         uint32
	}
)

// diagInfo is INET_DIAG_INFO, the attribute with a [unix.TCPInfo].
const diagInfo = 2

// A tcpSocket is a connection or a listener.
type tcpSocket struct {
	diagReply
	info unix.TCPInfo
}

// readConns lists the TCP connections. One is outgoing if its port is an ephemeral one on which nobody listens: a listener may have been
// closed since it accepted a connection.
func readConns() (map[Inode]Conn, error) {
	var first, last uint16
	text, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	if err != nil {
		return nil, err
	}
	if _, err := fmt.Sscan(string(text), &first, &last); err != nil {
		return nil, fmt.Errorf("ip_local_port_range: %w", err)
	}
	conns, ports, listening := map[Inode]Conn{}, map[Inode]uint16{}, map[uint16]bool{}
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		err := dumpTCP(family, func(s *tcpSocket) {
			if port := binary.BigEndian.Uint16(s.ID.LocalPort[:]); s.State == unix.BPF_TCP_LISTEN {
				listening[port] = true
			} else {
				conns[Inode(s.Inode)], ports[Inode(s.Inode)] = s.conn(), port
			}
		})
		if err != nil {
			return nil, err
		}
	}
	for inode, c := range conns {
		port := ports[inode]
		c.Outgoing = port >= first && port <= last && !listening[port]
		conns[inode] = c
	}
	return conns, nil
}

func (s *tcpSocket) conn() Conn {
	ip := netip.AddrFrom16(s.ID.Remote).Unmap()
	if s.Family == unix.AF_INET {
		ip = netip.AddrFrom4([4]byte(s.ID.Remote[:4]))
	}
	return Conn{
		Remote: netip.AddrPortFrom(ip, binary.BigEndian.Uint16(s.ID.RemotePort[:])), Established: s.State == unix.BPF_TCP_ESTABLISHED,
		Sent: s.info.Bytes_sent - s.info.Bytes_retrans, Received: s.info.Bytes_received, SentSegments: s.info.Data_segs_out,
		User:          s.User,
		SinceSent:     time.Duration(s.info.Last_data_sent) * time.Millisecond,
		SinceReceived: time.Duration(s.info.Last_data_recv) * time.Millisecond,
	}
}

// dumpTCP calls f for the sockets of an address family, except those in TIME_WAIT, which belong to no process.
func dumpTCP(family uint8, f func(*tcpSocket)) error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }() // The reply was read already.
	request, err := binary.Append(nil, binary.NativeEndian, diagRequest{
		Header: unix.NlMsghdr{Len: uint32(binary.Size(diagRequest{})), Type: unix.SOCK_DIAG_BY_FAMILY, Flags: unix.NLM_F_REQUEST | unix.NLM_F_DUMP},
		Family: family, Protocol: unix.IPPROTO_TCP, Extensions: 1 << (diagInfo - 1), States: ^uint32(1 << unix.BPF_TCP_TIME_WAIT),
	})
	if err != nil {
		return err
	}
	if _, err := unix.Write(fd, request); err != nil {
		return err
	}
	for buffer := make([]byte, 64<<10); ; {
		n, _, err := unix.Recvfrom(fd, buffer, unix.MSG_DONTWAIT) // The kernel prepares each part during the call before.
		if err != nil {
			return err
		}
		messages, err := syscall.ParseNetlinkMessage(buffer[:n])
		if err != nil {
			return err
		}
		for _, m := range messages {
			switch m.Header.Type {
			case unix.NLMSG_DONE:
				return nil
			case unix.NLMSG_ERROR:
				return errors.New("the kernel rejected the sock_diag request")
			}
			var s tcpSocket
			if err := s.decode(m.Data); err != nil {
				return err
			}
			f(&s)
		}
	}
}

func (s *tcpSocket) decode(data []byte) error {
	at, err := binary.Decode(data, binary.NativeEndian, &s.diagReply)
	if err != nil {
		return err
	}
	for at+unix.SizeofRtAttr <= len(data) {
		size, kind := int(binary.NativeEndian.Uint16(data[at:])), binary.NativeEndian.Uint16(data[at+2:])
		if size < unix.SizeofRtAttr || at+size > len(data) {
			return errors.New("invalid attribute in sock_diag reply")
		}
		if kind == diagInfo {
			// Other kernels have fewer or more fields. The struct has padding, which binary.Decode would skip.
			copy(unsafe.Slice((*byte)(unsafe.Pointer(&s.info)), unsafe.Sizeof(s.info)), data[at+unix.SizeofRtAttr:at+size])
		}
		at += (size + unix.RTA_ALIGNTO - 1) &^ (unix.RTA_ALIGNTO - 1)
	}
	return nil
}

// Shutdown ends a connection of another process, which sees it as closed by the peer. It does nothing if the file descriptor is not that
// socket any more. It takes Linux 5.6 and the right to trace the process.
func Shutdown(pid, fd int, inode Inode) error {
	err := shutdown(pid, fd, inode)
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.EBADF) || errors.Is(err, unix.ENOTCONN) {
		return nil // It has ended by itself.
	}
	return err
}

func shutdown(pid, fd int, inode Inode) error {
	process, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return os.NewSyscallError("pidfd_open", err)
	}
	defer func() { _ = unix.Close(process) }() // Nothing was written.
	socket, err := unix.PidfdGetfd(process, fd, 0)
	if err != nil {
		return os.NewSyscallError("pidfd_getfd", err)
	}
	defer func() { _ = unix.Close(socket) }() // As above.
	var stat unix.Stat_t
	if err := unix.Fstat(socket, &stat); err != nil || stat.Mode&unix.S_IFMT != unix.S_IFSOCK || stat.Ino != uint64(inode) {
		return os.NewSyscallError("fstat", err)
	}
	return os.NewSyscallError("shutdown", unix.Shutdown(socket, unix.SHUT_RDWR))
}
