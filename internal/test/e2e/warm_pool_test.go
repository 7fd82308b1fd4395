//go:build linux

package e2e

import (
	"strings"
	"testing"
)

// mockMetadata has nginx play EC2's metadata service for the agent. The lifecycle state is in /run/lifecycle.
const mockMetadata = `cat >/etc/nginx/conf.d/metadata.conf <<'END'
server {
  listen 127.0.0.1:8169;
  location = /latest/api/token { add_header x-aws-ec2-metadata-token-ttl-seconds 300; return 200 session; }
  location = /latest/meta-data/autoscaling/target-lifecycle-state { alias /run/lifecycle; }
}
END
printf 'ROLLCALL_CLOUD=aws\nAWS_EC2_METADATA_SERVICE_ENDPOINT=http://127.0.0.1:8169\n' >>/etc/default/rollcall-host
`

// A machine that starts for a warm pool has no entry that is up. Its join succeeds if it could serve.
func TestJoinInWarmPool(t *testing.T) {
	runsHeavy(t)
	q := &quickstart{document: &document{t: t}, machines: newMachines(t, 1)}
	q.installPackage()
	q.do("vm1", "registry init")
	q.do("vm1", mockMetadata+webServer)
	join := strings.TrimSpace(q.do("vm1", "registry token create --role host --service web | grep 'registry join'"))
	joins := func(flags string, wants ...string) {
		t.Helper()
		said := q.do("vm1", join+" "+flags+" 2>&1 && echo succeeds || echo fails.")
		for _, want := range wants {
			if !strings.Contains(said, want) {
				t.Errorf("with %q, the join does not say %q:\n%s", flags, want, said)
			}
		}
	}

	q.do("vm1", "printf Warmed:Stopped >/run/lifecycle")
	joins("", "warm pool", "succeeds")
	// AWS may stop the machine next, so the unit must not wait its 10 seconds for heartbeats.
	q.do("vm1", `at() { systemctl show --value -p $1TimestampMonotonic rollcall-host; }
test $(($(at ActiveEnter) - $(at ExecMainStart))) -lt 10000000`)

	// The reader of the group's queue drains the machine and removes its entry, maybe before the join has seen that.
	q.do("vm1", "registry drain vm1; systemctl stop rollcall-host; registry rm /services/web/vm1")
	joins("", "warm pool", "succeeds")
	joins("--port 8081 --wait 1s", "refused", "fails.")

	q.do("vm1", "systemctl stop rollcall-host; printf Terminated >/run/lifecycle")
	joins("--wait 1s", "Terminated", "fails.")

	q.do("vm1", "registry undrain vm1; printf InService >/run/lifecycle")
	joins("", "Registered", "succeeds")
}
