//go:build linux

package e2e

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// A truthSite is a joined cluster in namespaces of its own, with a record of what has been done to it.
type truthSite struct {
	*site
	t    *testing.T
	rand *rand.Rand

	nodes     []*truthMachine // in the order of Nodes
	balancers []*truthBalancer
	hosts     []*truthHost
	domains   []string // that visitors ask for
	// ofNodes scrapes only the nodes, and ofAll also lbsync.
	ofNodes, ofAll *monitor

	routed   string           // the service that the route should lead to
	routedAt []*truthBalancer // those that have confirmed it
	events   int              // since the latest repair
}

func (s *truthSite) isRepaired() bool { return s.events == 0 }

type machineState string

const (
	machineOn       machineState = "on"
	machineShutDown machineState = "shut down"
	machineDead     machineState = "dead"
)

type truthMachine struct {
	name  string
	state machineState
	// units are in the order in which a shutdown stops them.
	units []*testsite.Service
	// port answers no packet while the machine is off.
	port string
	// beforeUnits runs at a boot, and afterUnits when they have ended. Both are optional.
	beforeUnits, afterUnits func()
}

type truthBalancer struct {
	*testsite.Balancer
	machine  *truthMachine
	ip       string
	settings string // lbsync.yaml without a typo
	hasTypo  bool
	// hasWrongPrefix is true if a typo keeps it from following a service.
	hasWrongPrefix bool
}

type truthHost struct {
	*host
	machine   *truthMachine
	requests  sync.Map // has the path of each request that has arrived
	isDrained bool
	drainedAt []*truthBalancer // those that have confirmed it
}

const truthFirewall = `table ip site {
	set hosts { type inet_service; }
	set off { type inet_service; }
	chain power { type filter hook input priority 0; tcp dport @off drop; }
	chain firewall { type filter hook input priority 0; }
}`

func startTruthSite(t *testing.T, plan truthPlan, r *rand.Rand) *truthSite {
	t.Helper()
	s := &truthSite{t: t, rand: r, domains: []string{shopRoute}}
	places := []testsite.Place{{IP: "10.0.0.11"}, {IP: "10.0.0.12"}, {IP: "10.0.0.13"}}
	for _, place := range places {
		lbtest.IP(t, "address", "add", place.IP+"/24", "dev", "eth0")
	}
	s.site = startSite(t, testsite.Options{Nodes: 3, Places: places, Static: true, Services: []string{"web", "shop"}})
	s.nft(truthFirewall)
	var nodes, lbsyncs []string
	for _, n := range s.Nodes {
		s.nodes = append(s.nodes, &truthMachine{name: n.Name, state: machineOn, units: []*testsite.Service{n.Service}})
		nodes = append(nodes, strings.TrimPrefix(n.URL, "https://"))
	}
	for _, o := range plan.balancers {
		lbsyncs = append(lbsyncs, s.addBalancerMachine(o).Status)
	}
	if !plan.isRoutesOnly {
		s.domains = append(s.domains, "www.test")
		for i := range 4 {
			s.addHostMachine("web", 1+i)
		}
	}
	s.addHostMachine("shop", 1)
	s.addHostMachine("shop", 2)
	s.repair()
	const intervals = "{scrape_interval: 2s, evaluation_interval: 2s}"
	ca := s.Nodes[0].Path("etc/rollcall/ca.pem")
	s.ofNodes = startMonitorWith(t, intervals, ca, map[string][]string{"rollcall": nodes})
	s.ofAll = startMonitorWith(t, intervals, ca, map[string][]string{"rollcall": nodes, "rollcall-lbsync": lbsyncs})
	return s
}

func (s *truthSite) addBalancerMachine(o testsite.BalancerOptions) *truthBalancer {
	o.Bind = "0.0.0.0:80"
	joined := s.joinBalancer(s.t, o)
	ip, enter := s.addNetwork(joined.Machine, 1+len(s.balancers))
	joined.Status = ip + ":4002"
	must(s.t, joined.Configure("listen: "+joined.Status))
	settings, err := os.ReadFile(joined.Path(testsite.LbsyncFile))
	must(s.t, err)
	b := &truthBalancer{Balancer: joined, ip: ip, settings: string(settings)}
	b.Proxy.Args = slices.Concat(enter, b.Proxy.Args)
	b.Lbsync.Args = slices.Insert(b.Lbsync.Args, 1, enter...) // after nohup
	b.machine = &truthMachine{name: b.Name, units: []*testsite.Service{b.Proxy, b.Lbsync}}
	b.machine.beforeUnits = func() {
		s.startUnit(b.Proxy)
		must(s.t, b.Proxy.AwaitListening(s.t.Context(), ip+":80"))
	}
	s.balancers = append(s.balancers, b)
	return b
}

