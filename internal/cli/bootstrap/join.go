package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
)

// JoinOptions configure [Join].
type JoinOptions struct {
	Options
	// Nodes are addresses of nodes: HOST, HOST:PORT or a URL. At least one.
	Nodes []string
	Token enroll.Secret
	// Service is the one that a host registers in, or that a fresh load balancer sends requests to. Default: that of the token.
	Service string
	// Port and Check are for a host. Check is a path, or what "registry register --check" takes. Default: a TCP connection to the port.
	Port  uint16
	Check string
	// CheckHost, unless nil, replaces the Host header of an HTTP check.
	CheckHost *string
	// CheckHeaders, as "Name: value", replace its headers of the same names. An empty value removes one.
	CheckHeaders []string
	// RouteNames are the routes that a host creates if they are missing.
	RouteNames []string
	// Bind is where a fresh load balancer listens. Default: port 80.
	Bind string
	// RealIP is for a load balancer's frontend, in the form of realip.Source.String. Default: that of the cluster.
	RealIP string
	// Docker makes a host register its labelled containers, for Service or for all services of the token.
	Docker bool
	// Wait is how long to retry while no node answers or the name is taken. EntryWait is how long a host then waits until its entries are up.
	Wait, EntryWait time.Duration
}

// changesRequest reports whether the options set a header of an HTTP check.
func (o *JoinOptions) changesRequest() bool { return o.CheckHost != nil || len(o.CheckHeaders) > 0 }

// A role is what differs between the roles in a join.
type role interface {
	// check returns why the machine cannot join. It asks no node.
	check(ctx context.Context) error
	// prepare does the checks that need a node's answer. That has no secrets.
	prepare(ctx context.Context, view *enroll.Answer) error
	// files returns those of the role.
	files(answer *enroll.Answer) []file
	// start starts the services, and says what has come of that.
	start(ctx context.Context) error
}

// A joiner is a machine on its way into a cluster.
type joiner struct {
	*machine
	opts     JoinOptions
	nodes    []string // URLs
	peer     string   // the host of the first
	network  enroll.Network
	declared []netip.Addr // this machine's addresses, for nodes that cannot see them
}

// Join sets this machine up in the role of the token. A machine that has joined already needs no valid token.
func Join(ctx context.Context, o JoinOptions) error {
	lock, err := o.lock(ctx)
	if err != nil {
		return err
	}
	defer lock.Close()
	j, r, err := newJoiner(o)
	if err != nil {
		return err
	}
	if err := errors.Join(j.checkCA(o.Token.Pin), r.check(ctx)); err != nil {
		return err
	}
	if err := j.retry(ctx, func() error { return j.attempt(ctx, r) }); err != nil {
		return err
	}
	return r.start(ctx)
}

// maxRetryPause spreads the attempts of a whole autoscaling group.
const maxRetryPause = 5 * time.Second

// retry repeats an attempt that can succeed later, until the deadline. Nobody repeats a command in a machine's user data.
func (j *joiner) retry(ctx context.Context, attempt func() error) error {
	deadline := time.Now().Add(j.opts.Wait)
	for pause := time.Duration(0); ; {
		err := attempt()
		if !enroll.IsTemporary(err) || !time.Now().Before(deadline) {
			return err
		}
		if pause == 0 {
			j.say("Not joined yet: %v\nRetrying for up to %v (--wait).", err, j.opts.Wait)
		}
		pause = min(pause+time.Second, maxRetryPause)
		if !sleep.For(ctx, min(pause-rand.N(pause/2), time.Until(deadline))) {
			return ctx.Err()
		}
	}
}

// attempt writes the machine's files, with a new certificate if it needs one.
func (j *joiner) attempt(ctx context.Context, r role) error {
	if j.role != pki.Node {
		j.declared = enroll.Declare(ctx, j.nodes[0])
	}
	answer, ok := j.resume(ctx)
	if !ok {
		return j.enrol(ctx, r)
	}
	if err := r.prepare(ctx, answer); err != nil {
		return err
	}
	c := &change{machine: j.machine}
	if err := c.install(r.files(answer), "", j.preferred(answer)); err != nil {
		return c.rollBack(err)
	}
	j.say("This machine has already joined as %s %s.", j.role, j.Name)
	if enroll.NetworkOf(j.tls().Cert).Differs(answer.Network) {
		j.say(`Warning: it stays in the network by which it first joined. To move it, run "registry machines revoke %s/%s" on a node, and join with a new token.`, j.role, j.Name)
	}
	return nil
}

