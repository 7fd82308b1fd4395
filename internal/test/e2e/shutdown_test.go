//go:build linux

package e2e

import (
	"regexp"
	"strings"
	"testing"
)

// bootUnits defines "unit NAME ORDER SETTINGS", which enables a unit. The application is an nginx that stops abruptly.
const bootUnits = `unit() {
	printf "[Unit]\n$2\n[Service]\n$3\n[Install]\nWantedBy=multi-user.target\n" >/etc/systemd/system/$1.service
	systemctl --quiet enable $1
}
head -c 30000 /dev/zero >/srv/slow
echo 'daemon off; events {} http { server { listen 8080; root /srv; location = / { return 200; } location /slow { limit_rate 10000; } } }' >/etc/app.conf
app='ExecStart=/usr/sbin/nginx -c /etc/app.conf'
`

// A host registers at boot, and a download from it survives its shutdown, however its units are ordered.
func TestBootAndShutdown(t *testing.T) {
	runsMachines(t)
	q := &quickstart{document: &document{t: t}, machines: newMachines(t, 2)}
	q.installPackage()
	printed := q.do("vm1", "registry init")
	q.do("vm1", regexp.MustCompile(`registry join .*rc-balancer.*`).FindString(printed))
	join := regexp.MustCompile(`registry join .*rc-host-\S+`).FindString(printed) + " --service web --port 8080 --check /"
	const dropIn = `unit app 'After=multi-user.target\nBefore=rollcall-host.service' "$app"` + "\n"
	boots := []struct{ name, units string }{
		{"an ordinary unit, and a join from a boot script", `unit app After=network.target "$app"
unit script After=app.service 'Type=oneshot\nExecStart=/usr/bin/` + join + `'`},
		{"a boot script that never ends", `unit script '' 'Type=oneshot\nExecStart=/bin/sleep infinity'`},
		{"a unit after the agent", `unit script After=rollcall-host.service 'ExecStart=/bin/sleep infinity'`},
		{"the drop-in after multi-user.target", dropIn + "systemctl disable script"},
		{"the drop-in, and a join from a boot script", `unit script '' 'Type=oneshot\nExecStart=/usr/bin/` + join + ` --wait 0'`},
	}
	host := q.machines["vm2"]
	powerOff := docBlock{where: "vm2", text: "exec systemctl poweroff"}
	q.do("vm2", bootUnits+boots[0].units)
	host.loses(powerOff)
	for i, boot := range boots {
		t.Log(boot.name)
		host.press()
		host.waitSystemd()
		q.do("vm1", "registry applied /services/web/vm2 --healthy --quiet")
		q.eventually("vm2", "echo agent $(systemctl is-active rollcall-host)", "agent active")
		q.do("vm2", "if systemctl is-failed script; then false; fi")
		if i+1 < len(boots) {
			q.do("vm2", "cat >next <<'END'\n"+bootUnits+boots[i+1].units+"\nEND\nSYSTEMD_OFFLINE=1 sh -e next") // systemd rereads nothing until it boots.
		}
		q.do("vm1", "rm -f slow; curl -sN -o slow http://10.0.0.1/slow &\nuntil [ -s slow ]; do sleep 0.05; done")
		host.loses(powerOff)
		if got := strings.TrimSpace(q.do("vm1", "wait $! || true; wc -c <slow")); got != "30000" {
			t.Errorf("%s: the shutdown has cut a download after %s bytes", boot.name, got)
		}
	}
}

// A host keeps its name and its last good settings while it reboots, and frees the name when it is switched off. Its reload fails for an
// invalid file, which keeps no other service from joining.
func TestHostUnit(t *testing.T) {
	runsMachines(t)
	q := &quickstart{document: &document{t: t}, machines: newMachines(t, 3)}
	q.installPackage()
	printed := q.do("vm1", "registry init")
	join := regexp.MustCompile(`registry join .*rc-host-\S+`).FindString(printed) + " --name a --service web --port 8080 --check /"
	const startApp = bootUnits + `unit app After=network.target "$app"; systemctl start app` + "\n"
	q.do("vm2", startApp+join)
	q.do("vm3", startApp)

	q.do("vm2", "echo 'chek: 1' >/etc/rollcall/register.d/other.yaml; if systemctl reload rollcall-host; then false; fi")
	q.eventually("vm1", "registry status || true", "/etc/rollcall/register.d/other.yaml:1 is invalid")
	q.wantPrinted(q.do("vm2", join), "has an invalid file")
	q.do("vm2", "rm /etc/rollcall/register.d/other.yaml; systemctl reload rollcall-host")

	host := q.machines["vm2"]
	q.do("vm2", "echo 'chek: 1' >>/etc/rollcall/register.d/web.yaml")
	host.loses(docBlock{where: "vm2", text: "exec systemctl reboot"})
	q.wantPrinted(q.do("vm3", join+" --wait 0 2>&1 || true"), "is rebooting")
	host.press()
	host.waitBooted()
	q.eventually("vm1", "registry hosts web", "10.0.0.2:8080")
	host.loses(docBlock{where: "vm2", text: "exec systemctl poweroff"})
	q.do("vm3", join+" --wait 0")
}
