package explain

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/model/pool"
	"rollcall/lbsync"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/refused"
)

func addrPort(s string) netip.AddrPort { return netip.MustParseAddrPort(s) }

// someStatus is that of an lbsync with two services, a HAProxy in sync and an nginx that is not.
func someStatus() lbsync.Status {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	return lbsync.Status{
		Name: "lb1", Time: now,
		Services: []follow.ServiceStatus{
			{Name: "api", Prefix: "/api", LastContact: now.Add(-5 * time.Minute), Hosts: []guard.HostStatus{
				{Key: "fe1", Addr: addrPort("10.0.1.1:81"), Verdict: guard.VerdictIn, Reason: "as the registry says", Since: now.Add(-72 * time.Hour)},
			}},
			{
				Name: "frontends", Prefix: "/frontends", Reachable: true, LastContact: now, Index: 7,
				Preserving: "4 of 5 hosts expired within 10s",
				Hosts: []guard.HostStatus{
					{Key: "fe1", Addr: addrPort("10.0.1.1:8080"), Verdict: guard.VerdictHeld, Reason: "expired together with 3 others", Since: now.Add(-12 * time.Second), Until: now.Add(48 * time.Second)},
					{Key: "zone-b/fe2", Addr: addrPort("10.0.1.2:8080"), Verdict: guard.VerdictDraining, Reason: "its entry has state drain", Since: now.Add(-5 * time.Minute)},
					{Key: "fe\x1b[2J", Verdict: guard.VerdictRejected, Reason: "bad_key", Since: now.Add(-3 * time.Hour)},
				},
			},
		},
		Targets: []lbsync.TargetStatus{
			{
				Config: "/etc/haproxy.cfg", Kind: "haproxy", Services: []string{"api", "frontends"}, Applied: "00000000000000aa",
				InSync: true, Since: now.Add(-time.Minute),
				Servers: []lbsync.ServedStatus{
					{Service: "frontends", Addr: addrPort("10.0.1.1:8080"), State: pool.Up, Sessions: 3, Health: "up"},
					{Service: "frontends", Addr: addrPort("10.0.1.2:8080"), State: pool.Drain, Sessions: 1, Health: "up"},
					{Service: "frontends", Addr: addrPort("10.0.1.9:8080"), State: pool.Up, Leaving: true, Sessions: 2},
				},
			},
			{
				Config: "/etc/nginx.conf", Kind: "nginx", Services: []string{"frontends"}, ServersUnknown: true, Since: now.Add(-30 * time.Second),
				Step: lbsync.StepReload, Error: "exit status 1\nsome output",
			},
		},
	}
}

// printedHosts is what people see of a host.
func printedHosts(t *testing.T, host string) string {
	t.Helper()
	var out strings.Builder
	status := someStatus()
	if err := PrintHosts(&out, status.Time, Host(status, host)); err != nil {
		t.Fatal(err)
	}
	return out.String()
}

func TestPrintHosts(t *testing.T) {
	t.Parallel()
	held := `10.0.1.1:8080 in frontends: held
  key      /frontends/fe1
  why      expired together with 3 others
  since    12s ago (2026-01-02T03:03:53Z)
  until    in 48s (2026-01-02T03:04:53Z)
  note     hosts are held: 4 of 5 hosts expired within 10s
  haproxy  /etc/haproxy.cfg: up, 3 sessions, health up; in sync for 60s
  nginx    /etc/nginx.conf: unknown: not observed yet; not in sync for 30s: reload: exit status 1
`
	api := `10.0.1.1:81 in api: up
  key      /api/fe1
  why      as the registry says
  since    3d ago (2025-12-30T03:04:05Z)
  note     registry: unreachable for 5m
  haproxy  /etc/haproxy.cfg: does not have it; in sync for 60s
`
	for name, tt := range map[string]struct{ host, want string }{
		"address":         {"10.0.1.1:8080", held},
		"mapped address":  {"[::ffff:10.0.1.1]:8080", held},
		"absolute key":    {"/frontends/fe1", held},
		"ip of two":       {"10.0.1.1", api + "\n" + held},
		"relative key":    {"fe1", api + "\n" + held},
		"a balancer only": {"10.0.1.9", "10.0.1.9:8080 in frontends: unknown\n  key      -\n  why      not in the service's pool, but a load balancer still has it\n" + "  note     hosts are held: 4 of 5 hosts expired within 10s\n  haproxy  /etc/haproxy.cfg: leaving, 2 sessions, health unknown; in sync for 60s\n  nginx    /etc/nginx.conf: unknown: not observed yet; not in sync for 30s: reload: exit status 1\n"},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(tt.want, printedHosts(t, tt.host)); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
		})
	}
}