func newJoiner(o JoinOptions) (*joiner, role, error) {
	if !o.Token.Role.IsMachine() {
		const advice = `create a join token with "registry token create --role host --service SERVICE"`
		return nil, nil, fmt.Errorf("this is an API token for the role %s; %s", o.Token.Role, advice)
	}
	j := &joiner{opts: o}
	for _, address := range o.Nodes {
		u, err := parseAddress(address)
		if err != nil {
			return nil, nil, err
		}
		if j.nodes = append(j.nodes, u.String()); j.peer == "" {
			j.peer = u.Hostname()
		}
	}
	var err error
	if j.machine, err = open(o.Options, o.Token.Role); err != nil {
		return nil, nil, err
	}
	switch j.role {
	case pki.Node:
		return j, &nodeRole{j}, nil
	case pki.Sync, pki.Forget:
		return j, hooksRole{}, nil
	case pki.Host:
		if o.Docker {
			return j, &dockerRole{joiner: j}, nil
		}
		return j, &hostRole{joiner: j}, nil
	default:
		return j, newBalancerRole(j), nil
	}
}

// resume reports whether the machine's certificate is valid and covers what it wants to join.
func (j *joiner) resume(ctx context.Context) (*enroll.Answer, bool) {
	if j.joined == nil {
		return nil, false
	}
	answer, err := enroll.CheckIn(ctx, j.tls(), slices.Concat(j.nodes, j.endpoints()))
	if err != nil && j.role == pki.Node && !isRefusal(err, enroll.CodeRevoked) { // A node renews its own certificate when it starts.
		return &enroll.Answer{}, true
	}
	return answer, err == nil && !j.lacksAddress(ctx, answer) && (j.role != pki.Host || !j.lacksService(ctx))
}

// lacksService reports whether a joined host wants a service that its certificate does not cover.
func (j *joiner) lacksService(ctx context.Context) bool {
	wanted := []string{j.opts.Service}
	if j.opts.Service == "" { // It wants those of the token.
		view, err := j.request().Try(ctx, j.nodes)
		if enroll.IsTemporary(err) {
			return true
		}
		if err != nil {
			j.say("Warning: the token adds no service: %v", err)
			return false
		}
		wanted = view.Services
	}
	return slices.ContainsFunc(wanted, func(service string) bool { return !slices.Contains(j.joined.Services, service) })
}

func isRefusal(err error, code enroll.Code) bool {
	refusal, ok := errors.AsType[*enroll.RefusedError](err)
	return ok && refusal.Code == code
}

// enrol gets a certificate with the token, and writes all files.
func (j *joiner) enrol(ctx context.Context, r role) error {
	view, err := j.try(ctx)
	if err != nil {
		return explainUnknownRole(j.role, err)
	}
	if err := r.prepare(ctx, view); err != nil {
		return err
	}
	c := &change{machine: j.machine}
	if err := c.saveKey(); err != nil {
		return c.rollBack(err)
	}
	answer, err := j.request().Join(ctx, view.JoinOrder())
	if _, refused := errors.AsType[*enroll.RefusedError](err); refused {
		return c.rollBack(err)
	}
	if err != nil {
		return err // The key stays: a node may have admitted it.
	}
	answer.Prefer(j.network)
	if err := j.network.Save(j.tls().Cert); err != nil {
		return err
	}
	c = &change{machine: j.machine}
	if err := c.install(append(r.files(answer), j.monitoringFiles()...), answer.Certificate, j.preferred(answer)); err != nil {
		return c.rollBack(err)
	}
	j.say("Joined as %s %s.", j.role, j.Name)
	return nil
}

func (j *joiner) request() enroll.Request {
	r := enroll.Request{Token: j.opts.Token, Name: j.Name, Service: j.opts.Service, Declared: j.declared, Key: j.key}
	if j.role == pki.Node {
		r.Addresses = j.certAddresses()
	}
	if j.role == pki.Balancer {
		r.RealIP = j.opts.RealIP
	}
	if j.role == pki.Host {
		r.Others = j.joinedServices()
	}
	return r
}

