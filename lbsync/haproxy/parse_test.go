package haproxy

import (
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"rollcall/lbsync/config"
)

func TestParseFile(t *testing.T) {
	m := parseFile([]byte(`global
    set-var proc.rollcall_gen str(0123456789abcdef)
peers p
    server s_10.0.0.9_80 10.0.0.9:80
backend a
    balance roundrobin
    cookie SRV insert dynamic
    default-server no-backup agent-check
    server s_10.0.0.1_80 10.0.0.1:80 id 5 weight 0 maxconn 10 backup disabled slowstart 3s check inter 2s # note
    server own 10.0.0.2:80
    server s_10.0.0.3_80 10.0.0.3:80 cookie x init-addr none enabled
    server s_10.0.0.4_80 10.0.0.4:80 sni "str(a b)" # not "plain"
    server s_10.0.0.5_80 10.0.0.5:80 sni str("x") ca-file '@system-ca'
listen b from d
    server-template t 1-3 10.0.0.5:80
    server s_2001:db8::1_80 2001:db8::1:80
frontend f
    server s_10.0.0.6_80 10.0.0.6:80
`))
	addr := netip.MustParseAddrPort
	want := []*backend{
		{name: "a", static: map[string]bool{"own": true, "s_10.0.0.4_80": true}, outer: true, dynamicCookie: true, defaults: []string{"no-backup", "agent-check"}, servers: []*serverLine{{
			name: "s_10.0.0.1_80", addr: addr("10.0.0.1:80"), id: 5, maxConn: 10, disabled: true, backup: true, check: true,
			options: "backup slowstart 3s check inter 2s",
		}, {name: "s_10.0.0.3_80", addr: addr("10.0.0.3:80"), weight: 1, options: "cookie x"}, {
			name: "s_10.0.0.5_80", addr: addr("10.0.0.5:80"), weight: 1, options: "sni str(x) ca-file @system-ca",
		}}},
		{name: "b", outer: true, from: "d", static: map[string]bool{}, hasTemplate: true, servers: []*serverLine{{
			name: "s_2001:db8::1_80", addr: addr("[2001:db8::1]:80"), weight: 1,
		}}},
	}
	d := cmp.Diff(want, m.backends, cmp.AllowUnexported(backend{}, serverLine{}), cmpopts.IgnoreFields(serverLine{}, "own", "rise", "fall"),
		cmpopts.EquateComparable(netip.AddrPort{}))
	if d != "" {
		t.Errorf("-want +got\n%s", d)
	}
	if m.generation != "0123456789abcdef" {
		t.Errorf("marker %q", m.generation)
	}
	for text, in := range map[string]bool{"10.0.0.1:80": false, "own": true, "10.0.0.3": false, "10.0.0.9": true, "10.0.0.6": true, "2001:db8::1:80": false} {
		if strings.Contains(string(m.structure), text) != in {
			t.Errorf("%s in the structure: %v", text, !in)
		}
	}
}

// A file with conditions belongs to the structure, and so do default-server lines that hold for some servers only.
func TestServersByReloadOnly(t *testing.T) {
	for _, text := range []string{
		".if defined(X)\nbackend a\nserver s_10.0.0.1_80 10.0.0.1:80\n.endif\n",
		"backend a\nserver s_10.0.0.2_80 10.0.0.2:80\ndefault-server inter 1s\nserver s_10.0.0.1_80 10.0.0.1:80\n",
		"defaults a from b\nbackend a\nserver s_10.0.0.1_80 10.0.0.1:80\n",
	} {
		file := parseFile([]byte(text))
		if !file.backends[0].static["s_10.0.0.1_80"] || !strings.Contains(string(file.structure), "s_10.0.0.1_80") {
			t.Errorf("%q: %+v", text, file.backends[0])
		}
	}
}

// Servers have the options of the default-server lines that hold for them, wherever these stand.
func TestDefaultServer(t *testing.T) {
	dir := t.TempDir()
	writeFile(t, filepath.Join(dir, "b.cfg"), "defaults ssl from slow\ndefault-server ssl verify none\ndefaults\ndefault-server inter 9s check init-addr none\n")
	writeFile(t, filepath.Join(dir, "a.cfg"), "defaults slow\ndefault-server inter 7s maxconn 9\n")
	check := config.Command{"haproxy", "-c", "-f", dir, "-f", dir + "/missing.cfg", "-f", "{file}", "-f", dir + "/b.cfg"}
	cache := newWorkerCache(0)
	cache.defaults = readDefaultServers(findLoading("/x/pools.cfg", check).before())
	const server = "server s_10.0.0.1_80 10.0.0.1:80 weight 5"
	for text, want := range map[string]string{
		"backend a\n" + server:                                                          "inter 9s check",
		"backend a\n" + server + " no-check inter 1s":                                   "inter 9s inter 1s",
		"backend a\ndefault-server rise 1\n" + server:                                   "inter 9s check rise 1",
		"backend a from ssl\n" + server:                                                 "inter 7s ssl verify none",
		"backend a from ssl\n" + server + " no-ssl":                                     "inter 7s verify none",
		"defaults\nretries 3\nbackend a\n" + server:                                     "",
		"defaults x\ndefault-server fall 4\ndefaults\nbackend a from x\n" + server:      "fall 4",
		"defaults x\ndefault-server fall 4\ndefaults y from x\nbackend a\n" + server:    "fall 4",
		"defaults x\ndefault-server fall 4\ndefaults y\nbackend a from slow\n" + server: "inter 7s",
	} {
		got := cache.complete(parseFile([]byte(text + "\n")).backends[0])
		if len(got) != 1 || got[0].options != want || got[0].weight != 5 || got[0].check != strings.Contains(want, "check") || (got[0].maxConn == 9) != strings.Contains(want, "7s") {
			t.Errorf("%q: %+v, want %q", text, got, want)
		}
	}
}

// A backend takes no servers by command if a default-server line is not understood. Its limit may be any then.
func TestDefaultServerThatIsNotUnderstood(t *testing.T) {
	for line, maxConn := range map[string]int{
		`default-server maxconn 9 sni "str(a b)"`:                    unknownMaxConn,
		`default-server maxconn "$LIMIT"`:                            unknownMaxConn,
		"default-server ${OPTIONS}":                                  unknownMaxConn,
		".if feature(OPENSSL)\ndefault-server ssl maxconn 9\n.endif": unknownMaxConn,
		"default-server ssl ca-file $CA\ndefault-server maxconn 9":   9,
	} {
		path := filepath.Join(t.TempDir(), "own.cfg")
		writeFile(t, path, "defaults\n"+line+"\n")
		cache := newWorkerCache(0)
		cache.defaults = readDefaultServers([]string{path})
		got := cache.complete(parseFile([]byte("backend a\nserver s_10.0.0.1_80 10.0.0.1:80\n")).backends[0])
		if cache.refusals["a"] == "" || got[0].maxConn != maxConn {
			t.Errorf("%q: refusals %q, maxconn %d", line, cache.refusals, got[0].maxConn)
		}
	}
}

func TestNames(t *testing.T) {
	for name, want := range map[string]bool{
		"s_10.0.0.1_80": true, "s_2001:db8::1_80": true,
		"s_10.0.0.1": false, "s_10.0.0.1_80000": false, "s_a_80": false, "x_10.0.0.1_80": false, "s_10.0.0.1_": false, "": false,
	} {
		if isOurs(name) != want {
			t.Errorf("%q: %v", name, !want)
		}
	}
}
