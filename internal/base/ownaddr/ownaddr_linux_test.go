package ownaddr

import (
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"rollcall/internal/test/testenv"
)

// The address of the default route wins over that of docker0. A network namespace shows it, which needs root.
func TestIP(t *testing.T) {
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
			enterNetwork(t, tt.commands)
			got, err := IP()
			if (err != nil) != (tt.want == "") || err == nil && got.String() != tt.want {
				t.Errorf("%v, %v; want %s", got, err, tt.want)
			}
		})
	}
}

// enterNetwork moves the test into a new network namespace, and runs commands of ip there.
func enterNetwork(t *testing.T, commands string) {
	t.Helper()
	testenv.Root(t)
	ip := testenv.Program(t, "ip")
	runtime.LockOSThread() // for good: the thread with the namespace ends with the test
	if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	for command := range strings.SplitSeq(strings.Trim(commands, ";"), ";") {
		if out, err := exec.CommandContext(t.Context(), ip, strings.Fields(command)...).CombinedOutput(); err != nil {
			t.Fatalf("ip %s: %v: %s", command, err, out)
		}
	}
}

func TestAll(t *testing.T) {
	const public = "link add eth0 up type veth peer eth1;link set eth1 up;addr add 203.0.113.5/24 dev eth0;route add default via 203.0.113.1;"
	const bridge = "link add shop up type bridge;addr add 172.18.0.1/16 dev shop;"
	for name, tt := range map[string]struct{ commands, want string }{
		"two networks":                    {bridge + public + "addr add 10.0.0.5/24 dev eth1", "[10.0.0.5 203.0.113.5]"},
		"an anchor address":               {public + "addr add 10.17.0.5/16 dev eth0;addr add 10.108.0.5/20 dev eth1", "[10.108.0.5 10.17.0.5 203.0.113.5]"},
		"private IPv6":                    {public + "addr add fd00::5/64 dev eth1 nodad", "[203.0.113.5 fd00::5]"},
		"an interface that is down":       {public + "addr add 10.0.0.5/24 dev eth1;link set eth1 down", "[203.0.113.5]"},
		"a network of pods":               {public + "link add flannel.1 up type veth;addr add 10.244.0.1/32 dev flannel.1", "[203.0.113.5]"},
		"only a bridge":                   {bridge, "[]"},
		"a bridge with the default route": {bridge + "route add default via 172.18.0.254", "[172.18.0.1]"},
	} {
		t.Run(name, func(t *testing.T) {
			enterNetwork(t, tt.commands)
			if got := fmt.Sprint(All()); got != tt.want {
				t.Errorf("%s, want %s", got, tt.want)
			}
		})
	}
}
