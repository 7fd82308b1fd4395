//go:build linux

package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// The commands of docs/access.md and docs/backup.md run on a cluster from the Debian package. vm1 and vm2 are nodes, and vm3 is a host.
func TestSecretsAndRestore(t *testing.T) {
	runsLong(t)
	q := &quickstart{document: openDocument(t, "docs/access.md"), machines: newMachines(t, 3)}
	q.installPackage()
	q.do("vm3", webServer)
	q.do("vm1", "registry init")
	q.do("vm2", q.do("vm1", "registry token create --role node"))
	q.do("vm3", q.do("vm1", "registry token create --role host --service web"))
	q.sharesSecrets()
	q.document = openDocument(t, "docs/backup.md")
	q.restores()
}

// wantOutput runs a block on a machine, and checks its output.
func (q *quickstart) wantOutput(b docBlock, name, want string) {
	q.t.Helper()
	if got := q.runBlock(b, name); !strings.Contains(got, want) {
		q.t.Errorf("%s: %sprints %q, want %q", name, b.text, got, want)
	}
}

// failing returns a block that prints the error of a command.
func failing(command string) docBlock {
	return docBlock{where: command, text: command + " 2>&1 || true\n"}
}

func (q *quickstart) sharesSecrets() {
	q.t.Helper()
	token := regexp.MustCompile(`rc-reader-\S+`).FindString(q.runBlock(q.sh("registry token create --role reader"), "vm1"))
	look := q.sh("export ROLLCALL_TOKEN=")
	look.text = "(" + strings.Replace(look.text, "rc-reader-...", token+" ROLLCALL_CLIENT_CONFIG=", 1) + ")\n"
	q.wantOutput(look, "vm3", "2 ready")
	q.wantOutput(q.sh("(umask 077; registry token create"), "vm1", "/services/web/vm3")
	q.wantOutput(q.sh("registry token create --role host"), "vm1", "rc-host-")
	q.sh("registry machines\n") // The restore revokes a machine and a token.
	q.runBlock(q.sh("registry set /creds"), "vm1")
	rules, read := q.sh("cat >>"), q.sh("registry get /creds")
	q.wantOutput(failing("registry get /creds/web/db"), "vm3", "read_secrets")
	q.runBlock(rules, "vm1", "vm2")
	q.eventually("vm3", strings.TrimSpace(read.text)+" || true", "swordfish")
	q.wantOutput(failing("registry get /creds/tls/key"), "vm3", "read_secrets")
	q.wantOutput(failing("registry backup -"), "vm3", "secrets: true")
}

// newMachineInPlace leaves nothing of a node but the copies in root's home. The package's user gets another ID. The empty data directory
// stands for a mounted volume: systemd would change the owner of its content only if the directory itself had the wrong one.
const newMachineInPlace = `dpkg -P rollcall
rm -rf /etc/rollcall /var/lib/rollcall
useradd --uid 4242 --user-group --no-create-home --no-log-init rollcall
dpkg -i rollcall.deb
install -d -o rollcall -g rollcall /var/lib/rollcall/registry`

// restores replaces vm1 by a new machine, and takes vm2 back to the backup. The host vm5 joins after it, and is only a certificate on vm3.
func (q *quickstart) restores() {
	q.t.Helper()
	var token invitation
	must(q.t, json.Unmarshal([]byte(q.do("vm1", "registry token create --role reader --json")), &token))
	must(q.t, os.Mkdir(filepath.Join(q.machines["vm3"].home, "vm5"), 0o700))
	q.runBlock(q.sh("registry backup"), "vm1")
	q.runBlock(q.sh("(umask 077; tar"), "vm1", "vm2")
	q.do("vm1", "mv /var/backups/rollcall-*.tar.gz .; mv /var/backups/rollcall-*.backup rollcall-20260102T030405Z.backup")
	q.wantOutput(q.sh("registry restore --dry-run"), "vm1", "is valid")
	q.do("vm3", strings.TrimSpace(q.do("vm1", "registry token create --role host --service web"))+" --name vm5 --root /root/vm5 --no-start")
	q.do("vm1", "registry set /creds/web/db later; registry machines revoke vm5")

	q.runBlock(q.sh("systemctl stop"), "vm2")
	q.do("vm1", newMachineInPlace)
	q.runBlock(q.sh("tar "), "vm1")
	q.wantOutput(q.sh("registry restore"), "vm1", "/services/web")
	revoke := q.sh("registry machines revoke")
	revoke.text = strings.Replace(revoke.text, "k3v7qa2m", token.ID, 1)
	q.runBlock(revoke, "vm1")
	q.wantOutput(q.sh("systemctl enable"), "vm2", "vm1")

	q.wantOutput(failing("registry get /creds/web/db --endpoints https://10.0.0.2:4001"), "vm3", "swordfish")
	q.wantOutput(failing("ROLLCALL_CLIENT_CONFIG=vm5/etc/rollcall/client.yaml registry ls /"), "vm3", "host vm5 was revoked")
	q.runBlock(q.sh("registry status --all"), "vm2")
}
