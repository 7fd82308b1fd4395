// Package ports finds free ports for servers that tests and benchmarks start.
package ports

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"syscall"
)

// Ports are taken from below those that the kernel gives to whoever asks for any: one of those could be given to another
// program before ours listens on it.
const first, last = 11_000, 29_000

// blockSize is how many ports a process claims at once. It listens on the first of them until it ends, so no other process returns the
// others, even while their servers have not started yet or are down.
const blockSize = 50

// A supply has the ports of one process.
type supply struct {
	mu        sync.Mutex     // guards what follows
	claims    []net.Listener // The garbage collector would close them.
	next, end uint16         // what is left of the latest block
}

var own supply

// Free is a port that is free on all addresses of the machine, and that was not returned before, here or in another running process.
func Free(ctx context.Context) (uint16, error) { return own.take(ctx) }

func (s *supply) take(ctx context.Context) (uint16, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		if s.next == s.end {
			if err := s.claimLocked(ctx); err != nil {
				return 0, fmt.Errorf("find a free port: %w", err)
			}
		}
		port := s.next
		s.next++
		if l, err := listen(ctx, fmt.Sprintf(":%d", port)); err == nil {
			return port, l.Close()
		}
	}
}

// claimLocked takes a random block, because the servers of a process that has just ended may still run.
func (s *supply) claimLocked(ctx context.Context) (err error) {
	for _, block := range rand.Perm((last - first) / blockSize) {
		start := uint16(first + block*blockSize)
		var l net.Listener
		if l, err = listen(ctx, fmt.Sprintf(":%d", start)); err == nil {
			s.claims, s.next, s.end = append(s.claims, l), start+1, start+blockSize
			return nil
		}
	}
	return err
}

// FreeAddr is such a port on the loopback, as HOST:PORT.
func FreeAddr(ctx context.Context) (string, error) {
	port, err := Free(ctx)
	return fmt.Sprintf("127.0.0.1:%d", port), err
}

// A listener frees its port on Close. A plain one continues to listen in a child process that is between fork and exec.
type listener struct{ *net.TCPListener }

func listen(ctx context.Context, addr string) (net.Listener, error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return listener{l.(*net.TCPListener)}, nil
}

func (l listener) Close() error {
	conn, err := l.SyscallConn()
	if err == nil {
		err = conn.Control(func(fd uintptr) { _ = syscall.Shutdown(int(fd), syscall.SHUT_RD) }) // It has this effect only on Linux.
	}
	return errors.Join(err, l.TCPListener.Close())
}
