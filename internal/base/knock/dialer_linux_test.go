package knock

import (
	"net"
	"testing"
)

// The server accepts the connection that stays open, and none of those before it.
func TestServerSeesNothing(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }() // The test has ended.
	for range 20 {
		conn, err := NewDialer().DialContext(t.Context(), "tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		if err := conn.Close(); err != nil {
			t.Fatal(err)
		}
	}
	open, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = open.Close() }() // As above.
	if first, err := listener.Accept(); err != nil || first.RemoteAddr().String() != open.LocalAddr().String() {
		t.Errorf("a silent connection was accepted: %v", err)
	}
}
