//go:build linux

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
)

// certLifetime is so short that every certificate expires, and each connection outlives its own, while the test runs.
const certLifetime = 30 * time.Second

// The six commands of docs/quickstart.md set up a cluster from the Debian package, on booted machines with two networks. It survives
// the loss of its first node: a host joins, and all certificates renew, without a failed request.
func TestQuickstart(t *testing.T) { runQuickstart(t, "haproxy") }

// All of that also holds if the load balancer has a freshly installed nginx, which is the one in the PATH.
func TestQuickstartWithNginx(t *testing.T) { runQuickstart(t, "nginx") }

func runQuickstart(t *testing.T, proxy string) {
	t.Helper()
	runsMachines(t)
	q := &quickstart{document: openDocument(t, "docs/quickstart.md"), machines: newMachines(t, 7), proxy: proxy}
	for _, m := range q.machines {
		m.place.rent()
	}
	q.installPackage()
	for _, name := range []string{"vm3", "vm4", "vm5", "vm7"} {
		q.do(name, webServer)
	}
	if proxy == "nginx" {
		q.do("vm6", "rm -rf /usr/sbin/haproxy /etc/nginx/modules-enabled/*\ncp "+lbtest.Program(t, "nginx")+" nginx; mv nginx /usr/sbin/")
		t.Log(q.do("vm6", "nginx -v 2>&1"))
	}
	q.do("vm6", "systemctl enable --now "+proxy)
	q.do("vm1", "export ROLLCALL_CERT_LIFETIME="+certLifetime.String())

	printed := q.run("registry init\n")
	joins := map[string]string{}
	for _, role := range []string{"node", "host", "balancer"} {
		joins[role] = q.join(role, printed)
	}
	q.eventually("vm1", "curl -s http://10.0.0.6/ || true", "hello from")
	if got := q.run("curl http://10.0.0.6/\n"); !strings.HasPrefix(got, "hello from vm") {
		t.Errorf("a visitor gets %q", got)
	}
	q.logsHost()
	q.eventually("vm2", "registry status >/dev/null && echo fine || true", "fine")
	t.Log(q.run("registry status\n"))

	q.losesFirstNode()
	q.replacesFirstNode()
	q.drainsBesideDownload()
	q.repeats(joins)
	q.revokes()
	q.uninstalls()
}

// logsHost finds a visit where tasks.md says that Debian's packages log it.
func (q *quickstart) logsHost() {
	q.t.Helper()
	if q.proxy == "nginx" {
		q.eventually("vm6", "cat /var/log/nginx/access.log", " 10.0.0.6 10.0.0.")
		return
	}
	q.eventually("vm6", "journalctl -u haproxy", "rollcall.http web/s_10.0.0.")
}

// drainsBesideDownload takes a host out while a slow download from another one keeps an old worker. The packaged unit must allow that.
func (q *quickstart) drainsBesideDownload() {
	q.t.Helper()
	q.do("vm7", `echo 'server { listen 8082; root /run; limit_rate 1k; }' >/etc/nginx/conf.d/slow.conf; truncate -s 1M /run/large
systemctl reload nginx`)
	q.do("vm2", "registry set /services/slow/one 10.0.0.7:8082; registry route set slow.example.com slow --wait 30s")
	q.do("vm2", "curl -sN -o large -H 'Host: slow.example.com' http://10.0.0.6/large & echo $! >download.pid")
	q.eventually("vm2", "find . -name large -size +0", "large")
	q.do("vm2", "registry drain web/vm4 --wait 30s; registry undrain web/vm4 --wait 30s; kill $(cat download.pid)")
	q.do("vm2", "registry route rm slow.example.com --wait 30s; registry rm /services/slow/one")
}

// breakable makes a server of nginx fail its pages, but not its health check, while the file /run/broken-PORT exists.
const breakable = `if ($uri = /health) { return 200; } if (-e /run/broken-$server_port) { return 500; }`

const webServer = `rm -f /etc/nginx/sites-enabled/default
echo 'server { listen 8080; ` + breakable + `' "return 200 'hello from $(hostname)\\n'; }" >/etc/nginx/conf.d/hello.conf
systemctl enable --now nginx`

