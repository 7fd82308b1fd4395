package haproxy

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

// A layout has the hosts of each service, as in "a b:drain". The host "sick" fails a check of /healthz, and "slow" never answers it.
type layout map[string]string

// A layoutRig is an HAProxy that never reloads, as with a typo in its configuration.
type layoutRig struct {
	*liveRig
	addrs map[string]string
}

func newLayoutRig(t *testing.T, l layout, services map[string]config.Service) layoutRig {
	t.Helper()
	r := layoutRig{prepareLiveRig(t), map[string]string{}}
	for _, name := range []string{"a", "b", "x", "y", "sick", "slow"} {
		r.addrs[name] = lbtest.Serve(t, "127.0.0.2:0", func(w http.ResponseWriter, req *http.Request) {
			switch name + req.URL.Path {
			case "sick/healthz":
				w.WriteHeader(http.StatusInternalServerError)
			case "slow/healthz":
				<-req.Context().Done()
			}
			fmt.Fprint(w, name)
		})
	}
	r.driver = r.newDriver(t)
	writeFile(t, r.config, withoutSystemCAs(string(r.file(t, l, services))))
	r.launch(t)
	r.sync(t, l, services)
	return r
}

func (r layoutRig) file(t *testing.T, l layout, services map[string]config.Service) []byte {
	t.Helper()
	fields := map[string]string{"drain": `,"state":"drain"`, "down": `,"state":"down"`, "backup": `,"backup":true`}
	names := slices.Sorted(maps.Keys(l))
	var pools []pool.Pool
	for _, service := range names {
		var values []string
		for host := range strings.FieldsSeq(l[service]) {
			name, trait, _ := strings.Cut(host, ":")
			values = append(values, fmt.Sprintf(`{"addr":%q%s}`, r.addrs[name], fields[trait]))
		}
		pools = append(pools, poolOf(t, service, values...))
	}
	if err := r.driver.setServices(names, services); err != nil {
		t.Fatal(err)
	}
	file, err := r.driver.Render(pools)
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func (r layoutRig) sync(t *testing.T, l layout, services map[string]config.Service) (reloadReason string) {
	t.Helper()
	result, err := r.driver.Sync(t.Context(), r.file(t, l, services))
	if err != nil {
		t.Fatal(err)
	}
	return result.ReloadReason
}

// serving returns the hosts that answer the visitors of a service.
func (r layoutRig) serving(t *testing.T, service string) string {
	t.Helper()
	hosts := map[string]bool{}
	for range 8 {
		if body, _ := lbtest.Get(t.Context(), r.port, service); r.addrs[body] != "" {
			hosts[body] = true
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(hosts)), " ")
}

// strictlyChecked returns a service that never fails open.
func strictlyChecked(path string) config.Service {
	return config.Service{Balancing: withExtraLines("option httpchk GET " + path), FailOpen: new(false)}
}

func TestEachBackendIsDecidedByItself(t *testing.T) {
	t.Parallel()
	changes := map[string]struct{ from, to, want string }{
		"last-removed":   {"a", "", ""},
		"last-drained":   {"a", "a:drain", ""},
		"last-down":      {"a", "a:down", ""},
		"last-replaced":  {"a", "b", "b"},
		"sick-successor": {"a", "sick", ""},
		"one-removed":    {"a b", "b", "b"},
		"one-drained":    {"a b", "a:drain b", "b"},
		"one-added":      {"a", "a b", "a b"},
		"one-undrained":  {"a b:drain", "a b", "a b"},
		"to-backup":      {"a", "a:backup b", "b"},
	}
	static := config.Service{Balancing: withExtraLines("balance static-rr")}
	// The backend "first" has the host x, which must keep its visitors.
	for name, obstacle := range map[string]struct {
		before, after config.Service
		hosts         layout
	}{
		"a new service":          {hosts: layout{"first": "x", "new": "y"}},
		"a renamed service":      {hosts: layout{"first": "", "new": "x"}},
		"a renamed backend":      {hosts: layout{"new": "x"}},
		"no dynamic servers":     {static, static, layout{"first": "x:drain y"}},
		"a refused option":       {after: config.Service{Balancing: withExtraLines("default-server tpyo")}, hosts: layout{"first": "y"}},
		"a host for a new check": {strictlyChecked("/healthz"), strictlyChecked("/"), layout{"first": "sick"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from := layout{"first": "x"}
			to := obstacle.hosts
			services := map[string]config.Service{"first": obstacle.before}
			for service, c := range changes {
				from[service] = c.from
				to[service] = c.to
				services[service] = strictlyChecked("/healthz")
			}
			r := newLayoutRig(t, from, services)
			services["first"] = obstacle.after
			for round := range 2 {
				if r.sync(t, to, services) == "" {
					t.Error("no reload is pending")
				}
				if got := r.serving(t, "first"); got != "x" {
					t.Errorf("round %d: the backend that waits is served by %q", round, got)
				}
				for service, c := range changes {
					if got := r.serving(t, service); got != c.want {
						t.Errorf("round %d: %s is served by %q, want %q", round, service, got, c.want)
					}
				}
			}
		})
	}
}

// A host that also belongs to a pending service stays only if it has moved there, and no other host is left.
func TestLastHostsOfARenamedService(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct{ old, renamed, want string }{
		"both have moved":        {"", "a b", "a b"},
		"one has moved":          {"b", "a", "b"},
		"the other is revoked":   {"", "a", "a"},
		"drained after the move": {"", "a b:drain", "a"},
		"drained in the old one": {"a:drain b:drain", "a b", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newLayoutRig(t, layout{"old": "a b"}, nil)
			r.sync(t, layout{"old": tt.old, "renamed": tt.renamed}, nil)
			if got := r.serving(t, "old"); got != tt.want {
				t.Errorf("served by %q, want %q", got, tt.want)
			}
		})
	}
}

func TestSlowSuccessorDelaysNoOtherBackend(t *testing.T) {
	t.Parallel()
	services := map[string]config.Service{"first": strictlyChecked("/healthz")}
	r := newLayoutRig(t, layout{"first": "x", "second": "a"}, services)
	r.driver.extraCheckTime = 0
	done := make(chan struct{})
	defer func() { <-done }()
	go func() {
		defer close(done)
		r.sync(t, layout{"first": "slow", "second": ""}, services)
	}()
	lbtest.Eventually(t, waitLimit, "the removed host gets no requests", func() bool { return r.serving(t, "second") == "" })
	if got := r.serving(t, "first"); got != "x" {
		t.Errorf("the removal has waited until the other backend was served by %q", got)
	}
}
