package ports_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"rollcall/internal/base/child/childtest"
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

// Another process gets none of the ports of this one, although nothing listens on them.
func TestFreeInTwoProcesses(t *testing.T) {
	if !lbtest.PrivateNetwork(t) {
		return
	}
	const variable = "TEST_TAKEN_PORT"
	if taken := os.Getenv(variable); taken != "" {
		for range 1 << 16 {
			addr, err := ports.FreeAddr(t.Context())
			if err != nil {
				return
			}
			if strings.HasSuffix(addr, ":"+taken) {
				t.Fatalf("%s was returned in both processes", addr)
			}
		}
		t.Fatal("ports were returned twice")
	}
	other := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	other.Env = append(os.Environ(), fmt.Sprint(variable, "=", lbtest.FreePort(t)))
	if out, err := other.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