// releaseDir returns a directory with the Debian package.
var releaseDir = builtOnce("dist", func(dir string) error {
	return runBuild([]string{"DIST=" + dir, "ARCHS=" + runtime.GOARCH, "FORMATS=deb"}, "../../../.ci/release", "v0.1.0")
})

// installPackage installs the Debian package on all machines.
func (q *quickstart) installPackage() {
	q.t.Helper()
	dist := releaseDir(q.t)
	var names []string
	for name, m := range q.machines {
		if err := os.Link(filepath.Join(dist, "rollcall_0.1.0_"+runtime.GOARCH+".deb"), filepath.Join(m.home, "rollcall.deb")); err != nil {
			q.t.Fatal(err)
		}
		names = append(names, name)
	}
	q.runBlock(docBlock{where: "install", text: "dpkg -i rollcall.deb"}, names...)
}

// join runs the block for a role, which must be the command that init has printed, and returns that command.
func (q *quickstart) join(role, printed string) string {
	q.t.Helper()
	b := q.sh("registry join 10.0.0.1 --token rc-" + role + "-...")
	b.text = strings.Replace(b.text, "rc-"+role+"-...", regexp.MustCompile(`rc-`+role+`-\S+`).FindString(printed), 1)
	if !strings.Contains(printed, "  "+b.text) {
		q.t.Fatalf("%s: init has not printed\n%sbut\n%s", b.where, b.text, printed)
	}
	q.t.Log(q.runBlock(b, q.where(b)...))
	return b.text
}

// load has visitors ask the load balancer, and a host ask a node over a connection that it keeps. Each line of the logs is one status.
const load = `curl -s --rate 50/s -o /dev/null -w '%{stderr}%{http_code}\n' 'http://10.0.0.6/visit?[1-1000000]' 2>visits.log & echo $! >load.pid
dir=/var/lib/rollcall/host
curl -s --rate 10/s -o /dev/null -w '%{stderr}%{http_code}\n' --cacert /etc/rollcall/ca.pem --cert $dir/cert.pem --key $dir/key.pem \
	'https://10.0.0.2:4001/v2/keys/services/web/vm5?n=[1-1000000]' 2>reads.log & echo $! >>load.pid`

// losesFirstNode destroys vm1 under load, joins vm7, and waits until all certificates of that time have expired.
func (q *quickstart) losesFirstNode() {
	q.t.Helper()
	q.do("vm5", load)
	q.do("vm1", "systemctl disable rollcall-registry") // The machine returns as a new one.
	q.machines["vm1"].loses(docBlock{where: "vm1", text: "systemctl poweroff --force --force"})
	q.t.Log(q.do("vm7", q.run("registry token create --role host --service web\n")))
	survivors := map[string]string{"vm2": "node", "vm3": "node", "vm4": "host", "vm5": "host", "vm6": "balancer", "vm7": "host"}
	for name, role := range survivors {
		q.do(name, "cp /var/lib/rollcall/"+role+"/cert.pem old.pem")
	}
	q.changesHost()
	q.deploys()
	q.changesSettings()
	q.releasesCanary()
	for name := range survivors {
		q.eventually(name, "openssl x509 -checkend 0 -in old.pem || true", "will expire")
	}
	for name := range survivors {
		q.do(name, "registry ls /services/web")
	}
	q.do("vm5", "kill $(cat load.pid)")
	visits, reads := q.wantAllOK("visits.log"), q.wantAllOK("reads.log")
	served := 0
	for _, name := range []string{"vm4", "vm5", "vm7"} {
		count, _ := strconv.Atoi(strings.TrimSpace(q.do(name, "grep -c /visit /var/log/nginx/access.log")))
		q.t.Logf("%s served %d visits", name, count)
		served += count
	}
	if served < visits {
		q.t.Errorf("the hosts served %d of %d visits", served, visits)
	}
	q.t.Logf("%d visits and %d reads of the registry", visits, reads)
	for _, name := range []string{"vm2", "vm3"} {
		if got := q.do(name, "curl -sk https://127.0.0.1:4001/metrics | grep ^rollcall_access_refused"); !strings.HasSuffix(got, " 0\n") {
			q.t.Errorf("%s has refused requests: %s", name, got)
		}
	}
}

