package agent

import (
	"net"
	"testing"
	"time"
)

// Databases log each client that connects and says nothing, and some shut it out.
func TestPortCheckIsNotAccepted(t *testing.T) {
	t.Parallel()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	const checks = 20
	for range checks {
		if err := tcpProbe(l.Addr().String())(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	_ = l.SetDeadline(time.Now().Add(100 * time.Millisecond)) // Accept returns the same error.
	accepted := 0
	for c, err := l.Accept(); err == nil; c, err = l.Accept() {
		c.Close()
		accepted++
	}
	if accepted > checks/4 { // On a busy machine, the kernel may complete a handshake before the reset.
		t.Errorf("the server has seen %d of %d checks", accepted, checks)
	}
}
