//go:build docker

package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"rollcall/internal/node/nodetest"
	"rollcall/internal/testenv"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// dockerMachine is a machine with an engine, in namespaces of its own. It has the number $1, and its files in the present directory.
// The file restart$1 restarts the engine.
const dockerMachine = `hostname m$1; mount -t tmpfs tmpfs /run; mkdir m$1; mount -t tmpfs tmpfs m$1; mount --make-rshared /; ip link set lo up; touch up$1
until ip addr add 10.0.0.1$1/24 dev eth0; do sleep 0.1; done; ip link set eth0 up
while :; do
	dockerd --live-restore --data-root $PWD/m$1 --storage-driver vfs --cgroup-parent /rollcall-docker -H unix:///run/docker.sock -H unix://$PWD/m$1.sock &
	until [ -e restartm$1 ]; do sleep 0.2; done; kill $!; wait $!; rm restartm$1
done`

// dockerFunctions are for scripts on machine $m. Debian 12 has Compose only as docker-compose.
const dockerFunctions = `export COMPOSE_PROJECT_NAME=shop ROLLCALL_ENDPOINTS=http://10.0.0.1:4001
hostname() { echo $m; }
docker() { if [ "$1" = compose ]; then shift; docker-compose "$@"; else command docker "$@"; fi; }
engine() { timeout 60 sh -c 'until docker version; do sleep 0.2; done'; }
image() { tar c web | docker import -c 'CMD ["/web"]' -c "ENV $*" - my-service; }
run() { name=$1; shift; docker run -d --name $name -p 8080 -l rollcall.service=services/web "$@" my-service; registry applied /services/web/$m-$name; }
up() {
	docker compose up -d --scale web=$1
	for name in $(docker inspect -f '{{.Name}}' $(docker compose ps -q web) | tr -d /); do registry applied /services/web/$m-$name; done
}
`

// A dockerSite is HAProxy, a node, and two machines with Docker.
type dockerSite struct {
	t         *testing.T
	dir, port string
	registry  *client.Client
}

func newDockerSite(t *testing.T) *dockerSite {
	t.Helper()
	d := &nodetest.LbsyncDir{Path: lbtest.ShortDir(t)}
	runScript(t, ".", `test -z "$(ip route)"; ip link set lo up; ip link add lan type bridge; ip addr add 10.0.0.1/24 dev lan; ip link set lan address 02:00:00:00:00:01 up
		CGO_ENABLED=0 go build -trimpath -buildvcs=false -o `+d.Path+` ../../cmd/registry ./testdata/web`)
	balancer, port := startHAProxy(t)
	nodetest.StartProcess(t, []string{"PATH=" + os.Getenv("PATH")}, "--listen=10.0.0.1:4001", "--lbsync="+balancer.File("lbsync.yaml"))
	s := &dockerSite{t, d.Path, port, nodetest.NewClient(t, "http://10.0.0.1:4001")}
	for _, n := range []string{"1", "2"} {
		log, _ := lbtest.NewLog(t)
		m := nodetest.NewProcess(t, log, nil, "unshare", "-nmupf", "--mount-proc", "--kill-child", "--wd", d.Path, "sh", "-ec", dockerMachine, "sh", n)
		m.Run(t)
		d.Has(t, "up"+n, "")
		lbtest.IP(t, "link", "add", "m"+n, "master", "lan", "up", "type", "veth", "peer", "name", "eth0", "netns", strconv.Itoa(m.PID()))
	}
	d.Write(t, "docker-compose.yml", fenced(t, "docker.md", "yaml")[0])
	s.onBoth(`engine; image LINGER=1s; tar c registry | docker import -c 'ENTRYPOINT ["/registry"]' - rollcall`)
	return s
}

// onBoth runs a script for both machines at the same time.
func (s *dockerSite) onBoth(script string) {
	s.t.Helper()
	runScript(s.t, s.dir, dockerFunctions+`on() { m=$1; export DOCKER_HOST=unix://$PWD/$m.sock; `+script+`
		}
		on m1 & on m2; wait $!`)
}