// wantAllOK checks that a log of the load has only status 200, and returns how many.
func (q *quickstart) wantAllOK(log string) int {
	q.t.Helper()
	text, err := os.ReadFile(filepath.Join(q.machines["vm5"].home, log))
	lines := strings.Fields(string(text[:strings.LastIndex(string(text), "\n")+1]))
	failed := slices.DeleteFunc(slices.Clone(lines), func(status string) bool { return status == "200" })
	if err != nil || len(lines) < 100 || len(failed) > 0 {
		q.t.Errorf("%s: %d requests, failed: %v, %v", log, len(lines), failed, err)
	}
	return len(lines)
}

// repeats runs the commands again, which restarts nothing. A node becomes a host too, and a host adds a service and reboots.
func (q *quickstart) repeats(joins map[string]string) {
	q.t.Helper()
	pids := "systemctl show -P MainPID rollcall-registry rollcall-host rollcall-lbsync " + q.proxy
	for name, command := range map[string]string{"vm2": joins["node"], "vm3": "registry init", "vm4": joins["host"], "vm6": joins["balancer"]} {
		before := q.do(name, pids)
		if got := q.do(name, command); !strings.Contains(got, "already") || q.do(name, pids) != before {
			q.t.Errorf("%s, repeated: %s", name, got)
		}
	}
	if got := q.do("vm4", strings.TrimSpace(joins["host"])+" --check 'test -r /etc/shadow' 2>&1 || true"); !strings.Contains(got, "keeps its settings") {
		q.t.Errorf("a check that only root passes: %s", got)
	}
	proxyPID := "systemctl show -P MainPID " + q.proxy
	before := q.do("vm6", proxyPID)
	q.do("vm6", "rm /var/lib/rollcall/balancer/cert.pem\n"+q.do("vm2", "registry token create --role balancer"))
	if q.do("vm6", proxyPID) != before {
		q.t.Error("the load balancer has visitors, and a new certificate has restarted it")
	}
	for name, service := range map[string]string{"vm3": "web", "vm4": "api"} {
		want := fmt.Sprintf("Registered %s/%s as 10.0.0.%s:8080", service, name, name[2:])
		if got := q.do(name, q.do("vm2", "registry token create --role host --service "+service)); !strings.Contains(got, want) {
			q.t.Errorf("%s joins %s: %s", name, service, got)
		}
	}
	q.do("vm2", "registry applied /services/api/vm4 --quiet")
	q.t.Log(q.run("registry route set api.example.com api --wait 30s\n"))
	if got := q.do("vm2", "curl -s -H 'Host: api.example.com' 'http://10.0.0.6/?[1-6]'"); got != strings.Repeat("hello from vm4\n", 6) {
		q.t.Errorf("visitors of the route get %q", got)
	}
	vm4 := q.machines["vm4"]
	vm4.loses(docBlock{where: "vm4", text: "systemctl poweroff --force --force"})
	vm4.press()
	vm4.waitBooted()
	q.eventually("vm4", "systemctl show -P StatusText rollcall-host", "2 of 2")
}

// revokes locks a host with a container out: the other node refuses it, and the load balancer drops both.
func (q *quickstart) revokes() {
	q.t.Helper()
	serveDocker(q.t, fmt.Sprintf("/proc/%d/root/run/docker.sock", systemdBelow(q.machines["vm7"].chassis)), "api")
	join, _, _ := strings.Cut(q.do("vm2", "registry token create --role host --service api"), " --service")
	q.t.Log(q.do("vm7", "chgrp www-data /run/docker.sock; chmod 660 /run/docker.sock\n"+join+" --docker"))
	q.eventually("vm2", "curl -s -H 'Host: api.example.com' 'http://10.0.0.6/?[1-4]'", "hello from vm7")
	q.do("vm2", "registry machines revoke vm7")
	q.do("vm2", "registry applied /services/api/vm7:api1 --gone --quiet")
	q.eventually("vm7", "registry ls --endpoints https://10.0.0.3:4001 2>&1 || true", "host vm7 was revoked")
	q.do("vm3", "registry applied /services/web/vm7 --gone --quiet")
	q.t.Log(q.do("vm3", "registry machines; registry token list"))
}

