//go:build linux

package e2e

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
)

// newRentedCluster returns a network with a node and a load balancer.
func newRentedCluster(t *testing.T, initFlags string) (l *lab, node, lb *rootDir) {
	t.Helper()
	l = newClosedLab(t)
	node, lb = l.newRented(1), l.newRented(6)
	node.run("init " + initFlags)
	lb.installHAProxy()
	lb.run(node.invite("--role balancer").Command)
	return l, node, lb
}

// A join succeeds only when the host's own entry is up. Wrong flags cost a serving host no request, and can be corrected.
func TestJoinSaysWhatHappened(t *testing.T) {
	runsLight(t)
	l, node, lb := newRentedCluster(t, "")
	host, clone := l.newRented(4), l.newRented(5)
	host.serve("10.0.0.4:8080")
	node.run("set /services/web/vm4 10.0.0.4:8080")
	lb.awaitHosts(host)
	join := node.invite("--role host --service web").Command
	for _, step := range []struct {
		flags string
		code  int
		want  string
	}{
		{"--check /missing --wait 6s", 5, "404"}, // The agent counts the service as down after 4 seconds.
		{"--check /", 0, "Registered web/vm4 as 10.0.0.4:8080"},
		{"--check /missing", 1, "is up, and keeps its settings"},
		{"--port 8081", 1, "nothing listens on port 8081"},
	} {
		host.refuses(join+" "+step.flags, step.code, step.want)
		if got, entry := lb.visit(), node.run("get /services/web/vm4"); got != strings.Repeat("10.0.0.4\n", 6) || entry != "10.0.0.4:8080\n" {
			t.Fatalf("after %s, the entry is %q, and visitors get %q", step.flags, entry, got)
		}
	}
	const file = "etc/rollcall/register.d/web.yaml"
	host.write(file, host.read(file)+"fall: 5\n")
	host.serve(":8081")
	node.run("drain vm4")
	if host.says(join+" --port 8081", "10.0.0.4:8081.\nWarning: it is drained"); !strings.HasSuffix(host.read(file), "fall: 5\n") {
		t.Errorf("the operator's setting is lost:\n%s", host.read(file))
	}

	must(t, exec.Command("cp", "-a", host.path("etc"), host.path("var"), clone.root).Run())
	clone.name = host.name
	clone.refuses(join+" --port 8081 --wait 1s", 5, "the machine at 10.0.0.4:8081 has that key")
}

// The one line of a launch template outlasts a node's restart, and a predecessor with the same name that has yet to shut down.
func TestJoinFromLaunchTemplate(t *testing.T) {
	runsLight(t)
	l, node, lb := newRentedCluster(t, "")
	old, next := l.newRented(4), l.newRented(5)
	next.name = old.name
	token := node.invite(strings.TrimPrefix(fenced(t, "guides/autoscaling.md", "sh")[0], "registry token create")).Token
	_, line, _ := strings.Cut(fenced(t, "guides/autoscaling.md", "yaml")[0], "  - ")
	line = strings.NewReplacer("rc-host-...", token, ",10.0.0.2,10.0.0.3", "").Replace(line) + " --wait 1m"
	old.serve(":8080")
	next.serve(":8080")

	var joins sync.WaitGroup
	defer joins.Wait()
	node.kill()
	var restarting net.Listener
	var err error
	node.place.inside(func() { restarting, err = new(net.ListenConfig).Listen(t.Context(), "tcp", ":4001") })
	must(t, err)
	joins.Go(func() { old.says(line, "no node answered") })
	for from := ""; !strings.HasPrefix(from, "10.0.0.4:"); { // The load balancer connects, too.
		conn, err := restarting.Accept()
		must(t, err)
		from = conn.RemoteAddr().String()
		must(t, conn.Close())
	}
	must(t, restarting.Close())
	node.run("init")
	joins.Wait()
	lb.awaitHosts(old)

	joins.Go(func() { next.says(line, "Registered web/vm4 as 10.0.0.5:8080") })
	lbtest.Eventually(t, 30*time.Second, "the name is refused", func() bool { return strings.Contains(node.read("var/log/rollcall-registry.log"), "another --name") })
	old.end(syscall.SIGTERM)
	joins.Wait()
	lb.awaitHosts(next)
}

// serveDocker is an engine at a socket. It has a container for each service, such as web1 for web. They publish the ports from 8080 on.
func serveDocker(t *testing.T, socket string, services ...string) {
	t.Helper()
	var containers []string
	for i, service := range services {
		containers = append(containers, fmt.Sprintf(`{"Id": %q, "Names": ["/%[1]s1"], "State": "running", "Labels": {"rollcall.service": %[1]q},
			"Ports": [{"IP": "0.0.0.0", "PrivatePort": 80, "PublicPort": %d, "Type": "tcp"}]}`, service, 8080+i))
	}
	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
	must(t, err)
	server := &httptest.Server{Listener: listener, Config: &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/events") {
			w.(http.Flusher).Flush()
			<-t.Context().Done()
			return
		}
		fmt.Fprintf(w, "[%s]", strings.Join(containers, ","))
	})}}
	server.Start()
	t.Cleanup(server.Close)
}

// A Docker machine joins with one command, and for a second service later. Its revocation ends the traffic of its containers, also of
// one that the load balancer holds without an entry.
func TestJoinDocker(t *testing.T) {
	runsLight(t)
	l, node, lb := newRentedCluster(t, "")
	host := l.newRented(4)
	host.env = []string{"DOCKER_HOST=unix://" + host.path("d.sock")}
	join := func(service string) string {
		return strings.Replace(fenced(t, "guides/docker.md", "sh")[0], "rc-host-...", node.invite("--role host --service "+service).Token, 1)
	}
	host.refuses(join("web"), 1, "start Docker")
	host.serve(":8080")
	host.serve(":8081")
	serveDocker(t, host.path("d.sock"), "web", "api")
	host.says(join("web"), "Join again with a token for api")
	lb.awaitHosts(host)
	host.says(join("api"), "Registered api/vm4:api1 as 10.0.0.4:8081")
	if file := host.read("etc/rollcall/register.d/_docker.yaml"); !strings.Contains(file, forwardedLine) {
		t.Errorf("the checks of containers lack the header:\n%s", file)
	}
	node.refuses("drain web/vm4", 1, "its containers are")
	node.refuses("applied web/vm4 --gone", 1, "its containers are")

	host.kill()
	node.run("set --ttl 1 /services/web/vm4:web1 10.0.0.4:8080")
	node.eventually("hosts web", "held")
	lb.awaitHosts(host)
	node.run("machines revoke vm4")
	node.refuses("get /services/api/vm4:api1", 4, "Key not found")
	lb.awaitHosts()
	host.run(join("web"))
	lb.awaitHosts(host)
}

// A Docker machine without containers keeps its certificate valid.
func TestIdleDockerMachineRenews(t *testing.T) {
	runsIdle(t)
	node, host := newRootDir(t, "n1"), newRootDir(t, "d1")
	node.run("init --cert-lifetime 15s")
	host.env = []string{"DOCKER_HOST=unix://" + host.path("d.sock")}
	serveDocker(t, host.path("d.sock"))
	host.run("join " + node.address + " --docker --token " + node.invite("--role host --service web").Token)
	first := host.read("var/lib/rollcall/host/cert.pem")
	pollSlowly(t, 30*time.Second, "a new certificate", func() bool { return host.read("var/lib/rollcall/host/cert.pem") != first })
}
