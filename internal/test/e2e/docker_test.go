//go:build docker

package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
)

// dockerMachine is a machine with an engine, in namespaces of its own. It has the number $1, and its files in the present directory.
// The file restart$1 restarts the engine.
const dockerMachine = `hostname m$1; mount -t tmpfs tmpfs /run; mkdir m$1; mount -t tmpfs tmpfs m$1; mount --make-rshared /; ip link set lo up
mkdir m$1/etc m$1/work; mount -t overlay overlay -o lowerdir=/etc,upperdir=$PWD/m$1/etc,workdir=$PWD/m$1/work /etc; rm -rf /etc/rollcall
mount -t tmpfs tmpfs /var/lib; mount -t tmpfs tmpfs /var/log; touch up$1
until ip addr add 10.0.0.1$1/24 dev eth0; do sleep 0.1; done; ip link set eth0 up
while :; do
	dockerd --live-restore --data-root $PWD/m$1/docker --storage-driver vfs --cgroup-parent /rollcall-docker -H unix:///run/docker.sock -H unix://$PWD/m$1.sock &
	until [ -e restartm$1 ]; do sleep 0.2; done; kill $!; wait $!; rm restartm$1
done`

// dockerFunctions are for scripts on machine $m. Debian 12 has Compose only as docker-compose.
const dockerFunctions = `export COMPOSE_PROJECT_NAME=shop COMPOSE_FILE=docker-compose.yml:agent.yml
inside() { env -u DOCKER_HOST -u ROLLCALL_CLIENT_CONFIG nsenter -t $(cat $m.pid) -n -m -u -p "$@"; }
alias check-page='inside env no_proxy="*" sh $PWD/check-page'
token() { registry token create --role "$@" | grep -o 'rc-[^ ]*'; }
hostname() { echo $m; }
docker() { if [ "$1" = compose ]; then shift; docker-compose "$@"; else command docker "$@"; fi; }
engine() { timeout 60 sh -c 'until docker version; do sleep 0.2; done'; }
image() { tar c web $more | docker import -c 'CMD ["/web"]' -c "ENV $*" - my-service; }
run() { name=$1; shift; docker run -d --name $name -p 8080 -l rollcall.service=web "$@" my-service; registry applied /services/web/$m:$name; }
up() {
	docker compose up -d --scale web=$1
	for name in $(docker inspect -f '{{.Name}}' $(docker compose ps -q web) | tr -d /); do registry applied /services/web/$m:$name; done
}
`

// A dockerSite is a joined cluster: HAProxy, a node, and two machines with Docker.
type dockerSite struct {
	t         *testing.T
	dir, port string
	node      *rootDir
}

func newDockerSite(t *testing.T) *dockerSite {
	t.Helper()
	d := &nodetest.LbsyncDir{Path: lbtest.ShortDir(t)}
	runScript(t, ".", `test -z "$(ip route)"; ip link set lo up; ip link add lan type bridge; ip addr add 10.0.0.1/24 dev lan; ip link set lan address 02:00:00:00:00:01 up
		CGO_ENABLED=0 go build -trimpath -buildvcs=false -o `+d.Path+` ../../../cmd/registry ./testdata/web`)
	node, lb := newRootDir(t, "n1"), newRootDir(t, "lb")
	node.address = "10.0.0.1:4001"
	node.run("init")
	t.Setenv("ROLLCALL_CLIENT_CONFIG", node.path("etc/rollcall/client.yaml"))
	lb.installHAProxy()
	lb.run(node.invite("--role balancer").Command)
	s := &dockerSite{t, d.Path, "80", node}
	for _, n := range []string{"1", "2"} {
		log, _ := lbtest.NewLog(t)
		m := nodetest.NewProcess(t, log, nil, "unshare", "-nmupf", "--mount-proc", "--kill-child", "--wd", d.Path, "sh", "-ec", dockerMachine, "sh", n)
		m.Run(t)
		d.Has(t, "up"+n, "")
		d.Write(t, "m"+n+".pid", strconv.Itoa(childrenOf(m.PID())[0]))
		lbtest.IP(t, "link", "add", "m"+n, "master", "lan", "up", "type", "veth", "peer", "name", "eth0", "netns", strconv.Itoa(m.PID()))
	}
	d.Write(t, "check-page", checkPageScript(t, 8))
	d.Write(t, "docker-compose.yml", fenced(t, "guides/docker.md", "yaml")[0])
	s.onBoth(`engine; image LINGER=1s; tar c registry | docker import -c 'ENTRYPOINT ["/registry"]' - rollcall`)
	d.Write(t, "agent.yml", fenced(t, "guides/containers.md", "yaml")[0])
	s.onBoth(s.join("web") + " --no-start")
	return s
}