// uninstalls purges the package in the order of upgrade.md. No key is left on a machine with two roles, and the load balancer
// restarts with its hosts and routes.
func (q *quickstart) uninstalls() {
	q.t.Helper()
	purge := docBlock{where: "uninstall", text: "dpkg -P rollcall"}
	q.runBlock(purge, "vm6")
	q.do("vm2", "registry balancers --forget $(registry balancers --json | jq -r '.[].id')")
	q.runBlock(purge, "vm3", "vm4", "vm5")
	q.runBlock(purge, "vm1", "vm2")
	if got := q.do("vm3", "find /etc/rollcall /var/lib/rollcall /var/lib/private -type f 2>/dev/null || true"); got != "" {
		q.t.Errorf("left after a purge:\n%s", got)
	}
	q.do("vm6", "systemctl restart "+q.proxy)
	if got := q.do("vm2", "curl -s 'http://10.0.0.6/?[1-6]' | sort -u"); got != "hello from vm3\nhello from vm4\nhello from vm5\n" {
		q.t.Errorf("without Rollcall, visitors get %q", got)
	}
	if got := q.do("vm2", "curl -s -H 'Host: api.example.com' 'http://10.0.0.6/?[1-6]' | sort -u"); got != "hello from vm4\n" {
		q.t.Errorf("without Rollcall, visitors of the route get %q", got)
	}
}

// do runs commands on a machine, and returns what they have printed.
func (q *quickstart) do(name, commands string) string {
	q.t.Helper()
	return q.runBlock(docBlock{where: name, text: commands}, name)
}

// quickstart is a document whose blocks run on the machines that it names.
type quickstart struct {
	*document
	machines map[string]*machine
	latest   []string // the machines of the latest block
	proxy    string   // the unit of the load balancer
}

// machineNames are the machines in the sentence before a block.
var machineNames = regexp.MustCompile(`\*\*(vm\d(?:\*\* and \*\*vm\d)?|all three|your machine)\*\*`)

// where returns the machines that a block is for: those that the paragraph before it names last, or those of the block
// before it when nothing stands between the two.
func (q *quickstart) where(b docBlock) []string {
	q.t.Helper()
	names := machineNames.FindAllStringSubmatch(b.before, -1)
	if b.before == "" {
		return q.latest
	}
	if len(names) == 0 {
		q.t.Fatalf("%s: nothing says on which machine:\n%s", b.where, b.text)
	}
	q.latest = strings.Split(names[len(names)-1][1], "** and **")
	if q.latest[0] == "all three" {
		q.latest = []string{"vm1", "vm2", "vm3"}
	}
	return q.latest
}

// on takes a block that must be for one machine.
func (q *quickstart) on(words, name string) docBlock {
	q.t.Helper()
	b := q.sh(words)
	if got := q.where(b); !slices.Equal(got, []string{name}) {
		q.t.Fatalf("%s: for %v, not for %s", b.where, got, name)
	}
	return b
}

// run takes a block, runs it on its machines at the same time, and returns what it has printed on the last of them.
func (q *quickstart) run(words string) string {
	q.t.Helper()
	b := q.sh(words)
	return q.runBlock(b, q.where(b)...)
}

func (q *quickstart) runBlock(b docBlock, names ...string) string {
	q.t.Helper()
	for _, name := range names {
		q.machines[name].term.begin(b)
	}
	printed := ""
	for _, name := range names {
		printed = q.machines[name].term.end(b)
	}
	return printed
}

// eventually waits until a command prints something on a machine.
func (q *quickstart) eventually(name, command, want string) {
	q.t.Helper()
	b := docBlock{where: name, text: command}
	pollSlowly(q.t, time.Minute, command+" prints "+want, func() bool { return strings.Contains(q.runBlock(b, name), want) })
}