// try asks whether the cluster would admit the machine, and makes sure that the addresses which the nodes advertise work from here.
func (j *joiner) try(ctx context.Context) (*enroll.Answer, error) {
	view, err := j.request().Try(ctx, j.nodes)
	if isRefusal(err, enroll.CodeNeedsNewKey) {
		if j.key, err = pki.NewKey(); err != nil {
			return nil, err
		}
		j.hasKey = false
		view, err = j.request().Try(ctx, j.nodes)
	}
	if err != nil {
		return nil, err
	}
	switch {
	case j.role == pki.Node: // Nodes reach each other where they advertise.
	case j.joined != nil && j.hasKey: // Another service does not move the present ones.
		j.network = enroll.NetworkOf(j.tls().Cert)
	default:
		j.network = view.Network
	}
	if view.IsShared { // Its first URL has just worked.
		return view, nil
	}
	view.Prefer(j.network)
	if _, err = j.request().Try(ctx, view.Endpoints()); errors.Is(err, enroll.ErrUnreachable) {
		err = fmt.Errorf(`the nodes advertise addresses that do not work from this machine `+
			`(see docs/reference/network.md#several-networks): %w`, err)
	}
	return view, err
}

// preferred returns the URLs of the nodes in this machine's order of preference. That is random, which spreads the load; a node comes first
// for itself. Missing nodes and further URLs come last.
func (j *joiner) preferred(answer *enroll.Answer) []string {
	nodes := slices.Clone(answer.Nodes)
	rand.Shuffle(len(nodes), func(a, b int) { nodes[a], nodes[b] = nodes[b], nodes[a] })
	var first, rest []string
	if j.role == pki.Node {
		first = []string{j.Node.url()}
	}
	for _, n := range nodes {
		switch {
		case j.role == pki.Node && n.Name == j.Name:
		case n.Missing || len(n.URLs) == 0:
			rest = append(rest, n.URLs...)
		default:
			first, rest = append(first, n.URLs[0]), append(rest, n.URLs[1:]...)
		}
	}
	return append(j.network.Sort(first), rest...)
}

// nodeRole joins another node.
type nodeRole struct{ *joiner }

func (n *nodeRole) check(ctx context.Context) error {
	if err := errors.Join(n.checkNodeFlags(false), n.Node.complete(ctx, n.peer)); err != nil {
		return err
	}
	return errors.Join(n.checkNode(ctx), n.checkNoData())
}

// prepare makes sure that the gossip port of a node is open to this machine. Otherwise the new node would run alone.
func (n *nodeRole) prepare(ctx context.Context, view *enroll.Answer) error {
	if n.joined != nil {
		return nil
	}
	var errs []error
	for _, node := range view.Nodes {
		c, err := (&net.Dialer{Timeout: 2 * time.Second}).DialContext(ctx, "tcp", node.Gossip)
		if err == nil {
			return c.Close()
		}
		errs = append(errs, err)
	}
	return fmt.Errorf("no node's gossip port answers; open it between the nodes in the firewall, for TCP and UDP:\n%w", errors.Join(errs...))
}

func (n *nodeRole) files(answer *enroll.Answer) []file {
	if answer.Cluster == nil { // It has joined before.
		return nil
	}
	var seeds []string
	for _, node := range answer.Nodes {
		seeds = append(seeds, node.Gossip)
	}
	return n.nodeFiles(answer.Cluster, seeds)
}

func (n *nodeRole) start(ctx context.Context) error {
	others := 1
	if n.joined != nil { // It may be the only one that is left.
		others = 0
	}
	view, c, err := n.startNode(ctx, others)
	if err != nil || n.NoStart {
		return err
	}
	c.Close()
	n.awaitOthers(ctx, view.Nodes[1:])
	n.say("Node %s is running at %s. Nodes in the cluster: %d.", n.Name, view.Nodes[0].URLs[0], len(view.Nodes))
	if n.joined == nil {
		n.say("Hosts and load balancers that have already joined learn of it within a minute.")
	}
	return nil
}