// onFirst returns a script that does nothing on the second machine.
func onFirst(script string) string { return "[ $m = m1 ] || return 0\n" + script }

// A dockerStep is a script for both machines, after which so many entries match an expression.
type dockerStep struct {
	name, script string
	entries      int
	with         string
}

// underLoad runs steps, in which no request may fail.
func (s *dockerSite) underLoad(steps []dockerStep, adjust ...func(*http.Client)) {
	s.t.Helper()
	for _, step := range steps {
		load := lbtest.StartLoad(s.t, s.port, 200, adjust...)
		s.onBoth(step.script)
		s.has(step.entries, step.with)
		failures := load.Stop()
		if s.t.Logf("%s: %d of %d requests have failed", step.name, len(failures), load.Done()); len(failures) > 0 {
			s.t.Errorf("%.1000q", failures)
		}
	}
}

// has waits until so many entries match an expression.
func (s *dockerSite) has(want int, expression string) {
	s.t.Helper()
	nodetest.Eventually(s.t, fmt.Sprint(want, expression), func() string {
		resp, err := s.registry.Get(s.t.Context(), "/services/web", client.GetOptions{})
		if err != nil {
			return err.Error()
		}
		return fmt.Sprint(len(regexp.MustCompile(expression).FindAll(resp.Raw, -1)), expression)
	})
}

// The examples of docs/docker.md work on two engines under load, and no request fails. "make try-docker" runs it, in a network namespace
// without interfaces.
func TestDocker(t *testing.T) {
	testenv.Root(t)
	site := newDockerSite(t)
	for _, part := range []struct {
		name string
		run  func(*dockerSite)
	}{{"replace", (*dockerSite).replace}, {"update", (*dockerSite).update}, {"live-restore", (*dockerSite).liveRestore}, {"balancer", (*dockerSite).balancer}} {
		t.Run(part.name, func(t *testing.T) {
			s := *site
			s.t = t
			defer s.onBoth(`docker ps -aq -f label=rollcall.service | xargs -r docker rm -f; docker compose down; docker ps -aq | xargs -r docker rm -f; image LINGER=1s`)
			part.run(&s)
		})
	}
}

// update replaces a service that is slow to start and stops without delay.
func (s *dockerSite) update() {
	script, countNew := fenced(s.t, "docker.md", "sh")[0], `test $(docker ps -q -f ancestor=my-service | wc -l) = 3; test $(docker compose ps -aq web | wc -l) = 3`
	update := "image BOOT=3s\n" + script + countNew
	s.onBoth(`image LINGER=0` + "\n" + onFirst(`up 3`))
	s.underLoad([]dockerStep{
		{"one machine", onFirst(update), 3, `web/m`},
		{"an image that does not start", onFirst(`before=$(docker compose ps -aq web); image BOOT=1h
			set +e; (set -e; ` + strings.ReplaceAll(script, "2m", "5s") + `); code=$?; set -e
			test $code = 1; test "$(docker compose ps -aq web)" = "$before"`), 3, `web/m`},
		{"a second machine", `[ $m = m1 ] || { image LINGER=0; up 3; }`, 6, `web/m`},
		{"two machines", update, 6, `web/m`},
	})
}

// liveRestore restarts the engines. The first agent has mounted the socket, the second one its directory. They take turns, since
// Docker closes its published ports while it starts.
func (s *dockerSite) liveRestore() {
	(&nodetest.LbsyncDir{Path: s.dir}).Write(s.t, "directory.yml", fenced(s.t, "docker.md", "yaml")[1])
	s.onBoth(`[ $m = m1 ] || export COMPOSE_FILE=docker-compose.yml:directory.yml; up 2`)
	const restart = `touch restart$m; while [ -e restart$m ]; do sleep 0.1; done; engine; run later
		for key in $(registry ls /services/web); do registry applied $key --healthy; done
		`
	s.underLoad([]dockerStep{
		{"the socket is mounted", onFirst(restart), 5, `web/m`},
		{"its directory is mounted", "[ $m = m2 ] || return 0\n" + restart + `test $(docker inspect -f '{{.RestartCount}}' $(docker compose ps -q rollcall)) = 0`, 6, `web/m`},
	})
}

