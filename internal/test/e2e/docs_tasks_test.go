//go:build linux

package e2e

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// page opens another page of the manual for the same machines.
func (q *quickstart) page(name string) *quickstart {
	q.t.Helper()
	return &quickstart{document: openDocument(q.t, "docs/"+name), machines: q.machines}
}

var tokenPlace = regexp.MustCompile(`(rc-[a-z]+-)\.\.\.`)

// runWithToken runs a block with a token that an earlier one has printed. vm1 may be down, so it also takes the printed addresses.
func (q *quickstart) runWithToken(words, printed string) string {
	q.t.Helper()
	b := withPrintedToken(q.sh(words), printed)
	return q.runBlock(b, q.where(b)...)
}

func withPrintedToken(b docBlock, printed string) docBlock {
	join := regexp.MustCompile(`registry join \S+ --token ` + tokenPlace.FindStringSubmatch(b.text)[1] + `\S+`)
	b.text = join.ReplaceAllLiteralString(b.text, join.FindString(printed))
	return b
}

// asDeployer returns a block for "your machine" as a script that has only a printed token, and not the settings of a joined machine.
func (q *quickstart) asDeployer(words, printed string) string {
	q.t.Helper()
	token := regexp.MustCompile(`rc-deployer-\S+`).FindString(printed)
	return "(export ROLLCALL_CLIENT_CONFIG= ROLLCALL_TOKEN=" + token + "\n" + q.on(words, "your machine").text + ")"
}

// changesHost runs the blocks of hosts.md.
func (q *quickstart) changesHost() {
	q.t.Helper()
	d := q.page("hosts.md")
	d.runWithToken("registry join", d.run("registry token create"))
	q.wantPrinted(q.do("vm4", "cat /etc/rollcall/register.d/web.yaml"), d.take("yaml", "key:").text)
	d.run("echo 'check_timeout")
	d.take("ini", "[Unit]")
}

// pageCheckBySSH stands in for "ssh HOST check-page [ADDRESS]", because the machines have no SSH server.
const pageCheckBySSH = `ssh() { local address=${3-localhost:8080}; "$2" "${address/localhost/10.0.0.${1#vm}}"; }`

// wantBrokenPage runs commands that must end with the failure of check-page. As in a reader's shell, a failed line does not end them.
func (q *quickstart) wantBrokenPage(name, commands string) {
	q.t.Helper()
	q.wantPrinted(q.do(name, "( "+commands+" ) 2>&1 || echo exit code $?"), brokenPageError+"\nexit code 22\n")
}

// runBroken runs such commands on a machine while the pages at a host's port fail.
func (q *quickstart) runBroken(name, commands, host, port string) {
	q.t.Helper()
	q.do(host, "touch /run/broken-"+port)
	q.wantBrokenPage(name, commands)
	q.do(host, "rm /run/broken-"+port)
}

// wantNoVisitors checks that the load balancer does not use a host.
func (q *quickstart) wantNoVisitors(host string) {
	q.t.Helper()
	if got := q.do("vm6", "curl -fsS 'http://127.0.0.1/?[1-20]'"); strings.Contains(got, host) {
		q.t.Errorf("%s gets visitors after a broken release:\n%s", host, got)
	}
}

// deploys runs the blocks of deploy.md, each with a broken release and then with a good one.
func (q *quickstart) deploys() {
	q.t.Helper()
	d := q.page("deploy.md")
	d.sh("#!/bin/sh")
	install := "install /dev/stdin /usr/local/bin/check-page <<'END'\n" + checkPageScript(q.t, 1) + "END"
	q.runBlock(docBlock{where: "check-page", text: install}, "vm3", "vm4", "vm7")
	q.do("vm7", pageCheckBySSH)
	token := d.run("registry token create")
	d.take("yaml", "on:") // TestRollingDeploy runs it.
	q.do("vm7", d.asDeployer("registry drain web/vm4", token))
	q.do("vm4", "systemctl restart nginx")
	undrain := d.asDeployer("ssh vm4 check-page", token)
	q.runBroken("vm7", undrain, "vm4", "8080")
	q.wantNoVisitors("vm4")
	q.do("vm7", undrain)

	fromHost := strings.Replace(d.on("systemctl stop rollcall-host", "vm4").text, "my-service", "nginx", 1)
	q.wantBrokenPage("vm4", strings.Replace(fromHost, "nginx", "nginx; touch /run/broken-8080", 1))
	q.wantNoVisitors("vm4")
	q.do("vm4", "rm /run/broken-8080\n"+fromHost)

	join := withPrintedToken(d.on("check-page", "vm7"), q.do("vm2", "registry token create --role host --service web")).text
	q.runBroken("vm3", join, "vm3", "8080") // Unlike vm7, it is no host yet.
	q.wantNoVisitors("vm3")
	q.do("vm7", join)
}

// changesSettings runs the blocks of services.md.
func (q *quickstart) changesSettings() {
	q.t.Helper()
	d := q.page("services.md")
	set := d.on("registry service set web", "vm2")
	printed := d.take("text", "web: sticky").text
	if q.proxy == "nginx" && !nginxSetsCookies(q.t) {
		q.wantPrinted(q.do("vm2", strings.TrimSpace(set.text)+" 2>&1 || true"), "--balance source")
	} else {
		q.wantPrinted(q.do("vm2", strings.TrimSpace(set.text)+" 2>&1"), printed)
		q.wantPrinted(q.do("vm6", "curl -fsSi http://127.0.0.1/"), "rollcall_web=")
	}
	for _, recipe := range commandRecipes[1:] { // TestServiceRecipes runs them all.
		command := d.sh("registry service set")
		if recipe.name == "grpc" {
			q.runBlock(command, "vm2")
		}
	}
	d.run("registry service show")
	d.run("registry service set green")
	q.do("vm2", "registry service unset api protocol response-timeout --wait 30s")
}