// join returns the command that joins a machine for a service.
func (s *dockerSite) join(service string) string {
	join := strings.TrimSpace(fenced(s.t, "guides/docker.md", "sh")[0])
	return "inside " + strings.Replace(join, "rc-host-...", "$(token host --service "+service+")", 1)
}

// joined has the agents that a join starts. It is the last part, because it revokes a machine.
func (s *dockerSite) joined() {
	const withoutAgent = "export COMPOSE_FILE=docker-compose.yml\n"
	s.onBoth(withoutAgent + s.join("web") + "\nup 2")
	s.underLoad([]dockerStep{
		{"an update with a token", withoutAgent + `export ROLLCALL_TOKEN=$(token deployer --service web)
			` + fenced(s.t, "guides/docker.md", "sh")[1], 4, `web/m`},
		{"a second service", "docker run -d --name api1 -p 8080 -l rollcall.service=api my-service\n" + s.join("api") + "\nregistry applied api/$m:api1 --healthy", 4, `web/m`},
		{"the agent stops", onFirst(`inside sh -c 'kill $(cat /run/rollcall-host.pid)'`), 2, `web/m`},
		{"the join is repeated", onFirst(`inside sh -c 'while grep -qs register /proc/$(cat /run/rollcall-host.pid)/cmdline; do sleep 0.1; done'
			` + s.join("web")), 4, `web/m`},
		{"a machine is revoked", onFirst(`keys=$(registry ls -r /services | grep $m:); registry machines revoke $m
			for key in $keys; do registry applied $key --gone; done; docker kill $(docker ps -q)`), 2, `web/m`},
	})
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
		entries, _ := s.node.try("ls --json /services/web")
		return fmt.Sprint(len(regexp.MustCompile(expression).FindAllString(entries, -1)), expression)
	})
}

