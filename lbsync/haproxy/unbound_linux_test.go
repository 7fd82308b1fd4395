package haproxy

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"rollcall/lbsync/internal/procs"
	"rollcall/lbsync/lbtest"
)

// While an address of the configuration is at the other balancer, HAProxy is not reloaded: that would pause all its listeners, in vain.
// Hosts come and go meanwhile. The reload follows when the address is back. Once HAProxy listens there, it needs the address no more.
func TestReloadWaitsForAddress(t *testing.T) {
	t.Parallel()
	if !lbtest.PrivateNetwork(t) {
		return
	}
	r := newFaultRig(t)
	r.register("one")
	stop := r.start(t)
	r.converged(t, "one")
	stop()
	before := r.reloads(t)

	template := readFile(t, r.conf.Template) + "\nfrontend shared\n    bind 10.99.0.9:8081\n    default_backend frontends\n"
	writeFile(t, r.conf.Template, template)
	stop = r.start(t)
	lbtest.Eventually(t, waitLimit, "the status names the address", func() bool {
		return strings.Contains(r.syncer.Status().Targets[0].Error, "cannot bind 10.99.0.9:8081")
	})
	r.register("two")
	r.serves(t, "one", "two")
	lbtest.Eventually(t, waitLimit, "the file has the new host", func() bool { return slices.Equal(r.inFile(t), r.addrs("one", "two")) })
	if n := r.reloads(t) - before; n > 0 {
		t.Errorf("%d reloads without the address", n)
	}
	lbtest.IP(t, "addr", "add", "10.99.0.9/32", "dev", "lo")
	r.converged(t, "one", "two")
	stop()

	lbtest.IP(t, "addr", "del", "10.99.0.9/32", "dev", "lo")
	writeFile(t, r.conf.Template, "# Another structure.\n"+template)
	r.start(t)
	r.converged(t, "one", "two")
	if n := r.reloads(t) - before; n != 2 {
		t.Errorf("%d reloads for two changes", n)
	}
}

func TestToBind(t *testing.T) {
	const text = `frontend a
    bind 10.0.0.1:80,ipv4@10.0.0.2:81 name x # bind 10.0.0.9:80
    bind "[2001:db8::1]:443" ssl
    bind :80
    bind *:80,0.0.0.0:81,${IP}:80,fd@3,/run/x.sock,host:80
    bind 10.0.0.3:80 transparent
    bind 10.0.0.4:80 namespace blue
    # bind 10.0.0.5:80
    bind
`
	want := []netip.AddrPort{netip.MustParseAddrPort("10.0.0.1:80"), netip.MustParseAddrPort("10.0.0.2:81"), netip.MustParseAddrPort("[2001:db8::1]:443")}
	if got := toBind(text); !slices.Equal(got, want) {
		t.Errorf("got %v", got)
	}
}

func TestListening(t *testing.T) {
	for host, path := range map[string]string{"127.0.0.2": "/proc/net/tcp", "[::1]": "/proc/net/tcp6"} {
		if addr := netip.MustParseAddrPort(lbtest.Serve(t, host+":0", http.NotFound)); !slices.Contains(procs.Listeners(), addr) {
			t.Errorf("%v is not in %s", addr, path)
		}
	}
}
