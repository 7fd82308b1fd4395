package main

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// goneTemplate is a whole configuration of somebody else, with lbsync's servers in it.
var goneTemplate = lbtest.HAProxy{
	Socket: "{{.RuntimeSocket}}", Global: []string{"set-var proc.rollcall_gen str({{.Generation}})"},
	Defaults: []string{"timeout client 5m", "timeout server 5m"}, Bind: "{{.Bind}}", Backend: "frontends",
}.Text() + `backend frontends
    balance roundrobin
{{- range (index .Pools 0).Servers}}
    server {{.Line}}
{{- end}}
`

// goneTemplates are what users make of it: by name, the texts to replace.
var goneTemplates = map[string][]string{
	"line":            nil,
	"plain":           {"{{.Line}}", "{{.Name}} {{.Address}}"},
	"plain-unmarked":  {"{{.Line}}", "{{.Name}} {{.Address}}", "    set-var proc.rollcall_gen str({{.Generation}})\n", ""},
	"line-unmarked":   {"    set-var proc.rollcall_gen str({{.Generation}})\n", ""},
	"default-server":  {"balance roundrobin", "balance roundrobin\n    default-server maxconn 1000"},
	"cookie":          {"balance roundrobin", "balance roundrobin\n    cookie SRV insert indirect nocache", "{{.Line}}", "{{.Line}} cookie {{.Name}}"},
	"agent-check":     {"{{.Line}}", "{{.Line}} agent-check agent-port 1 agent-inter 1h"},
	"other-name":      {"backend frontends", "backend web", "default_backend frontends", "default_backend web"},
	"no-master":       {"{{.Line}}", "{{.Line}} agent-check agent-port 1 agent-inter 1h"},
	"own-server-name": {"{{.Line}}", "web{{.ID}} {{.Address}} weight {{.Weight}}"},
}

// A goneSite is a node and an lbsync with a HAProxy for each template and an nginx, each with a request under way at one host.
type goneSite struct {
	fleet
	dir, status string
	names       []string          // files of the balancers
	ports       map[string]string // by file
	answered    chan string
	release     func()
}

func newGoneSite(t *testing.T) *goneSite {
	t.Helper()
	dir := lbtest.ShortDir(t)
	s := &goneSite{fleet: newFleet(t), dir: dir, ports: map[string]string{}, answered: make(chan string, 100)}
	address := nodetest.FreeAddress(t)
	s.status = "http://" + address
	var conf strings.Builder
	fmt.Fprintf(&conf, "endpoints: [%s]\nlisten: %s\nname: lb\nservices: {frontends: {prefix: /frontends, max_loss: 100%%, probe: none}}\nhaproxy:\n", s.url, address)
	for name, edits := range goneTemplates {
		port := lbtest.FreePort(t)
		s.ports[name+".cfg"] = port
		s.addHAProxy(t, &conf, name, port, strings.NewReplacer(edits...).Replace(goneTemplate))
	}
	port := lbtest.FreePort(t)
	s.ports["up.conf"] = port
	s.names = slices.Sorted(maps.Keys(s.ports))
	s.addNginx(t, &conf, port)
	s.write(t, "lbsync.yaml", conf.String())

	arrived, slow := s.slowHost(t)
	nodetest.Set(t, s.Client, "/frontends/fe1", slow)
	start(t, testEnv([]string{"lbsync", "--adopt", "--config", filepath.Join(dir, "lbsync.yaml")}))
	s.wantAll(t, "serves it", "/frontends/fe1")
	for _, port := range s.ports {
		answer := lbtest.StartGet(t, port)
		go func() { s.answered <- <-answer }()
	}
	lbtest.Eventually(t, patience, "all requests are under way", func() bool { return int(arrived.Load()) == len(s.ports) })
	nodetest.Set(t, s.Client, "/frontends/fe2", lbtest.NewBackend(t, "fe2", "127.0.0.2").Addr)
	s.wantAll(t, "serves it", "/frontends/fe2")
	return s
}

func (s *goneSite) write(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func (s *goneSite) addHAProxy(t *testing.T, conf *strings.Builder, name, port, template string) {
	t.Helper()
	config, master := filepath.Join(s.dir, name+".cfg"), filepath.Join(s.dir, name+".m")
	haproxy := lbtest.StartHAProxy(t, config, port, "-S", master)
	fmt.Fprintf(conf, "  - {config: %s, template: %s, bind: \"127.0.0.1:%s\", services: [frontends], runtime_socket: %s, check: [%s, -c, -f, \"{file}\"], ",
		config, s.write(t, name+".tmpl", template), port, filepath.Join(s.dir, name+".s"), lbtest.Program(t, "haproxy"))
	if name == "no-master" {
		fmt.Fprintf(conf, "reload: [kill, -USR2, \"%d\"]}\n", haproxy.PID)
		return
	}
	fmt.Fprintf(conf, "master_socket: %s}\n", master)
}

func (s *goneSite) addNginx(t *testing.T, conf *strings.Builder, port string) {
	t.Helper()
	lbtest.StartNginx(t, s.dir, "up.conf", port)
	s.write(t, "conf.d/timeout.conf", "proxy_read_timeout 5m;\n")
	program, config, main := lbtest.Program(t, "nginx"), filepath.Join(s.dir, "conf.d", "up.conf"), filepath.Join(s.dir, "nginx.conf")
	fmt.Fprintf(conf, "nginx:\n  - {config: %s, services: [frontends], check: [%s, -t, -c, %s], reload: [%s, -s, reload, -c, %s]}\n",
		config, program, main, program, main)
}

// slowHost holds one request of each balancer until release is called. It answers later ones immediately.
func (s *goneSite) slowHost(t *testing.T) (arrived *atomic.Int32, addr string) {
	t.Helper()
	arrived = new(atomic.Int32)
	ctx, release := context.WithCancel(context.WithoutCancel(t.Context()))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if int(arrived.Add(1)) <= len(s.ports) {
			<-ctx.Done()
		}
		_, _ = w.Write([]byte("slow")) // The test sees what is missing.
	}))
	t.Cleanup(server.Close)
	t.Cleanup(release)
	s.release = release
	return arrived, server.Listener.Addr().String()
}

