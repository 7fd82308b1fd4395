package haproxy

import (
	"context"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/model/pool"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

var update = flag.Bool("update", false, "write the golden files anew")

// server makes a server of a value.
func server(t *testing.T, value string) pool.Server {
	t.Helper()
	s, err := pool.ParseValue(value, 8080)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func poolOf(t *testing.T, name string, values ...string) pool.Pool {
	t.Helper()
	p := pool.Pool{Name: name}
	for _, v := range values {
		p.Servers = append(p.Servers, server(t, v))
	}
	return p
}

func newDriver(t *testing.T, conf Settings, o Options) lbsync.Driver {
	t.Helper()
	target, err := NewTarget(conf, o)
	if err != nil {
		t.Fatal(err)
	}
	return target.Driver
}

func TestRenderGolden(t *testing.T) {
	all := poolOf(t, "frontends",
		"10.0.1.1", "10.0.1.1:8081", `{"addr":"10.0.1.2","weight":50,"zone":"a"}`, `{"addr":"10.0.1.3","state":"drain"}`,
		`{"addr":"10.0.1.4","state":"down"}`, `{"addr":"10.0.1.5","backup":true,"maxconn":20}`,
		`{"addr":"10.0.1.6","slowstart":30}`, "2001:db8::1", "[2001:db8::2]:80")
	template := filepath.Join("testdata", "operator.tmpl")
	services := map[string]config.Service{
		"shop": {Balancing: config.Balancing{
			Balance: config.LeastConn, Cookie: "SRV", TLS: &config.ServerTLS{Name: "shop.example"},
			HTTPCheck: &config.HTTPCheck{Path: "/healthz?full=1", Host: "shop.example", Status: "200-204"},
			Extra:     map[string]string{"haproxy": "timeout server 2m\n\nhttp-request set-header X-Backend shop\n", "nginx": "keepalive 9;"},
		}},
		"db":  {Balancing: config.Balancing{Mode: config.ModeTCP, Balance: config.Source, TLS: &config.ServerTLS{Verify: new(bool)}}},
		"api": {Balancing: config.Balancing{HTTPCheck: &config.HTTPCheck{Path: "/"}}},
	}
	for _, tt := range []struct {
		name  string
		conf  Settings
		o     Options
		pools []pool.Pool
	}{
		{"pools", Settings{Config: "/etc/haproxy/pools.cfg", RuntimeSocket: "/run/haproxy/admin.sock"}, Options{Services: services}, []pool.Pool{
			all, poolOf(t, "shop", "10.0.3.1"), poolOf(t, "db", "10.0.4.1"), poolOf(t, "api", "10.0.5.1"),
		}},
		{"one", Settings{Bind: ":80"}, Options{}, []pool.Pool{poolOf(t, "frontends", "10.0.1.1")}},
		{"all", Settings{Bind: "127.0.0.1:80", RuntimeSocket: "/run/haproxy/admin.sock"}, Options{RunAs: "haproxy"}, []pool.Pool{all, poolOf(t, "api-v2", "10.0.2.1"), poolOf(t, "not_yet")}},
		{"operator", Settings{Template: template}, Options{}, []pool.Pool{all}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got, err := newDriver(t, tt.conf, tt.o).Render(tt.pools)
			if err != nil {
				t.Fatal(err)
			}
			golden := filepath.Join("testdata", tt.name+".cfg")
			if *update {
				writeFile(t, golden, string(got))
			}
			if d := cmp.Diff(readFile(t, golden), string(got)); d != "" {
				t.Errorf("-want +got\n%s", d)
			}
			if tt.conf.Bind == "" && tt.conf.Template == "" {
				checkFile(t, filepath.Join("testdata", "own.cfg"), golden)
			} else {
				checkFile(t, golden)
			}
		})
	}
}

// HAProxy 3.3 refuses a frontend with the name of a backend.
func TestNoServiceHasTheNameOfTheFrontend(t *testing.T) {
	_, rest, _ := strings.Cut(builtIn, "\nfrontend ")
	if name, _, _ := strings.Cut(rest, "\n"); pool.IsServiceName(name) {
		t.Errorf("a service may have the name %q", name)
	}
}

// checkFile has the real HAProxy examine a configuration.
func checkFile(t *testing.T, paths ...string) {
	t.Helper()
	command := config.Command{lbtest.Program(t, "haproxy"), "-c"}
	for _, path := range paths {
		command = append(command, "-f", path)
	}
	if err := command.Run(t.Context(), checkTimeout); err != nil {
		t.Error(err)
	}
}

func TestManyServersPassTheCheck(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	p := pool.Pool{Name: "frontends"}
	for i := range 4000 {
		p.Servers = append(p.Servers, server(t, fmt.Sprintf("10.1.%d.%d", i/250, i%250+1)))
	}
	text, err := newDriver(t, Settings{Bind: ":80"}, Options{}).Render([]pool.Pool{p})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "haproxy.cfg")
	writeFile(t, path, string(text))
	checkFile(t, path)
}