// The examples of docker.md and containers.md work on two engines under load, and no request fails. "make try-docker" runs it, in a network namespace
// without interfaces.
func TestDocker(t *testing.T) {
	testenv.Root(t)
	site := newDockerSite(t)
	for _, part := range []struct {
		name string
		run  func(*dockerSite)
	}{
		{"replace", (*dockerSite).replace},
		{"update", (*dockerSite).update},
		{"live-restore", (*dockerSite).liveRestore},
		{"balancer", (*dockerSite).balancer},
		{"joined", (*dockerSite).joined},
	} {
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
	script := fenced(s.t, "guides/docker.md", "sh")[1]
	countNew := `test $(docker ps -q -f ancestor=my-service | wc -l) = 3; test $(docker compose ps -aq web | wc -l) = 3`
	update := "image BOOT=3s\n" + script + countNew
	rollsBack := `before=$(docker compose ps -aq web)
		set +e; (set -e; ` + strings.ReplaceAll(script, "2m", "5s") + `); code=$?; set -e
		test $code = 1; test "$(docker compose ps -aq web)" = "$before"`
	s.onBoth(`image LINGER=0` + "\n" + onFirst(`up 3`))
	s.underLoad([]dockerStep{
		{"one machine", onFirst(update), 3, `web/m`},
		{"an image that does not start", onFirst("image BOOT=1h\n" + rollsBack), 3, `web/m`},
		{"an image whose pages fail", onFirst("image BROKEN=1\n" + rollsBack), 3, `web/m`},
		{"a second machine", `[ $m = m1 ] || { image LINGER=0; up 3; }`, 6, `web/m`},
		{"two machines", update, 6, `web/m`},
	})
}

// liveRestore restarts the engines. The first agent has mounted the socket, the second one its directory. They take turns, since
// Docker closes its published ports while it starts.
func (s *dockerSite) liveRestore() {
	(&nodetest.LbsyncDir{Path: s.dir}).Write(s.t, "directory.yml", fenced(s.t, "guides/containers.md", "yaml")[1])
	s.onBoth(`[ $m = m1 ] || export COMPOSE_FILE=$COMPOSE_FILE:directory.yml; up 2`)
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
	d, blocks := &nodetest.LbsyncDir{Path: s.dir}, fenced(s.t, "guides/containers.md", "yaml")
	runScript(s.t, s.dir, `mkdir -p lb/etc/rollcall root/usr/bin root/tmp; cp registry $(command -v haproxy) root/usr/bin
		cp -L --parents $(ldd root/usr/bin/haproxy | grep -o '/[^ ]*') root`)
	d.Write(s.t, "lb/docker-compose.yml", blocks[2])
	d.Write(s.t, "lb/etc/rollcall/lbsync.yaml", blocks[3])
	const inProject = "cd lb; export COMPOSE_PROJECT_NAME=lb COMPOSE_FILE=docker-compose.yml\n"
	s.onBoth(onFirst(inProject + strings.Replace(fenced(s.t, "guides/containers.md", "sh")[0], "rc-balancer-...", "$(token balancer)", 1)))
	s.onBoth("up 2\n" + onFirst(`tar cC root . | docker import -c 'USER 65532:65532' - rollcall-balancer; chmod -R a+rX lb/etc
		`+inProject+`docker compose up -d
		for key in $(registry ls /services/web); do registry applied $key --min 2 --healthy || { docker compose logs; exit 1; }; done`))
	s.underLoad([]dockerStep{
		{"containers are updated", fenced(s.t, "guides/docker.md", "sh")[1], 4, `web/m`},
		{"lbsync is recreated", onFirst(inProject + `id=$(registry balancers | grep -o '^vm6[^ ]*'); docker compose up -d --no-deps --force-recreate lbsync
			run later; registry balancers | grep "^$id .* reports"; test $(registry balancers | grep -c ^vm6) = 1`), 5, `web/m`},
	}, func(c *http.Client) {
		c.Transport.(*http.Transport).DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, "10.0.0.11:80")
		}
	})
	s.onBoth(onFirst(inProject + `docker compose stop; docker compose logs; docker compose down; registry balancers; test $(registry balancers | grep -c ^vm6) = 0`))
}

// replace replaces 20 containers, one after the other and all together.
func (s *dockerSite) replace() {
	s.onBoth(`up 10`)
	s.underLoad([]dockerStep{
		{"one after the other", `i=0; for id in $(docker compose ps -q web); do docker stop $id; run a$((i += 1)); done`, 20, `web/m`},
		{"all at once", `for i in $(seq 10); do run b$i & done; for i in $(seq 10); do registry applied /services/web/$m:b$i; done; docker stop $(seq -f a%g 10)`, 20, `web/m`},
		{"the agent restarts", `docker-compose stop rollcall; test $(registry ls /services/web | wc -l) = 20; docker-compose start rollcall; sleep 16`, 20, `m.:b`},
		{"renamed", `for i in $(seq 10); do docker rename b$i c$i; done`, 20, `m.:c`},
		{"restarted", `docker restart c1; registry applied /services/web/$m:c1`, 20, `web/m`},
		{"drained first", "run web1 -e LINGER=0\n" + fenced(s.t, "guides/docker.md", "sh")[2], 20, `web/m`},
		{"a successor of that name", `docker rm web1; run web1; docker stop web1`, 20, `web/m`},
		{"the agent inside", onFirst(`mkdir bin; ln registry bin; ln web bin/my-service; more=bin; image LINGER=0; docker rm web1
			` + strings.Replace(fenced(s.t, "guides/containers.md", "sh")[1], "10.0.0.4", "10.0.0.11", 1) +
			`registry applied web/$m:web1 --healthy; docker stop web1`), 20, `web/m`},
		{"unhealthy", `printf 'FROM my-service\nHEALTHCHECK --interval=1s --retries=1 CMD ["/web", "/sick"]' | DOCKER_BUILDKIT=0 docker build -t my-service -
			run d1; docker cp up1 d1:/sick`, 2, `down`},
	})
}
