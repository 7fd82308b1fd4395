//go:build linux

package e2e

import (
	"regexp"
	"strings"
	"testing"

	"rollcall/lbsync/lbtest"
)

// The commands of existing-load-balancer.md, and the steps that "lbsync init" prints, take a serving HAProxy into a joined cluster and out again.
// To need only three machines, the node is also the spare server, and the load balancer is also the server vm5.
func TestConnectExistingHAProxy(t *testing.T) {
	runsLong(t)
	q := &quickstart{document: openDocument(t, "docs/guides/existing-load-balancer.md"), machines: newMachines(t, 3)}
	const node, server, balancer = "vm1", "vm2", "vm3"
	q.installPackage()
	q.runBlock(docBlock{where: "servers", text: webServer}, node, server, balancer)
	addresses := strings.NewReplacer("10.0.0.4", "10.0.0.2", "10.0.0.5", "10.0.0.3", "10.0.0.7", "10.0.0.1")
	q.do(balancer, "cat >>/etc/haproxy/haproxy.cfg <<EOF\n"+addresses.Replace(q.take("haproxy", "frontend").text)+"EOF\nsystemctl enable --now haproxy")
	q.do(node, "registry init")
	q.wantServed("before", 0, 20, 10)

	q.do(balancer, q.runBlock(q.sh("registry token create --role balancer"), node))
	q.wantPrinted(q.do(balancer, importLocalhost), "with its current IP address, ::1")
	_, printed, _ := strings.Cut(q.runBlock(q.sh("registry lbsync init"), balancer), "Next steps:")
	t.Log(printed)
	steps := regexp.MustCompile(`(?m)(?:^       \S.*\n)+`).FindAllString(printed, -1)
	register, install, rollBack, start := steps[0], steps[1], steps[2], steps[3]
	q.wantPrinted(register, addresses.Replace(q.sh("registry drain").text))
	q.wantPrinted(install, q.sh("cmp ").text)
	q.wantPrinted(start, q.sh("systemctl enable").text)
	q.do(node, register)
	q.do(balancer, strings.TrimSpace(install)+" || exit\n"+start)
	q.do(node, "registry applied /services/web/vm5 --quiet")
	q.wantServed("after the steps", 0, 20, 10)

	q.runBlock(q.sh("registry status\nregistry drain vm5"), node)
	q.wantServed("without vm5", 0, 30, 0)
	q.runBlock(q.sh("registry undrain vm5"), node)

	create := q.sh("registry token create --role host")
	q.wantPrinted(printed, create.text+q.sh("registry join").text)
	token := regexp.MustCompile(`rc-host-\S+`).FindString(q.runBlock(create, node))
	for _, join := range regexp.MustCompile(`# On 10.0.0.(\d):\n((?:.*&&\n)*.*)`).FindAllStringSubmatch(printed, -1) {
		q.do("vm"+join[1], "TOKEN="+token+"\n"+join[2]+" || exit")
	}
	for _, name := range []string{"vm5", "vm4", "vm7"} {
		q.eventually(node, "registry get --json /services/web/"+name, `"ttl"`)
	}
	q.runBlock(q.sh("registry route set www.example.com web"), node)
	q.do(node, "registry applied /services/web/vm4 --quiet\nregistry status")
	q.wantServed("with heartbeats and a route", 0, 20, 10)

	q.do(node, "registry undrain web/vm7 --wait 1m\nregistry drain vm4 --wait 1m")
	q.wantServed("with the spare in place of vm4", 15, 0, 15)

	q.wantPrinted(rollBack, q.sh("systemctl disable").text)
	q.do(balancer, strings.TrimSpace(rollBack)+" || exit\nsystemctl restart haproxy")
	q.wantServed("after the rollback", 0, 20, 10)
}

// importLocalhost shows the proposal for a file that no HAProxy has loaded. HAProxy would take the resolver's first address.
const importLocalhost = `printf '127.0.0.1 localhost\n::1 localhost\n' >/etc/hosts
printf 'listen local\n bind :81\n server a localhost:82\n' >local.cfg
registry lbsync init local.cfg`

// wantPrinted checks that a command has printed each of some lines.
func (q *quickstart) wantPrinted(printed, shown string) {
	q.t.Helper()
	for line := range strings.Lines(shown) {
		if !strings.Contains(printed, line) {
			q.t.Errorf("want\n%s\nbut the command prints\n%s", line, printed)
		}
	}
}

// wantServed sends 30 requests to vm3's load balancer, and checks how many vm1, vm2 and vm3 have answered. Round robin may begin anywhere.
func (q *quickstart) wantServed(when string, want ...int) {
	q.t.Helper()
	answers := q.do("vm1", "curl -sf --fail-early -H 'Host: www.example.com' 'http://10.0.0.3/?[1-30]'")
	for i, name := range []string{"vm1", "vm2", "vm3"} {
		if got := strings.Count(answers, name); max(got-want[i], want[i]-got) > min(want[i], 1) {
			q.t.Errorf("%s, %s answers %d requests, want %d", when, name, got, want[i])
		}
	}
}

// "lbsync init" recognizes a joined cluster by any of its credentials, and uses those of the load balancer on a machine with several roles.
func TestLbsyncInitCredentials(t *testing.T) {
	runsLight(t)
	lbtest.Program(t, "haproxy")
	m := newRootDir(t, "n1")
	m.run("init")
	m.run(m.invite("--role balancer").Command)
	m.write("haproxy.cfg", "defaults\n mode http\nfrontend f\n bind :80\n default_backend web\nbackend web\n server a 127.0.0.9:81\n")
	m.write("joined.token", m.invite("--role admin").Token)
	m.write("other.token", "secret")
	own := m.path("var/lib/rollcall/node/")
	for flags, want := range map[string]string{
		"": "balancer/cert.pem",
		"--cert " + own + "/cert.pem --key " + own + "/key.pem": "node/cert.pem",
		"--token-file " + m.path("joined.token"):                "prefix: /services/web",
		"--token-file " + m.path("other.token"):                 "prefix: /web",
	} {
		if got := m.run("lbsync init --config " + m.path("lbsync.yaml") + " " + m.path("haproxy.cfg") + " " + flags); !strings.Contains(got, want) {
			t.Errorf("%s: no %q in\n%s", flags, want, got)
		}
	}
}