func TestGenerationFollowsTheStructure(t *testing.T) {
	d := newDriver(t, Settings{Bind: ":80"}, Options{})
	generation := func(p pool.Pool) string {
		text, err := d.Render([]pool.Pool{p})
		if err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(string(text), "proc.rollcall_gen str(")
		g, _, _ := strings.Cut(rest, ")")
		if len(g) != 16 {
			t.Fatalf("generation %q", g)
		}
		return g
	}
	one, two, other := poolOf(t, "a", "10.0.1.1"), poolOf(t, "a", "10.0.1.2", "10.0.1.3"), poolOf(t, "b", "10.0.1.1")
	first := generation(one)
	if generation(two) != first || generation(poolOf(t, "a")) != first {
		t.Error("the generation follows the servers")
	}
	if generation(other) == first {
		t.Error("the generation does not follow the structure")
	}
}

func TestIDsStayWithTheirServers(t *testing.T) {
	var all []pool.Server
	for i := range 500 {
		addr := netip.AddrFrom4([4]byte{10, 0, byte(i / 200), byte(i%200 + 1)})
		all = append(all, pool.Server{Addr: netip.AddrPortFrom(addr, 80)})
	}
	before := newPool(pool.Pool{Name: "a", Servers: all}, nil, nil).Servers
	seen := map[int]bool{}
	for _, s := range before {
		if s.ID < 1 || s.ID > maxID || seen[s.ID] {
			t.Fatalf("id %d out of range or twice", s.ID)
		}
		seen[s.ID] = true
	}
	moved := 0
	for i, s := range newPool(pool.Pool{Name: "a", Servers: all[1:]}, before, nil).Servers {
		if s.ID != before[i+1].ID {
			moved++
		}
	}
	if moved > 1 {
		t.Errorf("without the first server, %d ids moved", moved)
	}
}

func TestBadTemplates(t *testing.T) {
	for name, text := range map[string]string{
		"syntax":        "{{range}}",
		"unknown field": "{{.Key}}",
		"raw field":     "{{range .Pools}}{{range .Servers}}{{.Host}}{{end}}{{end}}",
		"function":      `{{env "HOME"}}`,
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "bad.tmpl")
			writeFile(t, path, text)
			target, err := NewTarget(Settings{Template: path}, Options{})
			if err == nil {
				_, err = target.Driver.Render([]pool.Pool{poolOf(t, "a", "10.0.1.1")})
			}
			if err == nil {
				t.Error("accepted")
			}
		})
	}
	if _, err := NewTarget(Settings{Template: filepath.Join(t.TempDir(), "none")}, Options{}); err == nil {
		t.Error("a missing template is accepted")
	}
}

// The checker rejects an empty file with exit code 2, but HAProxy would load it.
func TestEmptyFileFailsTheCheck(t *testing.T) {
	path := filepath.Join(t.TempDir(), "empty.cfg")
	writeFile(t, path, "")
	conf := Settings{Bind: ":80", Check: config.Command{lbtest.Program(t, "haproxy"), "-c", "-f", "{file}"}}
	if err := newDriver(t, conf, Options{}).CheckCandidate(context.Background(), path); err == nil {
		t.Error("accepted")
	}
}

func writeFile(tb testing.TB, path, text string) {
	tb.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		tb.Fatal(err)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