// addNetwork gives a machine a network namespace, and returns the command that enters it. lbsync takes all connections in its namespace
// for those of its load balancer.
func (s *truthSite) addNetwork(m *testsite.Machine, number int) (ip string, enter []string) {
	const script = `touch "$1"
unshare --net="$1" ip link set lo up
ip link add "lb$2" up type veth peer name eth0 netns "$1"
ip address add "10.1.$2.1/24" dev "lb$2"
nsenter --net="$1" sh -ec "ip link set eth0 up; ip address add 10.1.$2.2/24 dev eth0; ip route add 10.0.0.0/24 via 10.1.$2.1"`
	file := m.Path("run/network")
	s.execute("sh", "-ec", script, "sh", file, strconv.Itoa(number))
	s.t.Cleanup(func() { noError(s.t, syscall.Unmount(file, syscall.MNT_DETACH)) })
	return fmt.Sprintf("10.1.%d.2", number), []string{"nsenter", "--net=" + file}
}

func (s *truthSite) addHostMachine(service string, number int) {
	port := lbtest.FreePort(s.t)
	h := &truthHost{host: newHost(s.t, testsite.AppOptions{Name: fmt.Sprint(service, number), Service: service, IP: appIP, Port: port})}
	h.Handle(func(_ http.ResponseWriter, r *http.Request) { h.requests.Store(r.URL.Path, true) }, nil)
	must(s.t, s.join(s.t.Context(), h.host, "{ttl: 6s, check_interval: 1s, check_timeout: 5s, drain_timeout: 5s}"))
	s.nft("add element ip site hosts { %s }", port)
	h.machine = &truthMachine{
		name:        h.Name,
		units:       []*testsite.Service{h.Agent},
		port:        port,
		beforeUnits: func() { h.set(s.t, testsite.Healthy) },
		afterUnits:  func() { h.set(s.t, testsite.Dead) },
	}
	s.hosts = append(s.hosts, h)
}

func (s *truthSite) hostsOf(service string) []*truthHost {
	return slices.DeleteFunc(slices.Clone(s.hosts), func(h *truthHost) bool { return h.Service != service })
}

func machinesOf(hosts []*truthHost) (machines []*truthMachine) {
	for _, h := range hosts {
		machines = append(machines, h.machine)
	}
	return machines
}

func countIn(machines []*truthMachine, state machineState) (count int) {
	for _, m := range machines {
		if m.state == state {
			count++
		}
	}
	return count
}

func (s *truthSite) note(format string, args ...any) {
	fmt.Fprintln(s.t.Output(), time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

func (s *truthSite) nft(format string, args ...any) { s.execute("nft", fmt.Sprintf(format, args...)) }

func (s *truthSite) execute(program string, args ...string) {
	code, said := outcome(exec.CommandContext(s.t.Context(), lbtest.Program(s.t, program), args...))
	if code != 0 {
		s.t.Fatal(said)
	}
}

func (s *truthSite) startUnit(unit *testsite.Service) {
	if unit.Ended() == nil || unit.HasEnded() {
		must(s.t, unit.Start())
	}
}

// boot starts whatever does not run on some machines.
func (s *truthSite) boot(machines ...*truthMachine) {
	for _, m := range machines {
		if m.port != "" {
			s.nft("add element ip site off { %s }; delete element ip site off { %[1]s }", m.port)
		}
		if m.beforeUnits != nil {
			m.beforeUnits()
		}
		for _, unit := range m.units {
			s.startUnit(unit)
		}
		m.state = machineOn
	}
}

func (s *truthSite) shutDown(machines ...*truthMachine) {
	state := machineShutDown
	if countIn(s.nodes, machineOn) == 0 { // Nobody hears of it.
		state = machineDead
	}
	var group sync.WaitGroup
	for _, m := range machines {
		group.Go(func() {
			for _, unit := range m.units {
				_, err := unit.End(syscall.SIGTERM)
				noError(s.t, err)
			}
		})
	}
	group.Wait()
	s.switchOff(machines, state)
}

func (s *truthSite) cutPower(machines ...*truthMachine) { s.switchOff(machines, machineDead) }

func (s *truthSite) switchOff(machines []*truthMachine, state machineState) {
	for _, m := range machines {
		if m.state != machineOn {
			continue
		}
		for _, unit := range slices.Backward(m.units) {
			unit.Kill()
		}
		if m.port != "" {
			s.nft("add element ip site off { %s }", m.port)
		}
		if m.afterUnits != nil {
			m.afterUnits()
		}
		m.state = state
		s.note("%s is %s", m.name, state)
	}
}

// reboot follows a shutdown, or sometimes a power failure.
func (s *truthSite) reboot(machines ...*truthMachine) {
	if s.rand.IntN(4) == 0 {
		s.cutPower(machines...)
	} else {
		s.shutDown(machines...)
	}
	s.boot(machines...)
	for _, m := range machines {
		s.note("%s has booted", m.name)
	}
}
