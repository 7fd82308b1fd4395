package ownaddr

import (
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"rollcall/internal/testenv"
)

// The address of the default route wins over that of docker0. A network namespace shows it, which needs root.
func TestIP(t *testing.T) {
	testenv.Root(t)
	ip := testenv.Program(t, "ip")
	const docker = "link add docker0 type bridge;link set docker0 up;addr add 172.17.0.1/16 dev docker0;"
	const public = "link add eth0 type bridge;link set eth0 up;"
	for name, tt := range map[string]struct{ commands, want string }{
		"public":             {docker + public + "addr add 203.0.113.5/24 dev eth0;route add default via 203.0.113.1", "203.0.113.5"},
		"IPv6 only":          {docker + public + "addr add 2001:db8:1::5/64 dev eth0 nodad;route add default via 2001:db8:1::1", "2001:db8:1::5"},
		"no default route":   {docker + public + "addr add 203.0.113.5/24 dev eth0", "172.17.0.1"},
		"nothing but docker": {docker, "172.17.0.1"},
		"no address":         {"link set lo up", ""},
	} {
		t.Run(name, func(t *testing.T) {
			runtime.LockOSThread() // for good: the thread with the namespace ends with the test
			if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
				t.Fatal(err)
			}
			for command := range strings.SplitSeq(strings.Trim(tt.commands, ";"), ";") {
				if out, err := exec.CommandContext(t.Context(), ip, strings.Fields(command)...).CombinedOutput(); err != nil {
					t.Fatalf("ip %s: %v: %s", command, err, out)
				}
			}
			got, err := IP()
			if (err != nil) != (tt.want == "") || err == nil && got.String() != tt.want {
				t.Errorf("%v, %v; want %s", got, err, tt.want)
			}
		})
	}
}
