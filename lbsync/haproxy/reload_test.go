package haproxy

import (
	"net"
	"path/filepath"
	"strconv"
	"testing"

	"rollcall/lbsync/lbtest"
)

func TestConcerns(t *testing.T) {
	const config = "/etc/haproxy/haproxy.cfg"
	for title, want := range map[string]bool{
		"haproxy -W -f /etc/haproxy/haproxy.cfg -p /run/h.pid": true,
		"/usr/sbin/haproxy -Ws -f /etc/haproxy/ -sf 12":        true,
		"haproxy -f /etc/haproxy":                              true,
		"haproxy -f /etc/other.cfg":                            false,
		"haproxy -c -f /etc/haproxy/.haproxy.cfg.rollcall-new": false,
		"haproxy": false,
	} {
		if got := usesConfig(title, config); got != want {
			t.Errorf("%q: %v", title, got)
		}
	}
}

func TestNothingToSeeIsNoFailure(t *testing.T) {
	if err := verifyNewWorker(t.TempDir() + "/nobody.cfg")(t.Context()); err != nil {
		t.Error(err)
	}
}

// A new process that cannot bind its address tries for a while. Workers do so since HAProxy 3.1, and in all versions a process
// without a master does.
func TestNewProcessThatCannotBind(t *testing.T) {
	t.Parallel()
	config, port := filepath.Join(t.TempDir(), "haproxy.cfg"), lbtest.FreePort(t)
	writeFile(t, config, bootstrapAt(port))
	program := lbtest.Program(t, "haproxy")
	old := lbtest.Start(t, program, "-f", config)
	lbtest.Eventually(t, waitLimit, "the old process serves", func() bool {
		body, _ := lbtest.Get(t.Context(), port)
		return body == "old"
	})
	verify := verifyNewWorker(config)
	_, taken, err := net.SplitHostPort(lbtest.NewBackend(t, "one", "127.0.0.1").Addr)
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, config, bootstrapAt(taken))
	lbtest.Start(t, program, "-f", config, "-sf", strconv.Itoa(old.PID))
	if verify(t.Context()) == nil {
		t.Error("it counts as a new worker")
	}
}
