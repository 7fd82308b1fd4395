package setup_test

import (
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/setup"
)

// keysOf returns the keys that step 1 writes, without /services.
func keysOf(said string) string {
	var keys []string
	for _, set := range setCommand.FindAllStringSubmatch(said, -1) {
		keys = append(keys, strings.TrimPrefix(set[1], "/services"))
	}
	return strings.Join(keys, " ")
}

// Hosts have the operator's names, and no name stands for two machines. Nothing connects to these addresses.
func TestHostNames(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for name, tt := range map[string]struct {
		web, api, present string
		byHand            bool
		keys              string
		joins             int
	}{
		"not in the order of addresses": {web: "w2 @1:80,w1 @2:80", api: "a @3:80", keys: "/web/w2 /web/w1 /api/a", joins: 3},
		"a machine in two backends":     {web: "vm @1:80", api: "vm @1:81", keys: "/web/vm /api/vm", joins: 2},
		"a machine with two names":      {web: "w @1:80", api: "a @1:81", keys: "/web/w /api/w", joins: 2},
		"two names by hand":             {web: "w @1:80", api: "a @1:81", byHand: true, keys: "/web/w /api/a"},
		"two names on the loopback":     {web: "w 127.0.0.1:80", api: "a 127.0.0.1:81", keys: "/web/w /api/a"},
		"a name for two machines":       {web: "s1 @1:80", api: "s1 @2:80", keys: "/web/web-s1 /api/api-s1", joins: 2},
		"the longer name is taken":      {web: "s1 @1:80,web-s1 @3:80", api: "s1 @2:80", keys: "/web/192.0.2.1-80 /web/web-s1 /api/api-s1", joins: 3},
		"several ports":                 {web: "a @1:80,b @1:81", api: "b @1:81,a @1:80", keys: "/web/a /web/b /api/b /api/a"},
		"invalid names":                 {web: "_w @1:80,a:80 @2:80", api: "__ @3:80", keys: "/web/w /web/a-80 /api/api-__", joins: 3},
		"the key of another machine":    {web: "w @1:80", api: "a @2:80", present: "web/w @9:80", keys: "/web/web-w /api/a", joins: 2},
		"the name of another machine":   {web: "w @1:80", api: "a @2:80", present: "db/w @9:80", keys: "/web/web-w /api/a", joins: 2},
		"a machine that has joined":     {web: "w @1:80", api: "a @1:81", present: "web/vm @1:80", keys: "/api/vm", joins: 1},
	} {
		t.Run(name, func(t *testing.T) {
			dir, fill := t.TempDir(), strings.NewReplacer("@", "192.0.2.", ",", "\n server ").Replace
			write(t, filepath.Join(dir, "haproxy.cfg"), head+fill(" use_backend api if FALSE\n default_backend web\nbackend web,"+tt.web+"\nbackend api,"+tt.api+"\n"))
			said, err := run(t, dir, "haproxy.cfg", func(o *setup.Options) {
				o.Yes, o.Joined = true, !tt.byHand
				if key, value, found := strings.Cut(fill(tt.present), " "); found {
					n, _ := nodetest.Run(t, node.Config{Name: "one"})
					o.Registry = nodetest.NewClient(t, n.URL())
					nodetest.Set(t, o.Registry, "/services/"+key, value)
				}
			})
			if err != nil || keysOf(said) != tt.keys || strings.Count(said, "    registry join ") != tt.joins {
				t.Errorf("keys %s, want %s and %d joins: %v\n%s", keysOf(said), tt.keys, tt.joins, err, said)
			}
		})
	}
}

// In a joined cluster a backend is named like its service, unless HAProxy would then have that name twice.
func TestJoinedBackendNames(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for _, tt := range []struct{ text, options, want string }{
		{" default_backend web\nbackend web", "", "web"},
		{" default_backend Web\nbackend Web", "", "web"},
		{"listen web\n bind 127.0.0.1:2525", "", "web-hosts"},
		{" default_backend web\nbackend web", "-f DIR/pools.cfg", "web-hosts"},
	} {
		dir := t.TempDir()
		write(t, filepath.Join(dir, "haproxy.cfg"), head+tt.text+"\n server a 127.0.0.11:80\n")
		write(t, filepath.Join(dir, "default"), strings.ReplaceAll("CONFIG=DIR/haproxy.cfg\nEXTRAOPTS='"+tt.options+"'\n", "DIR", dir))
		said, err := run(t, dir, "haproxy.cfg", func(o *setup.Options) { o.Joined = true })
		if err != nil || !strings.Contains(said, " "+tt.want+":\n        prefix: /services/web\n") {
			t.Errorf("%+v: %v\n%s", tt, err, said)
		}
	}
}

// The entries have the addresses and the states of the running HAProxy, whichever socket it has.
func TestRunningHAProxy(t *testing.T) {
	t.Parallel()
	withBalancers(t)
	for _, socket := range []string{"DIR/admin.sock", ""} {
		dir, port, old := t.TempDir(), lbtest.FreePort(t), lbtest.NewBackend(t, "old", "127.0.0.2")
		_, appPort, _ := net.SplitHostPort(old.Addr)
		file, master := filepath.Join(dir, "haproxy.cfg"), filepath.Join(dir, "master.sock")
		text := lbtest.HAProxy{Socket: strings.ReplaceAll(socket, "DIR", dir), Bind: "127.0.0.1:" + port, Backend: "web"}.Text() +
			"backend web\n server named localhost:" + appPort + " init-addr 127.0.0.2\n server edited other.invalid:81 init-addr 127.0.0.9 disabled\n" +
			" server spare 127.0.0.3:81 disabled\n server repair 127.0.0.4:81 backup\n server leaving 127.0.0.5:81 backup\n option allbackups\n"
		write(t, file, text)
		lbtest.Start(t, lbtest.Program(t, "haproxy"), "-W", "-S", master, "-f", file)
		wantOld(t, port, "at first")
		lbtest.Eventually(t, waitLimit, "the master has started", func() bool { return strings.Contains(ask(master, "show proc"), "# workers") })
		for _, command := range []string{"spare state ready", "repair state maint", "leaving state drain", "named weight 5"} {
			if reply := ask(master, "@1 set server web/"+command); reply != "" {
				t.Fatalf("%s: %s", command, reply)
			}
		}
		write(t, file, strings.NewReplacer(" init-addr 127.0.0.2", "", "other.invalid:81 init-addr 127.0.0.9", "ipv4@localhost:81").Replace(text))
		said, err := run(t, dir, "haproxy.cfg", func(o *setup.Options) { o.Yes = true })
		for _, want := range []string{
			"set /web/named " + old.Addr, "set /web/edited 127.0.0.1:81", "drain /web/edited --down", "drain /web/repair --down", "drain /web/leaving --reason",
			"spare is enabled in the running HAProxy", "the weight that named was given at run time is undone", "(stats admin)",
		} {
			if err != nil || !strings.Contains(said, want) || strings.Contains(said, "drain /web/spare") {
				t.Fatalf("no %q, or the spare is drained: %v\n%s", want, err, said)
			}
		}
	}
}

// ask returns the reply to a command at a socket of HAProxy's, or the text of an error.
func ask(socket, command string) string {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return err.Error()
	}
	defer conn.Close()
	fmt.Fprintln(conn, command+"; quit")
	reply, err := io.ReadAll(conn)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(string(reply))
}
