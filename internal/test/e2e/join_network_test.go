//go:build linux

package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
)

// rent makes the namespace look like a rented machine: it also has Docker's bridge, and a public address in 203.0.113.0/24 with the default route.
// No router answers there.
func (n *labNode) rent() {
	l, link := n.lab, "p"+n.link
	l.t.Helper()
	l.ip("-n", l.prefix, "link", "add", link, "master", "bridge", "up", "type", "veth", "peer", "name", "eth1", "netns", n.ns)
	for _, command := range []string{
		"link add docker0 up type bridge", "addr add 172.17.0.1/16 dev docker0",
		"link set eth1 up", "addr add " + strings.Replace(n.addr, l.subnet, "203.0.113", 1) + "/24 dev eth1", "route add default via 203.0.113.254",
	} {
		l.ip(append([]string{"-n", n.ns}, strings.Fields(command)...)...)
	}
}

// newRented returns a machine without systemd at 10.0.0.NUMBER and 203.0.113.NUMBER.
func (l *lab) newRented(number int) *rootDir {
	l.t.Helper()
	place := l.plug(number)
	place.rent()
	s := newRootDir(l.t, fmt.Sprint("vm", number))
	s.place, s.address = place, ":8080"
	return s
}

// serve starts a web server that answers with the machine's address, and has only the path /.
func (s *rootDir) serve(address string) {
	s.place.inside(func() {
		lbtest.Serve(s.t, address, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/" && r.URL.Path != "/health" {
				w.WriteHeader(http.StatusNotFound)
			}
			_, _ = io.WriteString(w, s.place.addr+"\n")
		})
	})
}

// visit returns the responses of a load balancer to some requests.
func (s *rootDir) visit() string {
	_, out := outcome(exec.Command("ip", "netns", "exec", s.place.ns, "curl", "-sm5", "--noproxy", "*", "http://127.0.0.1/?[1-6]"))
	return out
}

// awaitHosts waits until a load balancer sends requests to exactly these hosts.
func (s *rootDir) awaitHosts(hosts ...*rootDir) {
	s.t.Helper()
	pollSlowly(s.t, 30*time.Second, fmt.Sprint(s.name, " serves ", len(hosts), " hosts"), func() bool {
		got, total := s.visit(), 0
		for _, h := range hosts {
			n := strings.Count(got, h.place.addr+"\n")
			if total += n; n == 0 {
				return false
			}
		}
		return total == strings.Count(got, "10.0.0.")
	})
}

// says runs a command that must succeed and print a text.
func (s *rootDir) says(command, want string) { s.t.Helper(); s.refuses(command, 0, want) }

// Each host keeps the address of the network by which it joined, whichever nodes are left.
func TestTwoNetworks(t *testing.T) {
	runsLight(t)
	l := newClosedLab(t)
	first, public, private, outside, lb := l.newRented(1), l.newRented(2), l.newRented(4), l.newRented(5), l.newRented(6)
	l.ip("-n", outside.place.ns, "link", "del", "eth0")
	first.refuses("init --listen 127.0.1.1:4001", 1, "which no other one reaches")
	first.says("init --service shop", "If other nodes cannot reach 10.0.0.1, repeat this command with --address 203.0.113.1.")
	first.says("init --address 203.0.113.1", "registry join 203.0.113.1 --token")
	first.says("init --address 127.0.1.1", "registry join 10.0.0.1 --token")
	public.run(first.invite("--role node").Command + " --listen 203.0.113.2:4001")

	flags := " --service shop --port 8080 --token " + first.invite("--role host --service shop --reusable").Token
	private.serve("10.0.0.4:8080")
	outside.serve(":8080")
	private.says("join 10.0.0.1"+flags, "as 10.0.0.4:8080")
	outside.says("join 203.0.113.1"+flags, "as 203.0.113.5:8080")
	if got := outside.read("etc/rollcall/client.yaml"); !strings.Contains(got, "203.0.113.1:") {
		t.Errorf("a host outside the private network cannot reach the first node:\n%s", got)
	}
	private.says("join 203.0.113.1"+flags, "stays in the network by which it first joined")
	lb.installHAProxy()
	lb.refuses(first.invite("--role balancer").Command+" --bind 10.9.9.9:80", 1, "does not have that address")
	lb.run(first.invite("--role balancer").Command) // Its token names no service.
	lb.awaitHosts(private, outside)
	outside.eventually("status --endpoints https://203.0.113.2:4001", "2 ready")

	first.run("drain 203.0.113.4 --min-healthy 1 --wait 1m")
	if got := lb.visit(); got != strings.Repeat("10.0.0.5\n", 6) {
		t.Errorf("after a drain by the public address, visitors get %q", got)
	}
	first.run("undrain 203.0.113.4 --wait 1m")

	first.refuses("init --address 203.0.113.1", 1, "--address: refusing to overwrite")
	first.kill()
	public.run("rm -r /services/shop")
	public.eventually("get /services/shop/vm4", "10.0.0.4:8080")
	public.eventually("get /services/shop/vm5", "203.0.113.5:8080")
	lb.awaitHosts(private, outside)
}

// A proxy that refuses the nodes is named, and is no reason to retry.
func TestJoinNamesProxy(t *testing.T) {
	runsLight(t)
	node := newClosedLab(t).newRented(1)
	node.run("init")
	join := node.invite("--role balancer").Command
	node.place.inside(func() {
		lbtest.Serve(t, "127.0.0.1:3128", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	})
	node.env = []string{"HTTPS_PROXY=http://127.0.0.1:3128", "NO_PROXY=none"}
	if out, code := node.try(join + " --wait 2s"); code != 2 || !strings.Contains(out, "the proxy 127.0.0.1:3128") || strings.Contains(out, "Retrying") {
		t.Errorf("exit code %d: %s", code, out)
	}
}
