//go:build linux

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// A rootDir is a directory that stands for a machine without systemd. Its services run in the background until the test ends.
type rootDir struct {
	t       *testing.T
	name    string
	root    string
	address string // of its node
	gossip  string
	// place is its network namespace, where its node has the usual ports; nil for none.
	place *labNode
	env   []string
}

func newRootDir(t *testing.T, name string) *rootDir {
	t.Helper()
	s := &rootDir{t: t, name: name, root: t.TempDir(), address: nodetest.FreeAddress(t), gossip: nodetest.FreeAddress(t)}
	t.Cleanup(func() {
		s.kill()
		if logs, _ := filepath.Glob(s.path("var/log/*")); t.Failed() {
			for _, log := range logs {
				t.Logf("%s:\n%s", log, s.read(strings.TrimPrefix(log, s.root)))
			}
		}
	})
	return s
}

func (s *rootDir) path(name string) string { return filepath.Join(s.root, name) }

func (s *rootDir) read(name string) string {
	text, _ := os.ReadFile(s.path(name)) // A missing file is empty.
	return string(text)
}

func (s *rootDir) write(name, text string) {
	s.t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(s.path(name)), 0o700), os.WriteFile(s.path(name), []byte(text), 0o600)); err != nil {
		s.t.Fatal(err)
	}
}

// files returns the contents of all files, and an empty text for each directory.
func (s *rootDir) files() map[string]string {
	all := map[string]string{}
	_ = fs.WalkDir(os.DirFS(s.root), ".", func(name string, _ fs.DirEntry, _ error) error { all[name] = s.read(name); return nil })
	return all
}

// kill ends its services, as a crash does.
func (s *rootDir) kill() { s.end(syscall.SIGKILL) }

func (s *rootDir) end(signal syscall.Signal) {
	files, _ := filepath.Glob(s.path("run/*.pid"))
	for _, file := range files {
		text, _ := os.ReadFile(file)
		if pid, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil && os.Remove(file) == nil {
			_ = syscall.Kill(-pid, signal)
			lbtest.Eventually(s.t, 10*time.Second, "the service has ended", func() bool {
				status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // Its last thread has the ports until it is a zombie.
				return err != nil || strings.Contains(string(status), "(zombie)") && strings.Contains(string(status), "\nThreads:\t1\n")
			})
		}
	}
}

