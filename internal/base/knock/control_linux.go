package knock

import (
	"errors"
	"syscall"
)

func control(_, _ string, c syscall.RawConn) error {
	var quick, linger error
	err := c.Control(func(fd uintptr) {
		quick = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_QUICKACK, 0)
		linger = syscall.SetsockoptLinger(int(fd), syscall.SOL_SOCKET, syscall.SO_LINGER, &syscall.Linger{Onoff: 1})
	})
	return errors.Join(err, quick, linger)
}
