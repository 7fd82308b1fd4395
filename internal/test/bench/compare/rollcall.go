package compare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"rollcall/internal/security/enroll"
	"rollcall/internal/test/bench/measure"
	"rollcall/internal/test/testsite"
	"rollcall/registry/client"
)

// maxHosts is more than all days need together.
const maxHosts = 260

// rollcall is set up by "registry init" and "registry join". Each host has an agent, which ends when no load balancer uses the host.
type rollcall struct {
	*site
	admin  *client.Client   // at another node than the load balancer
	joined []*testsite.Host // by the host's number

	hostsToJoin int // 0 is maxHosts

	crowdToken func() (enroll.Secret, error)
	// crowdPace spreads the starts, and with them the check-ins, as in a fleet that has run for a while.
	crowdPace func() <-chan time.Time
	starting  chan struct{} // has a value for each host that is starting
	agents    agentProcesses
}

func (r *rollcall) start(ctx context.Context) (err error) {
	if r.cluster, err = testsite.Start(ctx, testsite.Options{Program: r.program, Dir: r.dir, Nodes: 3}); err != nil {
		return err
	}
	for _, n := range r.cluster.Nodes {
		r.nodes = append(r.nodes, r.adopt(n.Name, n.Service))
	}
	r.crowdToken = sync.OnceValues(func() (enroll.Secret, error) { return r.createCrowdToken(ctx) })
	r.crowdPace = sync.OnceValue(func() <-chan time.Time { return time.Tick(meanCheckInPeriod / time.Duration(r.crowdSize)) })
	r.starting = make(chan struct{}, maxStarting)
	clients, err := connect(r.cluster.Endpoints(), r.cluster.TLS)
	r.admin = clients[1]
	return err
}

func (r *rollcall) adopt(name string, s *testsite.Service) *measure.Process {
	return r.own(measure.Adopt(name, s.LogFile, s.Process))
}

// balance also has all hosts join in advance, as the other systems' machines are ready before their hosts start.
func (r *rollcall) balance(ctx context.Context) error {
	for number := range cmp.Or(r.hostsToJoin, maxHosts) {
		o := testsite.HostOptions{Name: fmt.Sprint("fe", number), Address: r.newHost(number).addr(), Check: healthPath}
		h, err := r.cluster.JoinHost(ctx, o)
		if err == nil {
			err = h.Configure("rise: 1")
		}
		if err != nil {
			return err
		}
		r.joined = append(r.joined, h)
	}
	return r.runBalancer(ctx, false, "")
}

// runBalancer starts HAProxy or nginx, and lbsync with some more settings.
func (r *rollcall) runBalancer(ctx context.Context, isNginx bool, settings string) error {
	b, err := r.cluster.JoinBalancer(ctx, testsite.BalancerOptions{Name: "lb", Nginx: isNginx, Bind: r.fill("NET.0.9:8000")})
	if err != nil {
		return err
	}
	r.balancer, r.beside = r.adopt("balancer", b.Proxy), r.adopt("lbsync", b.Lbsync)
	r.poolsFile, r.haproxyLog = b.Pools, b.Proxy.LogFile
	if err := b.Configure(settings); err != nil {
		return err
	}
	return b.Start(ctx)
}

func (r *rollcall) join(ctx context.Context, h *host) error {
	if h.number >= len(r.joined) {
		return errors.New("no joined host is left")
	}
	p := r.adopt("agent", r.joined[h.number].Agent)
	h.crash, h.leave = p.Kill, func() error {
		defer p.Wait()
		return p.Signal(syscall.SIGTERM)
	}
	return p.Restart(ctx)
}