// try runs a command with its client settings, and returns its output and exit code.
func (s *rootDir) try(command string) (string, int) {
	args := strings.Fields(strings.TrimPrefix(command, "registry "))
	if args[0] == "init" || args[0] == "join" {
		args = append([]string{args[0], "--root", s.root, "--name", s.name}, args[1:]...)
	}
	if s.place == nil && (args[0] == "init" || args[0] == "join" && strings.Contains(command, "rc-node-")) {
		args = append(args, "--listen", s.address, "--gossip-listen", s.gossip)
	}
	cmd := exec.Command("registry", args...)
	if s.place != nil {
		cmd = exec.Command("ip", append([]string{"netns", "exec", s.place.ns, "registry"}, args...)...)
	}
	cmd.Env = append(append(os.Environ(), s.env...), "ROLLCALL_CLIENT_CONFIG="+s.path("etc/rollcall/client.yaml"))
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

func (s *rootDir) run(command string) string {
	s.t.Helper()
	out, code := s.try(command)
	if code != 0 {
		s.t.Fatalf("%s: %s: exit code %d\n%s", s.name, command, code, out)
	}
	return out
}

func (s *rootDir) refuses(command string, wantCode int, want string) {
	s.t.Helper()
	if out, code := s.try(command); code != wantCode || !strings.Contains(out, want) {
		s.t.Errorf("%s: %s: exit code %d, want %d and %q\n%s", s.name, command, code, wantCode, want, out)
	}
}

func (s *rootDir) eventually(command, want string) {
	s.t.Helper()
	pollSlowly(s.t, 30*time.Second, s.name+": "+command+" prints "+want, func() bool {
		out, _ := s.try(command)
		return strings.Contains(out, want)
	})
}

// installHAProxy writes the files of a package.
func (s *rootDir) installHAProxy() {
	s.t.Helper()
	lbtest.Program(s.t, "haproxy")
	s.write("etc/haproxy/haproxy.cfg", lbtest.HAProxy{Socket: s.path("a.sock"), Defaults: []string{"mode tcp"}}.Text())
	s.write("etc/default/haproxy", `EXTRAOPTS="-S `+s.path("m.sock")+"\"\n")
}

// installNginx writes the file of an nginx without sites.
func (s *rootDir) installNginx() {
	s.t.Helper()
	lbtest.Program(s.t, "nginx")
	s.write(testsite.NginxFile, strings.ReplaceAll(testsite.PackagedNginx, "ROOT", s.path("")))
	must(s.t, os.MkdirAll(s.path("run"), 0o755))
}

// A load balancer's join says what to install, and can then be repeated.
func TestJoinWithoutLoadBalancer(t *testing.T) {
	runsLight(t)
	m := newClosedLab(t).newRented(1)
	m.run("init")
	join := m.invite("--role balancer").Command
	m.says(join, `neither HAProxy nor nginx. Install one, as with "apt-get install haproxy"`)
	m.installNginx()
	m.says(join, "nginx answers 503 until the first host has joined")
	pollSlowly(t, 30*time.Second, "nginx answers", func() bool { return strings.Contains(m.visit(), "503") })
	master := m.read("run/nginx.pid")
	m.says(join, "already joined")
	if m.read("run/nginx.pid") != master {
		t.Error("the repeated join has restarted nginx")
	}
}

type invitation struct{ ID, Token, Command string }

// invite creates a token. A host's check always passes.
func (s *rootDir) invite(flags string) (i invitation) {
	s.t.Helper()
	if err := json.Unmarshal([]byte(s.run("token create --json "+flags)), &i); err != nil {
		s.t.Fatal(err)
	}
	_, port, _ := strings.Cut(s.address, ":")
	i.Command = strings.Replace(i.Command, "8080 --check /", port+" --check true", 1)
	return i
}

// A join that fails says why, and leaves the machine as it was.
func TestJoinLeavesNothingBehind(t *testing.T) {
	runsLight(t)
	first, other := newRootDir(t, "n1"), newRootDir(t, "n1")
	first.run("init")
	other.run("init")
	host, node := first.invite("--role host --service web --reusable"), first.invite("--role node")
	revoked := first.invite("--role balancer")
	first.run("token revoke " + revoked.ID)
	newRootDir(t, "taken").run(host.Command + " --no-start")
	for _, c := range []struct {
		command, file string
		code          int
		want          string
	}{
		{first.invite("--role balancer --ttl 1ns").Command, "", 4, "expired at"},
		{revoked.Command, "", 4, "unknown or revoked"},
		{"join " + other.address + " --token " + node.Token, "", 4, "the token is for another cluster"},
		{"join " + nodetest.FreeAddress(t) + " --wait 0 --token " + node.Token, "", 2, "no node answered"},
		{"join " + first.address + " --token " + strings.Replace(host.Token, "host", "node", 1), "", 4, "is for the role host, not node"},
		{"join " + first.address + " --token-file /dev/zero", "", 1, "larger than the limit"},
		{node.Command + " --service web", "", 1, "the token is for a node"},
		{host.Command + " --service db", "", 4, `not "db"`},
		{host.Command + " --name taken --wait 0", "", 4, "another host is named taken"},
		{host.Command + " --check ftp://x:1", "", 1, "--check"},
		{host.Command + " --check health", "", 1, "an HTTP path begins with a slash"},
		{host.Command + " --check=", "", 1, "but not where load balancers connect"},
		{host.Command + " --check-host a.test", "", 1, "need an HTTP check"},
		{host.Command + " --check /health --check-host https://a.test", "", 1, "must be a host name"},
		{host.Command + " --check /health --check-header https", "", 1, "must be a name and a value"},
		{host.Command + " --check /health --check-header host:a.test", "", 1, "with --check-host"},
		{host.Command + " --docker --port 0 --check= --check-host a.test", "", 1, "the label rollcall.check_host"},
		{node.Command + " --check-host a.test", "", 1, "the token is for a node"},
		{host.Command + " --docker", "", 1, "omit --port"},
		{host.Command + " --route a.test:80", "", 1, "must not have a port"},
		{node.Command[:len(node.Command)-1], "", 1, "invalid token"},
		{host.Command, "etc/rollcall/register.d/web.yaml", 1, "refusing to overwrite"},
		{host.Command, "etc/rollcall/ca.pem", 1, "another cluster"},
		{node.Command, "etc/rollcall/registry.yaml", 1, "refusing to overwrite"},
		{node.Command, "etc/rollcall/gossip.keys", 1, "refusing to overwrite"},
		{node.Command, "var/lib/rollcall/registry/index", 1, "data of another registry"},
		{"init", "etc/rollcall/registry.yaml", 1, "refusing to overwrite"},
		{"init", "etc/rollcall/access.yaml", 1, "refusing to overwrite"},
		{"init", "etc", 1, "not a directory"},
	} {
		s := newRootDir(t, "new")
		if c.file != "" {
			s.write(c.file, "mine: true\n")
		}
		before := s.files()
		s.refuses(c.command, c.code, c.want)
		if after := s.files(); !maps.Equal(before, after) {
			t.Errorf("%s has left %v", c.command, after)
		}
	}
	if got := first.run("machines"); strings.Contains(got, "new") {
		t.Errorf("machines:\n%s", got)
	}
	newRootDir(t, "n2").run(node.Command) // The single-use token is still unused.
}

// Each role can do what it needs and no more. No request gets the CA key.
func TestJoinedRoles(t *testing.T) {
	runsLight(t)
	node, host, balancer, script := newRootDir(t, "n1"), newRootDir(t, "ops"), newRootDir(t, "lb"), newRootDir(t, "script")
	node.run("init --no-start")
	node.write("etc/rollcall/access.yaml", node.read("etc/rollcall/access.yaml")+
		"  - {certificate: ops, role: admin}\n  - {enrolled: balancer, role: balancer, keys: [/*/tokens/*]}\n")
	node.run("init")
	host.run(node.invite("--role host --service web,api").Command + " --no-start --route a.test")
	if got := host.read("etc/rollcall/register.d/web.yaml"); !strings.Contains(got, `route: ["a.test"]`) {
		t.Errorf("the host's file:\n%s", got)
	}
	if got := balancer.run(node.invite("--role balancer").Command); !strings.Contains(got, "registry lbsync init") {
		t.Errorf("without HAProxy: %s", got)
	}
	host.run("set /services/web/ops 127.0.0.1:81")
	host.run("mk /_routes/from_hosts/a.test web")
	balancer.write("haproxy.cfg", "defaults\n mode http\nfrontend f\n bind :80\n default_backend web\nbackend web\n server a 127.0.0.9:81\n server b 127.0.0.1:81 maxconn 7\n")
	proposal := balancer.run("lbsync init --yes --config " + balancer.path("lbsync.yaml") + " " + balancer.path("haproxy.cfg"))
	if !strings.Contains(proposal, "prefix: /services/web") || !regexp.MustCompile(`name: "?lb`).MatchString(proposal) {
		t.Errorf("lbsync init must use what the machine has joined as:\n%s", proposal)
	}
	if strings.Count(proposal, "registry set /services/web/") != 1 || !strings.Contains(proposal, "is registered with another weight") {
		t.Errorf("only the server that has not joined is to be registered:\n%s", proposal)
	}
	for _, command := range []string{
		"set /services/web/other 127.0.0.1:80", "set /services/api/ops 127.0.0.1:80", "set /services/web/ops 192.0.2.1:80",
		"rm -r /services/web", "token create --role admin", "machines revoke lb",
		"mk /_routes/from_hosts/b.test db", "set /_routes/from_hosts/a.test api", "rm /_routes/from_hosts/a.test", "mk /_routes/b.test web",
	} {
		host.refuses(command, 4, `host "ops" has the role host`)
	}
	balancer.refuses("token create --role admin", 4, `balancer "lb"`)
	balancer.refuses("rm /services/web/ops", 4, `balancer "lb"`)

	script.write("etc/rollcall/client.yaml", fmt.Sprintf("endpoints: [https://%s]\ncacert: %s\ntoken_file: token\n", node.address, node.path("etc/rollcall/ca.pem")))
	script.write("etc/rollcall/token", node.invite("--role node").Token)
	script.refuses("ls", 4, "this is a join token")
	reader := node.invite("--role reader")
	script.write("etc/rollcall/token", reader.Token)
	script.run("ls")
	script.refuses("set /a b", 4, "the role reader")
	node.run("token revoke " + reader.ID)
	script.refuses("ls", 4, "unknown or revoked")
	admin := node.invite("--role admin")
	script.write("etc/rollcall/token", admin.Token)
	script.run("set /a b")

	served := script.run("ls -r --json /_access")
	for _, secret := range []string{strings.Split(node.read("etc/rollcall/ca.key"), "\n")[2], strings.TrimSpace(node.read("etc/rollcall/gossip.keys")), admin.Token[18:]} {
		if !strings.Contains(served, admin.ID) || strings.Contains(served, secret) {
			t.Errorf("the keys API serves %s", served)
		}
	}
	if info, err := os.Stat(node.path("etc/rollcall/ca.key")); err != nil || info.Mode() != 0o600 {
		t.Errorf("ca.key: %v, %v", info, err)
	}
}

// A node that was away learns what was revoked meanwhile. The revoked host needs a new token, and then gets a new key.
func TestRevocationReachesAbsentNode(t *testing.T) {
	runsLight(t)
	first, away, host := newRootDir(t, "n1"), newRootDir(t, "n2"), newRootDir(t, "fe1")
	first.run("init")
	joinAway := first.invite("--role node").Command
	away.run(joinAway)
	token := first.invite("--role host --service web --reusable")
	host.run(token.Command + " --no-start")
	atAway := " --endpoints https://" + away.address
	away.eventually("machines"+atAway, "fe1")
	host.run("set /services/web/fe1 127.0.0.1:80")
	away.kill()
	first.run("machines revoke fe1")
	first.refuses("get /services/web/fe1", 4, "Key not found")
	host.refuses(token.Command, 4, "host fe1 was revoked")
	first.run("token revoke " + token.ID)

	away.run(joinAway)
	first.kill()
	host.refuses("ls"+atAway, 4, "host fe1 was revoked")
	newRootDir(t, "fe2").refuses(token.Command, 4, "unknown or revoked")
	oldKey := host.read("var/lib/rollcall/host/key.pem")
	host.run(regexp.MustCompile(`rc-host-\S+`).ReplaceAllString(token.Command, away.invite("--role host --service web").Token) + " --no-start")
	if host.run("ls"); host.read("var/lib/rollcall/host/key.pem") == oldKey {
		t.Error("the revoked key is in use again")
	}
}

// The first node has no "join" in its settings. Without its data it must still wait for the others, and not start a cluster of its own.
func TestFirstNodeLosesItsData(t *testing.T) {
	runsLight(t)
	first, second := newRootDir(t, "n1"), newRootDir(t, "n2")
	first.run("init")
	second.run(first.invite("--role node").Command)
	second.run("set /kept yes")
	lbtest.Eventually(t, 30*time.Second, "n1 has saved n2", func() bool { return strings.Contains(first.read("var/lib/rollcall/node/seeds"), second.gossip) })
	first.kill()
	if err := os.RemoveAll(first.path("var/lib/rollcall/registry")); err != nil {
		t.Fatal(err)
	}
	first.run("init")
	if first.run("get /kept --endpoints https://" + first.address); strings.Count(first.read("var/log/rollcall-registry.log"), "no seeds") != 1 {
		t.Error("n1 has started without seeds again")
	}
}

// A repeated command does not ignore other flags, corrects the address of a single node, and a node that cannot start says why.
func TestNodeIsCorrected(t *testing.T) {
	runsLight(t)
	node := newRootDir(t, "n1")
	node.address = strings.Replace(node.address, "127.0.0.1", "127.0.0.3", 1)
	node.run("init --address 127.0.0.2 --no-start")
	node.refuses("init --cert-lifetime 5h", 1, "--cert-lifetime: refusing to overwrite")
	if got := node.run("init --address 127.0.0.3"); !strings.Contains(got, "running at https://127.0.0.3:") {
		t.Errorf("corrected: %s", got)
	}
	node.kill()
	node.write("etc/rollcall/ca.key", "lost")
	node.refuses("init", 1, "it has exited: Error:  --ca-key")
}

// Joins that race get one key on one machine, and one machine for a single-use token. A host that joins anew keeps its services.
func TestJoinsAtTheSameTime(t *testing.T) {
	runsLight(t)
	first, second, host := newRootDir(t, "n1"), newRootDir(t, "n2"), newRootDir(t, "fe1")
	first.run("init")
	second.run(first.invite("--role node").Command)
	var group sync.WaitGroup
	var joined atomic.Int32
	join := func(d *rootDir, command string) {
		group.Go(func() {
			if _, code := d.try(command + " --no-start"); code == 0 {
				joined.Add(1)
			}
		})
	}
	const rounds = 5
	for round := range rounds {
		token := first.invite("--role balancer")
		second.eventually("token list", token.ID)
		for i, node := range []*rootDir{first, second} {
			join(newRootDir(t, fmt.Sprintf("lb%d-%d", round, i)), "join "+node.address+" --token "+token.Token)
		}
		group.Wait()
	}
	command := first.invite("--role host --service web,api,db").Command
	for _, service := range []string{"web", "api", "db"} {
		join(host, command+" --service "+service)
	}
	if group.Wait(); joined.Load() != rounds+3 {
		t.Errorf("%d joins have succeeded, want one for each token and three on the host", joined.Load())
	}
	first.run("machines revoke fe1")
	if got := host.run(first.invite("--role host --service web,api").Command + " --no-start"); !strings.Contains(got, "no longer register in db") {
		t.Errorf("joined anew: %s", got)
	}
	host.run("set /services/api/fe1 127.0.0.1:80")
}

// A host and a load balancer that joined a single node use the nodes that come later, and outlive the first.
func TestJoinedMachinesLearnNodes(t *testing.T) {
	runsLight(t)
	first, second, host, balancer := newRootDir(t, "n1"), newRootDir(t, "n2"), newRootDir(t, "fe1"), newRootDir(t, "lb")
	first.run("init --cert-lifetime 30s")
	balancer.installHAProxy()
	join := first.invite("--role balancer").Command + " --bind " + balancer.address
	balancer.run(join + " --no-start")
	balancer.write("etc/rollcall/lbsync.yaml", strings.Replace(balancer.read("etc/rollcall/lbsync.yaml"), "127.0.0.1:4002", "127.0.0.1:0", 1))
	if got := balancer.run(join); !strings.Contains(got, "503 until the first host") || !strings.Contains(got, "registry route set ") {
		t.Errorf("before any host: %s", got)
	}
	host.run(first.invite("--role host --service web").Command)
	second.run(first.invite("--role node").Command)
	lbtest.Eventually(t, 30*time.Second, "both know the second node", func() bool {
		return strings.Contains(host.read("var/lib/rollcall/host/endpoints"), second.address) &&
			strings.Contains(balancer.read("var/log/rollcall-lbsync.log"), second.address)
	})
	first.kill()
	second.run("rm /services/web/fe1")
	host.eventually("ls /services/web", "/services/web/fe1\n")
	second.run("set /services/web/new 127.0.0.2:9")
	lbtest.Eventually(t, 30*time.Second, "HAProxy gets a new host", func() bool { return strings.Contains(balancer.read("etc/haproxy/pools.cfg"), "127.0.0.2:9") })
}
