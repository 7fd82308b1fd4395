package snapshot

import (
	"fmt"
	"testing"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/registry"
)

func sourceWith(t *testing.T, keys map[string]string) Source {
	t.Helper()
	store := registry.New(registry.Options{})
	for key, value := range keys {
		if _, err := store.Put(registry.Key(key), registry.PutOptions{Value: value}); err != nil {
			t.Fatal(err)
		}
	}
	return Source{Store: NewStore(store, nil), Reports: dirs.Reports}
}

func reportOn(prefix, service, machine, config string) string {
	return reports.Report{Version: 1, Name: machine, Config: config, Service: service, Prefix: prefix}.Text()
}

// Commands take a label for the same service or host.
func TestLabels(t *testing.T) {
	t.Parallel()
	const key = "/services/web/vm4"
	for _, tt := range []struct{ other, value, want string }{
		{"/services/api/vm4", "10.0.0.5:80", "web/vm4"},
		{"/web/color", "blue", "web/vm4"},
		{"/_drain/web", "{}", "web/vm4"},
		{"/web/vm5", "10.0.0.5:80", key},
		{"/web/vm4", "blue", key},
		{"/_drain/web/vm4", "{}", key},
		{dirs.Reports + "/frontends/vm6.1", reportOn("/frontends", "web", "vm6", "a.cfg"), key},
	} {
		src := sourceWith(t, map[string]string{key: "10.0.0.4:80", tt.other: tt.value})
		snap, err := src.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		web, name := snap.ServiceOf(key)
		if got := web.HostLabel(name); got != tt.want {
			t.Errorf("with %s: got %s", tt.other, got)
		}
		if found := snap.FindServices(web.Label()); len(found) != 1 || found[0] != web {
			t.Errorf("with %s: %s is another service", tt.other, web.Label())
		}
		for _, label := range []string{web.HostLabel(name), src.HostLabel(t.Context(), key)} {
			if meant, _ := src.Resolve(t.Context(), Name(label)); meant != key {
				t.Errorf("with %s: %s is %s", tt.other, label, meant)
			}
		}
	}
}

func TestFileTellsLoadBalancersApart(t *testing.T) {
	t.Parallel()
	mail := reports.Member{ID: "1", Name: "vm7", Config: "/mail.cfg", Prefixes: []string{"/mail"}}
	src := sourceWith(t, map[string]string{
		dirs.Reports + "/web/vm6.1": reportOn("/web", "web", "vm6", "/pools.cfg"),
		dirs.Reports + "/web/vm7.1": reportOn("/web", "web", "vm7", "/pools.cfg"),
		mail.Key(dirs.Reports):      mail.Text(),
	})
	all, err := src.Balancers(t.Context())
	if got := fmt.Sprint(all, err); got != "[vm6 vm7 mail.cfg vm7 pools.cfg] <nil>" {
		t.Error(got)
	}
	ofWeb, err := src.BalancersOf(t.Context(), "/web")
	if err != nil || ofWeb[0].Balancer() != "vm6" || ofWeb[1].Balancer() != "vm7 pools.cfg" {
		t.Error(ofWeb, err)
	}
}
