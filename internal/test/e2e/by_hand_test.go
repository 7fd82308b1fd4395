//go:build linux

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/base/child/childtest"
)

// A cluster that is set up by hand, without the package and without "registry init", works. The machines have a network and a systemd of
// their own; the only thing that is not real is ssh.
func TestSetUpByHand(t *testing.T) {
	runsIdle(t)
	q := &quickstart{document: openDocument(t, "internal/test/e2e/testdata/by_hand.md"), machines: newMachines(t, 4)}
	vm1 := q.machines["vm1"]
	q.build()
	q.install()

	q.run("addr=$(hostname -I")
	q.prints("registry members\n")
	q.reaches("vm4", true)
	q.run("nft -f - ")
	q.reaches("vm4", false)
	q.reaches("vm3", true)

	q.run("rm -f /etc/nginx/sites-enabled/default\n")
	if got := q.run("curl http://10.0.0.2:4001/v2/keys/frontends/vm1 "); !strings.Contains(got, `"action":"set"`) {
		t.Errorf("registered by hand: %s", got)
	}
	q.run("install -d /etc/rollcall/register.d\n")
	q.eventually("vm2", "registry ls /frontends", "/frontends/vm1\n/frontends/vm2\n/frontends/vm3\n")
	q.prints("registry ls /frontends\n")

	q.hostFails("vm2")
	if got := q.run("touch /etc/haproxy/pools.cfg\n"); !strings.Contains(got, "10.0.0.2:8080") {
		t.Errorf("lbsync would do: %s", got)
	}
	q.run("cat >>/etc/haproxy/haproxy.cfg ")
	q.eventually("vm3", "curl -s http://10.0.0.3/ || true", "hello from") // The new port opens a moment after the reload.
	q.prints("registry applied /frontends/vm1 --quiet\n")

	q.run("registry set /settings/motd welcome\n")
	q.eventually("vm2", "registry get /settings/motd || true", "welcome\n")
	vm1.loses(q.on("systemctl poweroff --force --force\n", "vm1"))
	begin := time.Now()
	if got := q.run("registry get /settings/motd\n"); got != "welcome\n" {
		t.Errorf("without vm1: %s", got)
	}
	q.eventually("vm3", "registry members | grep -o MISSING || true", "MISSING\n")
	q.prints("registry applied /frontends/vm1 --gone --quiet\n")
	t.Logf("vm1 was out after %v", time.Since(begin))
	vm1.press()
	vm1.waitBooted()
	if got := q.run("registry applied /frontends/vm1 --quiet\n"); !strings.HasSuffix(got, "\nwelcome\n") || members(got) != "vm3 vm1 vm2" {
		t.Errorf("with vm1 again: %s", got)
	}
}

// prints runs a block and compares what it prints with the block of text behind it, line by line where the order is
// not chance. Times may differ.
func (q *quickstart) prints(words string) {
	q.t.Helper()
	got := q.run(words)
	want := q.take("text", "")
	times := regexp.MustCompile(`\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ`)
	if times.ReplaceAllString(sortHellos(got), "T") != times.ReplaceAllString(sortHellos(want.text), "T") {
		q.t.Errorf("%s: printed\n%swant\n%s", want.where, got, want.text)
	}
}

// sortHellos sorts the answers of the web servers, which come in any order, among themselves.
func sortHellos(text string) string {
	hello := regexp.MustCompile(`(?m)^hello .*$`)
	sorted := hello.FindAllString(text, -1)
	slices.Sort(sorted)
	return hello.ReplaceAllStringFunc(text, func(string) string {
		first := sorted[0]
		sorted = sorted[1:]
		return first
	})
}

// build makes the program in a copy of the checkout, and copies it to the machines.
func (q *quickstart) build() {
	q.t.Helper()
	b := q.sh("make build\n")
	if got := q.where(b); !slices.Equal(got, []string{"your machine"}) {
		q.t.Fatalf("%s: for %v", b.where, got)
	}
	dir := q.t.TempDir()
	scp := "#!/bin/sh\nfor to; do :; done\nto=${to#root@}\nto=" + filepath.Dir(q.machines["vm1"].home) + "/${to%:}\n" +
		"for file; do case $file in root@*) ;; *) cp \"$file\" \"$to/\" ;; esac; done\n"
	childtest.WriteScript(q.t, filepath.Join(dir, "scp"), scp)
	newWorkplace(q.t, false).open("PATH=" + dir + ":" + os.Getenv("PATH")).run(b)
}

// install installs what was copied. The packages of the distribution are here already, by the names that the document has.
func (q *quickstart) install() {
	q.t.Helper()
	b := q.sh("apt-get install -y ")
	b.text = strings.Replace(b.text, "apt-get install -y", "dpkg --status", 1)
	q.runBlock(b, q.where(b)...)
	q.run("install -m 755 registry /usr/bin/\n")
}

// legacySettings are those of /etc/default/rollcall-host when the unit was a loop around curl. They register one more service.
const legacySettings = `cat >/etc/default/rollcall-host <<END
NODES=http://10.0.0.9:4001 http://10.0.0.1:4001
KEY=/legacy/fe1
VALUE=10.0.0.1:8080
TTL=15
CHECK=curl --silent --fail --output /dev/null http://10.0.0.1:8080/
END
`

// hostFails kills the unit that keeps a machine in the registry, where the machine then stays; stopping it takes the machine out.
// The new start reads the legacy settings, too.
func (q *quickstart) hostFails(name string) {
	q.t.Helper()
	get := "registry get /frontends/" + name + " || true\n"
	do := func(commands string) string { return q.runBlock(docBlock{where: name, text: commands + get}, name) }
	killed := "systemctl kill --signal=KILL rollcall-host\nuntil systemctl show --property=SubState rollcall-host | grep -q auto-restart; do sleep 0.1; done\n"
	if got := do(legacySettings + killed); !strings.HasSuffix(got, ":8080\n") {
		q.t.Errorf("%s, whose unit has failed: %s", name, got)
	}
	q.eventually(name, "registry get /legacy/fe1 || true", "10.0.0.1:8080\n")
	if got := do("until systemctl is-active --quiet rollcall-host; do sleep 0.1; done\nrm /etc/default/rollcall-host\nsystemctl stop rollcall-host\n"); strings.HasSuffix(got, ":8080\n") {
		q.t.Errorf("%s, whose unit was stopped, is in the registry: %s", name, got)
	}
	do("systemctl start rollcall-host\n")
	q.eventually(name, get, ":8080\n")
}

// reaches checks whether a machine reaches the ports of vm1's node.
func (q *quickstart) reaches(name string, want bool) {
	q.t.Helper()
	for _, port := range []string{"4001", "7946"} {
		text := "timeout 1 bash -c ': </dev/tcp/10.0.0.1/" + port + "' && echo open || echo shut"
		if got := q.runBlock(docBlock{where: name, text: text}, name); got == "open\n" != want {
			q.t.Errorf("port %s is %sto %s", port, got, name)
		}
	}
}
