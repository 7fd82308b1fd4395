package setup_test

import (
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"rollcall/lbsync/lbtest"
)

// answersAt reports whether HAProxy answers at an address. It has no host.
func answersAt(t *testing.T, address string) bool {
	t.Helper()
	out, _ := exec.CommandContext(t.Context(), lbtest.Program(t, "curl"), "-si", "-m1", "--noproxy", "*", "http://"+address).Output() // It may not listen.
	return strings.Contains(string(out), " 503 ")
}

// A frontend for all addresses listens on IPv6 too. That never keeps HAProxy from starting.
func TestFreshListensOnIPv6(t *testing.T) {
	t.Parallel()
	if !lbtest.PrivateNetwork(t) {
		return
	}
	start := func(ip, port string, afterPlan func()) {
		f, _ := newFresh(t, "EXTRAOPTS=\"-S DIR/master.sock\"\n")
		f.Bind = ip + ":" + port
		_, command := carryOut(t, f)
		afterPlan()
		lbtest.Start(t, command...)
		lbtest.Eventually(t, waitLimit, "HAProxy answers at "+f.Bind, func() bool { return answersAt(t, "127.0.0.1:"+port) })
	}
	if start("", "80", func() {}); !answersAt(t, "[::1]:80") {
		t.Error("no answer on IPv6")
	}
	if start("0.0.0.0", "81", func() {}); answersAt(t, "[::1]:81") {
		t.Error("a frontend for IPv4 answers on IPv6")
	}
	other, err := new(net.ListenConfig).Listen(t.Context(), "tcp6", "[::]:82")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	start("", "82", func() {})
	start("", "83", func() {
		if err := os.WriteFile("/proc/sys/net/ipv6/conf/all/disable_ipv6", []byte("1"), 0); err != nil {
			t.Fatal(err)
		}
	})
}

// Red Hat's unit checks and starts HAProxy with OPTIONS from sysconfig. On Debian, such a file means nothing.
func TestFreshOnRedHat(t *testing.T) {
	t.Parallel()
	for _, release := range []string{"redhat-release", "debian_version"} {
		f, etc := newFresh(t, "")
		if err := os.Remove(f.ServiceFile); err != nil {
			t.Fatal(err)
		}
		f.ServiceFile, f.Bind = etc+"/default/haproxy", "127.0.0.1:"+lbtest.FreePort(t)
		write(t, etc+"/"+release, "9\n")
		write(t, etc+"/sysconfig/haproxy", `OPTIONS="-S `+etc+"/master.sock\"\n")
		carryOut(t, f)
		if again, _ := carryOut(t, f); again != nil {
			t.Errorf("%s: a second plan has %q", release, again)
		}
		if _, err := os.Stat(f.ServiceFile); (err == nil) != (release == "debian_version") {
			t.Fatalf("%s: looking for Debian's file: %v", release, err)
		}
		if release == "redhat-release" {
			const unit = `cd "$0" && . sysconfig/haproxy && mkdir -p run && haproxy -f "$1" -c -dW $OPTIONS && exec haproxy -W -f "$1" $OPTIONS`
			lbtest.Start(t, "sh", "-c", unit, etc, f.File)
			lbtest.Eventually(t, waitLimit, "the unit loads the frontend", func() bool { return answersAt(t, f.Bind) })
		}
	}
}