// wait runs `registry applied` and returns its lines by the balancer's file.
func (s *goneSite) wait(t *testing.T, args ...string) (outcome, map[string][]string) {
	t.Helper()
	got := runCommand(t.Context(), testEnv(append([]string{"applied", "--endpoints", s.url, "--min", strconv.Itoa(len(s.names))}, args...)))
	said := map[string][]string{}
	for line := range strings.Lines(got.stdout) {
		name, words, _ := strings.Cut(strings.TrimSpace(strings.TrimPrefix(line, "lb ")), ": ")
		said[name] = append(said[name], words)
	}
	return got, said
}

// wantAll waits until all balancers meet the condition, and compares the last line about each.
func (s *goneSite) wantAll(t *testing.T, words string, args ...string) {
	t.Helper()
	got, said := s.wait(t, args...)
	for _, name := range s.names {
		if all := said[name]; len(all) == 0 || words != "" && all[len(all)-1] != words {
			t.Errorf("applied %v: %s says %q, want %q", args, name, all, words)
		}
	}
	if got.code != 0 {
		t.Fatalf("applied %v: exit code %d: %s", args, got.code, got.stderr)
	}
}

// alone waits until balancers send all new requests to the other host.
func (s *goneSite) alone(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		lbtest.Eventually(t, patience, name+" sends nothing new to the host", func() bool {
			return lbtest.Only(t.Context(), s.ports[name], "fe2")
		})
	}
}

// wantNone fails if the command reports that a balancer has let the host go while a request runs there.
func (s *goneSite) wantNone(t *testing.T, when string) {
	t.Helper()
	got, said := s.wait(t, "--gone", "/frontends/fe1", "--timeout", "2s")
	for name, all := range said {
		if slices.Contains(all, "does not have it") || slices.Contains(all, "has no session with it") {
			t.Errorf("%s: %s is reported to have let the host go, and has a request there", when, name)
		}
	}
	if got.code != exitTimeout && got.code != exitUnknown {
		t.Errorf("%s: exit code %d", when, got.code)
	}
	t.Log(got.stderr)
	if len(s.answered) > 0 {
		t.Fatalf("%s: a request has ended: %q", when, <-s.answered)
	}
}

// Whatever template a HAProxy has, a host is not gone while a request runs there: neither when it drains, nor when it is
// removed. Before that it is seen to be served, by explain as well.
func TestNothingIsGoneWithARequestUnderWay(t *testing.T) {
	t.Parallel()
	if !lbtest.PrivateProcesses(t) { // lbsync reads all visible processes again and again, for each balancer.
		return
	}
	s := newGoneSite(t)
	s.wantAll(t, "serves it", "/frontends/fe1")
	explained := runCommand(t.Context(), testEnv([]string{"lbsync", "explain", "/frontends/fe1", "--status", s.status})).stdout
	if n := strings.Count(explained, ": serves it; up, "); n != len(s.names) {
		t.Errorf("explain has it up at %d of %d balancers:\n%s", n, len(s.names), explained)
	}
	resp, err := s.Get(t.Context(), "/frontends/fe1", client.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	drain := fmt.Sprintf(`{"addr":%q,"state":"drain"}`, resp.Node.Value)
	nodetest.Set(t, s.Client, "/frontends/fe1", drain)
	plain := []string{"plain.cfg", "plain-unmarked.cfg"} // They do not say that it drains.
	s.alone(t, slices.DeleteFunc(slices.Clone(s.names), func(name string) bool { return slices.Contains(plain, name) })...)
	s.wantNone(t, "drained")
	nodetest.Remove(t, s.Client, "/frontends/fe1")
	s.alone(t, s.names...)
	s.wantNone(t, "removed")
	s.release()
	for range s.names {
		if got := <-s.answered; got != "slow" {
			t.Errorf("a request got %q", got)
		}
	}
	s.wantAll(t, "", "/frontends/fe1", "--gone")
}

// A deploy with a wrong key stops before it touches a host that serves.
func TestDrainWaitsForNobody(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.report("lb1")
	out, err := exec.CommandContext(t.Context(), "registry", "drain", "--endpoints", f.url, "/frontends/typo", "--wait", "1m").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "nothing is registered") {
		t.Errorf("%v: %s", err, out)
	}
}

// The drain of a machine waits for its hosts, and not for settings with its name.
func TestDrainDoesNotWaitForSettings(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.report("lb1", "fe3 10.0.0.3:80 drain 0 10.0.0.3:80")
	nodetest.Set(t, f.Client, "/frontends/fe3", "10.0.0.3:80")
	nodetest.Set(t, f.Client, "/config/fe3", "10.0.0.9:5432")
	out, err := exec.CommandContext(t.Context(), "registry", "drain", "--endpoints", f.url, "fe3", "--wait", "10s").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "lb1") {
		t.Errorf("%v: %s", err, out)
	}
}