// releasesCanary runs the blocks of canary.md, and counts which of 200 client addresses get the new version.
func (q *quickstart) releasesCanary() {
	q.t.Helper()
	d := q.page("canary.md")
	q.do("vm5", `echo 'events {} pid /run/canary.pid; http { server { listen 8081; `+breakable+`
		return 200 "new version\n"; } }' >canary.conf; nginx -c $PWD/canary.conf`)
	var visits []string
	for i := range 200 {
		visits = append(visits, "-fsS -H Host:shop.example.com --interface 127.0.1."+strconv.Itoa(i+1)+" http://127.0.0.1/")
	}
	wantNew := func(least, most int) {
		q.t.Helper()
		if n := strings.Count(q.do("vm6", "curl --fail-early "+strings.Join(visits, " --next \\\n")), "new version"); n < least || n > most {
			q.t.Errorf("%d clients get the new version, want %d to %d", n, least, most)
		}
	}
	d.runWithToken("registry join", d.run("registry token create"))
	d.run("registry service set canary")
	q.wantPrinted(d.run("registry route set canary.example.com"), "new version")
	wantNew(0, 0)
	token := d.run("registry route set shop.example.com web ")
	shift := d.asDeployer("ssh vm5 check-page", token)
	blueGreen := d.asDeployer("ssh vm5 check-page", token)
	for _, commands := range []string{shift, blueGreen} {
		q.runBroken("vm7", commands, "vm5", "8081")
		wantNew(0, 0)
	}
	q.wantPrinted(q.do("vm7", shift+" || true"), "Routes:          2 ok") // The exit code is about vm1, which is down.
	wantNew(10, 30)
	q.do("vm7", blueGreen)
	wantNew(200, 200)
	q.do("vm7", d.asDeployer("registry route set shop.example.com web", token))
	wantNew(0, 0)
	d.run("registry route rm")
	d.run("rm ")
	q.eventually("vm2", "echo left: $(registry ls /services/canary).", "left: .")
}

// replacesFirstNode runs the blocks of cluster.md. The last one fails unless the cluster is well again.
func (q *quickstart) replacesFirstNode() {
	q.t.Helper()
	d := q.page("guides/cluster.md")
	q.machines["vm1"].press()
	q.machines["vm1"].waitBooted()
	q.do("vm1", newMachineInPlace)
	d.runWithToken("registry join", d.run("registry machines revoke"))
	if got := d.run("registry members"); !strings.HasPrefix(members(got), "vm2 vm1 vm3") {
		q.t.Errorf("after the replacement:\n%s", got)
	}
}

// The commands of by-hand.md set up an open cluster, and secure it without a failed request or a lost key.
func TestSecureOpenCluster(t *testing.T) {
	runsMachines(t)
	q := &quickstart{document: openDocument(t, "docs/guides/by-hand.md"), machines: newMachines(t, 6)}
	q.blocks = q.blocks[:len(q.blocks)-ownCertificateBlocks]
	q.installPackage()
	q.runBlock(docBlock{where: "hosts", text: webServer}, "vm4", "vm5")
	key := strings.TrimSpace(q.do("vm1", "head -c 32 /dev/urandom | base64"))
	for _, name := range []string{"vm1", "vm2", "vm3"} {
		q.do(name, "echo "+key+" >gossip.keys; ADDRESS=10.0.0."+name[2:])
	}
	q.run("install ")
	q.run("cat >")
	q.run("registry lbsync init")
	q.do("vm1", "registry applied /services/web/vm4 --healthy; registry applied /services/web/vm5 --healthy; registry set /config/db db1")

	visitors, _, _ := strings.Cut(load, "\n")
	q.do("vm5", visitors)
	q.run("systemctl stop rollcall-lbsync")
	q.run("systemctl stop rollcall-registry")
	tokens := q.run("registry init")
	q.runWithToken("mv ", tokens)
	q.runWithToken("systemctl stop rollcall-host", tokens)
	_, keys, _ := strings.Cut(q.runWithToken("registry join", tokens), "restart lbsync:\n")
	q.do("vm6", "sed -i '/^endpoints:/,/^$/d' /etc/rollcall/lbsync.yaml\ncat >>/etc/rollcall/lbsync.yaml <<'END'\n"+keys+"END")
	t.Log(q.run("systemctl start rollcall-lbsync"))
	q.do("vm2", "registry drain vm4 --min-healthy 1 --wait 1m")
	if got := q.do("vm2", "curl -s 'http://10.0.0.6/?[1-4]'; registry get /config/db"); got != strings.Repeat("hello from vm5\n", 4)+"db1\n" {
		t.Errorf("with vm4 drained: %q", got)
	}
	q.wantPrinted(q.do("vm2", "curl -sk https://10.0.0.1:4001/v2/keys/config/db"), `"errorCode":110`)
	q.do("vm5", "kill $(cat load.pid)")
	t.Log(q.wantAllOK("visits.log"), "visits")
}