// Keys that hosts write into the registry reach no terminal as commands.
func TestPrintHostsIsPrintable(t *testing.T) {
	t.Parallel()
	got := printedHosts(t, "fe\x1b[2J")
	if strings.Contains(got, "\x1b") || !strings.HasPrefix(got, "/frontends/fe\\x1b[2J in frontends: rejected\n") {
		t.Errorf("%q", got)
	}
}

func TestPrintStatus(t *testing.T) {
	t.Parallel()
	var got strings.Builder
	if err := PrintStatus(&got, someStatus()); err != nil {
		t.Fatal(err)
	}
	want := `SERVICE    PREFIX      UP  HELD  DRAIN  DOWN  DAMPED  REJECTED  GONE  FALLBACK  REGISTRY            NOTE
api        /api        1   0     0      0     0       0         0     0         unreachable for 5m  -
frontends  /frontends  0   1     1      0     0       1         0     0         ok                  4 of 5 hosts expired within 10s

KIND     CONFIG            SERVICES       SERVERS  RUNS              STATE
haproxy  /etc/haproxy.cfg  api,frontends  3        00000000000000aa  in sync for 60s
nginx    /etc/nginx.conf   frontends      -        -                 not in sync for 30s: reload: exit status 1

HOST        ADDRESS        SERVICE    IS        FOR  WHY
fe1         10.0.1.1:8080  frontends  held      12s  expired together with 3 others
zone-b/fe2  10.0.1.2:8080  frontends  drain     5m   its entry has state drain
fe\x1b[2J   -              frontends  rejected  3h   bad_key
`
	if diff := cmp.Diff(want, got.String()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

// The balancer's own reason stands behind the health of a host whose check fails.
func TestReasonOfAFailedCheck(t *testing.T) {
	t.Parallel()
	b := Balancer{Server: &lbsync.ServedStatus{State: "up", Health: "down", HealthReason: "Permission denied"}}
	if got, want := b.words(), "up, 0 sessions, health down (Permission denied)"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestRefusedEntryIsExplained(t *testing.T) {
	t.Parallel()
	status := someStatus()
	refuse := func(target int, addr string) {
		status.Targets[target].Refused = []refused.Entry{{Service: "frontends", Key: "fe1", Addr: addrPort(addr), Error: "no\x1bbackup"}}
	}
	refuse(0, "10.0.1.1:8080")
	refuse(1, "10.0.1.7:8080")
	balancers := Host(status, "/frontends/fe1")[0].Balancers
	if got, want := balancers[0].words(), "rejected by the load balancer: no\\x1bbackup; its previous value is in use: up, 3 sessions, health up"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if got := balancers[1].words(); got != "unknown: not observed yet" {
		t.Errorf("another host is called refused: %s", got)
	}
	status.Targets[0].Servers, status.Targets[0].ServersUnknown = nil, true
	if got, want := Host(status, "/frontends/fe1")[0].Balancers[0].words(), "rejected by the load balancer: no\\x1bbackup"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// A second site has a line of its own, and its hosts are found by address and by key.
func TestSecondSiteIsExplained(t *testing.T) {
	t.Parallel()
	status := someStatus()
	far := follow.ServiceStatus{Name: "frontends", Prefix: "/far", LastContact: status.Time.Add(-time.Minute), Hosts: []guard.HostStatus{
		{Key: "fe7", Addr: addrPort("10.8.1.7:80"), Verdict: guard.VerdictIn, Reason: "as the registry says", Since: status.Time.Add(-time.Minute)},
	}}
	status.Services[1].Remote = &follow.RemoteStatus{ServiceStatus: far}
	var got strings.Builder
	if err := PrintStatus(&got, status); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"\nfrontends (remote)  /far        1   0     0      0     0       0         0     0         unreachable for 60s  backup\n",
		"\nfe7         10.8.1.7:80    frontends (remote)  up        60s  as the registry says\n",
	} {
		if !strings.Contains(got.String(), want) {
			t.Errorf("no %q in\n%s", want, &got)
		}
	}
	status.Services[1].Remote.Share = true
	for _, name := range []string{"10.8.1.7", "/far/fe7"} {
		found := Host(status, name)
		want := []string{"remote site: shares the traffic because too few local hosts are alive", "registry: unreachable for 60s"}
		if len(found) != 1 || !found[0].Remote || found[0].Key != "/far/fe7" || !cmp.Equal(found[0].Notes, want) {
			t.Errorf("%s: %+v", name, found)
		}
	}
}
