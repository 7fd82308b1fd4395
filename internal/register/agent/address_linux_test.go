package agent

import (
	"net"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/register/transport"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
)

const (
	stableIP = "2001:db8:1::5"
	// With mngtmpaddr, the kernel derives a temporary address and prefers it as a source.
	addStable     = "ip addr add " + stableIP + "/64 dev eth0 nodad"
	addTemporary  = addStable + " mngtmpaddr"
	addDeprecated = "ip addr add 2001:db8:1::6/64 dev eth0 nodad preferred_lft 0"
	addTentative  = "echo 1 >accept_dad; echo 1000 >dad_transmits; ip addr add 2001:db8:1::7/64 dev eth0"
	addRoute      = "ip route add default via 2001:db8:1::1"
)

// isolate moves the test's thread into a new network namespace with privacy extensions, which needs root.
func isolate(t *testing.T, commands ...string) {
	t.Helper()
	testenv.Root(t)
	runtime.LockOSThread() // The thread ends with the test, and the namespace with it.
	if err := syscall.Unshare(syscall.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	script := "PATH=/sbin:$PATH; ip link set lo up; ip link add eth0 type veth peer eth1; cd /proc/sys/net/ipv6/conf/eth0; echo 2 >use_tempaddr\n" +
		"echo 0 >accept_dad; ip link set eth1 up; ip link set eth0 up\n"
	script += strings.Join(commands, "\n")
	if out, err := exec.CommandContext(t.Context(), "sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// awaitTemporary waits until the kernel chooses a temporary address for a socket without options.
func awaitTemporary(t *testing.T) {
	t.Helper()
	lbtest.Eventually(t, time.Minute, "the kernel prefers a temporary address", func() bool {
		c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.MustParseAddrPort("[2001:db8:1::1]:9")))
		return err == nil && c.Close() == nil && !strings.Contains(c.LocalAddr().String(), stableIP+"]")
	})
}

func TestIPIsStable(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		commands []string
		want     string // empty: an error
	}{
		"temporary":                  {[]string{addTemporary, addRoute}, stableIP},
		"temporary without a router": {[]string{addTemporary}, stableIP},
		"deprecated":                 {[]string{addStable, addDeprecated}, stableIP},
		"tentative":                  {[]string{addStable, addTentative}, stableIP},
		"only deprecated":            {[]string{addDeprecated, addRoute}, ""},
		"only tentative":             {[]string{addTentative}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			isolate(t, tt.commands...)
			if tt.commands[0] == addTemporary {
				awaitTemporary(t)
			}
			for _, s := range []Settings{{Interface: "eth0"}, {Endpoints: []string{"[2001:db8:1::1]:4001"}}, {Endpoints: []string{"127.0.0.1:4001"}}} {
				ip, err := s.Address(t.Context())
				if tt.want == "" && err != nil && (s.Interface == "" || strings.Contains(err.Error(), strings.TrimPrefix(name, "only "))) {
					continue
				}
				if err != nil || ip.String() != tt.want {
					t.Errorf("interface %q, endpoints %v: %v, %v; want %q", s.Interface, s.Endpoints, ip, err, tt.want)
				}
			}
		})
	}
}

// A rule with own_address compares the entry with the address that the request comes from.
func TestRequestsComeFromTheStableAddress(t *testing.T) {
	t.Parallel()
	isolate(t, addTemporary)
	awaitTemporary(t)
	c, err := transport.Network(nil)(t.Context(), "udp", "[2001:db8:1::1]:4001")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if got := c.LocalAddr().(*net.UDPAddr).IP.String(); got != stableIP {
		t.Errorf("requests come from %s", got)
	}
}

// When a router stops to advertise the prefix, the host stays registered with the address that it has.
func TestEntryStaysWhenItsAddressIsDeprecated(t *testing.T) {
	t.Parallel()
	isolate(t, addTemporary, "ip addr change "+stableIP+"/64 dev eth0 nodad mngtmpaddr preferred_lft 0")
	s := Service{Endpoints: []string{"[2001:db8:1::1]:4001"}, entry: entry{ip: netip.MustParseAddr(stableIP)}}
	if s.hasMoved(t.Context()) {
		t.Error("the host has moved")
	}
}
