package status_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/registry"
	"rollcall/registry/client"
)

func statusOfKeys(t *testing.T, keys map[registry.Key]string, c status.Cluster) *status.Status {
	t.Helper()
	store := registry.New(registry.Options{})
	for key, value := range keys {
		if _, err := store.Put(key, registry.PutOptions{Value: value, TTL: time.Minute}); err != nil {
			t.Fatal(err)
		}
	}
	snap, err := snapshot.Source{Store: snapshot.NewStore(store, nil), Reports: dirs.Reports}.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return new(status.Judge).Status(snap, c)
}

// wantProblem wants no problem if the words are empty.
func wantProblem(t *testing.T, name string, s *status.Status, health status.Health, words string) {
	t.Helper()
	var texts []string
	for _, p := range s.Problems {
		texts = append(texts, p.Text+" "+p.Action)
	}
	if s.Health != health || len(texts) != min(len(words), 1) || !strings.Contains(strings.Join(texts, ""), words) {
		t.Errorf("%s: %s, %q", name, s.Health, texts)
	}
}

func onlineHost(service, address string) inventory.MachineState {
	m := inventory.Machine{Role: pki.Host, Name: "a", Services: []string{service}, Address: address, Token: "t"}
	m.Sources = []netip.Addr{netip.MustParseAddr(address)}
	m.Joined = time.Now().Add(-time.Minute)
	return inventory.MachineState{Machine: m, State: inventory.Online}
}

func TestInheritedDrain(t *testing.T) {
	t.Parallel()
	now := time.Now()
	old := drain.Mark{At: now.Add(-time.Hour)}
	const up = "10.0.0.4:80"
	for name, c := range map[string]struct {
		key     registry.Key
		mark    drain.Mark
		value   string
		isFirst bool
		want    status.Health
		words   string
	}{
		"of the machine":   {"/_drain/a", old, up, false, status.Degraded, "undrain a --all"},
		"of the entry":     {"/_drain/services/web/a", old, up, false, status.Degraded, "undrain web/a --all"},
		"made in advance":  {"/_drain/a", old, up, true, status.OK, "before the machine joined"},
		"its own":          {"/_drain/a", drain.Mark{At: now}, up, false, status.OK, ""},
		"a running deploy": {"/_drain/a", drain.Mark{At: old.At, Turn: now.Add(time.Hour)}, up, false, status.OK, ""},
		"a departure":      {"/_drain/a", drain.Mark{At: old.At, Deadline: now}, up, false, status.OK, ""},
		"not healthy":      {"/_drain/a", old, `{"addr":"10.0.0.4:80","state":"down"}`, false, status.OK, ""},
	} {
		var cluster status.Cluster
		cluster.Machines = []inventory.MachineState{onlineHost("web", "10.0.0.4")}
		cluster.Machines[0].IsSuccessor = !c.isFirst
		s := statusOfKeys(t, map[registry.Key]string{"/services/web/a": c.value, c.key: c.mark.Value()}, cluster)
		wantProblem(t, name, s, c.want, c.words)
	}
}

func TestNamesakes(t *testing.T) {
	t.Parallel()
	var cluster status.Cluster
	cluster.Machines = []inventory.MachineState{onlineHost("web", "10.0.0.4"), onlineHost("api", "10.0.0.5")}
	keys := map[registry.Key]string{"/services/web/a": "10.0.0.4:80"}
	wantProblem(t, "one is online only by its lease", statusOfKeys(t, keys, cluster), status.OK, "")
	keys["/services/api/a"] = "10.0.0.5:80"
	wantProblem(t, "both run", statusOfKeys(t, keys, cluster), status.Degraded, "named a: 10.0.0.4, 10.0.0.5")
}

func TestTroubles(t *testing.T) {
	t.Parallel()
	for kind, words := range map[inventory.TroubleKind]string{
		inventory.InvalidSettings: "Host a: detail (likewise b)", inventory.Clone: "Host a was cloned",
		inventory.Denied: "cannot register detail", inventory.Replaced: "locked out",
		inventory.Refused: "failed to join as a host: detail",
	} {
		var cluster status.Cluster
		for _, name := range []string{"a", "b"} {
			cluster.Troubles = append(cluster.Troubles, inventory.Trouble{Kind: kind, Role: pki.Host, Name: name, Detail: "detail"})
		}
		cluster.Troubles = append(cluster.Troubles, inventory.Trouble{Kind: "of a later release"})
		wantProblem(t, string(kind), statusOfKeys(t, nil, cluster), status.Degraded, words)
	}
}

func TestRevokedNodeThatRuns(t *testing.T) {
	t.Parallel()
	cluster := status.Cluster{
		Nodes:    []status.Node{{Name: "a"}},
		Machines: []inventory.MachineState{machineOf(pki.Node, "a", "revoked")},
	}
	wantProblem(t, "revoked", statusOfKeys(t, nil, cluster), status.Degraded, "Node a is revoked, but runs")
	cluster.Machines = append(cluster.Machines, machineOf(pki.Node, "a", ""))
	wantProblem(t, "its successor", statusOfKeys(t, nil, cluster), status.OK, "")
	cluster.Nodes[0].Readiness = client.Readiness{Warnings: []string{"ca: soon"}}
	wantProblem(t, "its CA", statusOfKeys(t, nil, cluster), status.Degraded, "renew-the-ca")
}

// Starting its lbsync would not help a revoked load balancer.
func TestRevokedBalancer(t *testing.T) {
	t.Parallel()
	silent := snapshot.Balancer{ID: "0a1b", Name: "a", Silent: true, Keys: []string{"/_lbsync/:members/0a1b"}}
	snap := &snapshot.Snapshot{At: time.Now(), Routes: &snapshot.Routes{}, Balancers: []snapshot.Balancer{silent}}
	var cluster status.Cluster
	cluster.Machines = []inventory.MachineState{machineOf(pki.Balancer, "a", "static revoked")}
	const remedy = `serves It is revoked, and keeps its last hosts. Stop its HAProxy or nginx, then run "registry balancers --forget 0a1b".`
	wantProblem(t, "revoked", new(status.Judge).Status(snap, cluster), status.Unknown, remedy)
}