// balancer runs HAProxy and lbsync in containers on the first machine. The image has this machine's HAProxy.
func (s *dockerSite) balancer() {
	d, blocks := &nodetest.LbsyncDir{Path: s.dir}, fenced(s.t, "docker.md", "yaml")
	runScript(s.t, s.dir, `mkdir -p lb/config lb/run root/usr/bin root/tmp; chown 65532 lb/run; cp registry $(command -v haproxy) root/usr/bin
		cp -L --parents $(ldd root/usr/bin/haproxy | grep -o '/[^ ]*') root`)
	d.Write(s.t, "lb/docker-compose.yml", blocks[2])
	d.Write(s.t, "lb/config/lbsync.yaml", strings.Replace(blocks[3], "/frontends", "/services/web", 1))
	const inProject = "cd lb; export COMPOSE_PROJECT_NAME=lb\n"
	s.onBoth("up 2\n" + onFirst(`tar cC root . | docker import -c 'USER 65532:65532' - rollcall-balancer; chmod -R a+rX lb
		`+inProject+`docker compose up -d
		for key in $(registry ls /services/web); do registry applied $key --min 2 --healthy || { docker compose logs; exit 1; }; done`))
	s.underLoad([]dockerStep{
		{"containers are updated", fenced(s.t, "docker.md", "sh")[0], 4, `web/m`},
		{"lbsync is recreated", onFirst(inProject + `id=$(registry balancers | grep -o '^lb1[^ ]*'); docker compose up -d --no-deps --force-recreate lbsync
			run later; registry balancers | grep "^$id .* reports"; test $(registry balancers | grep -c ^lb1) = 1`), 5, `web/m`},
	}, func(c *http.Client) {
		c.Transport.(*http.Transport).DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, "10.0.0.11:80")
		}
	})
	s.onBoth(onFirst(inProject + `docker compose stop; docker compose logs; docker compose down; registry balancers; test $(registry balancers | grep -c ^lb1) = 0`))
}

// replace replaces 20 containers, one after the other and all together.
func (s *dockerSite) replace() {
	s.onBoth(`up 10`)
	s.underLoad([]dockerStep{
		{"one after the other", `i=0; for id in $(docker compose ps -q web); do docker stop $id; run a$((i += 1)); done`, 20, `web/m`},
		{"all at once", `for i in $(seq 10); do run b$i & done; for i in $(seq 10); do registry applied /services/web/$m-b$i; done; docker stop $(seq -f a%g 10)`, 20, `web/m`},
		{"the agent restarts", `docker-compose stop rollcall; test $(registry ls /services/web | wc -l) = 20; docker-compose start rollcall; sleep 16`, 20, `m.-b`},
		{"renamed", `for i in $(seq 10); do docker rename b$i c$i; done`, 20, `m.-c`},
		{"restarted", `docker restart c1; registry applied /services/web/$m-c1`, 20, `web/m`},
		{"drained first", "run web1 -e LINGER=0\n" + fenced(s.t, "docker.md", "sh")[1], 20, `web/m`},
		{"a successor of that name", `docker rm web1; run web1; docker stop web1`, 20, `web/m`},
		{"unhealthy", `printf 'FROM my-service\nHEALTHCHECK --interval=1s --retries=1 CMD ["/web", "/sick"]' | DOCKER_BUILDKIT=0 docker build -t my-service -
			run d1; docker cp up1 d1:/sick`, 2, `down`},
	})
}
