package ports_test

import (
	"net"
	"testing"

	"rollcall/internal/child/childtest"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/lbtest/ports"
)

// The test has its own network namespace, because it takes ports that other tests may be about to use.
func TestFreeWhileForking(t *testing.T) {
	if !lbtest.PrivateNetwork(t) {
		return
	}
	childtest.KeepForking(t)
	for range 10_000 {
		addr, err := ports.FreeAddr(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		l, err := net.Listen("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
