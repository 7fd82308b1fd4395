package access

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/route"
	"rollcall/internal/security/enroll"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// roleDeployer is only in a built-in rule, because it needs the services of a token.
const roleDeployer = "deployer"

// A deployer is a caller whose rights depend on what the store holds: whose a machine is, and where a route leads now.
type deployer struct{ *caller }

func (c *caller) isDeployer() bool { return slices.Contains(c.roles, roleDeployer) }

// deny returns an error with a cause, and with what the token is for.
func (d deployer) deny(format string, args ...any) error {
	const rights = "it may only drain the hosts of its services, move existing routes among them, and read all but secrets"
	return fmt.Errorf("%s; %s is a deployer of %s: %s", fmt.Sprintf(format, args...), d, strings.Join(d.enrolled.Services, ", "), rights)
}

func (d deployer) has(service string) bool { return slices.Contains(d.enrolled.Services, service) }

func (d deployer) hasEntry(key registry.Key) bool {
	return key.IsBelow(enroll.ServicesDir) && key.Parent().Parent() == enroll.ServicesDir && d.has(key.Parent().Name())
}

// stored returns what the store has under a key, or nil.
func (d deployer) stored(key registry.Key) *registry.Node {
	found, err := d.rules.store().Get(key, registry.GetOptions{Uncounted: true})
	if err != nil {
		return nil
	}
	return found.Node
}

// mayWrite decides on all writes but the move of a route, which [caller.RestrictPut] allows.
func (d deployer) mayWrite(w httpapi.Write) error {
	if w.OfDirectory || w.Key == registry.Root {
		return d.deny("writing a directory is not allowed")
	}
	secrets := d.checkSecrets("writing", w.Key, true)
	switch {
	case w.Key.Parent() == dirs.Routes:
		return cmp.Or(secrets, d.checkRouteQuestion(w.Key))
	case w.Key.Parent() == dirs.Drains && isInstance(w.Key.Name()):
		return cmp.Or(secrets, d.checkMachine(w.Key.Name()), d.checkDeparture(w))
	case w.Key.IsBelow(dirs.Drains):
		return cmp.Or(d.checkPatterns(w), d.checkRevoked(w.Key), d.checkDeparture(w))
	}
	return d.checkPatterns(w)
}

// checkMachine allows the drain of a whole machine that serves nothing else. The machine must have joined: nothing tells whose any other
// is while it is stopped, so its drain could not be ended.
func (d deployer) checkMachine(name string) error {
	services := d.enrollment.HostServices(name)
	if len(services) == 0 {
		return d.deny("%s is not a joined host, so name one of its services, as in SERVICE/%[1]s", name)
	}
	root, err := d.rules.store().Get(registry.Root, registry.GetOptions{Recursive: true, Uncounted: true})
	if err != nil {
		return err
	}
	isForeign := func(service string) bool { return !d.has(service) }
	if slices.ContainsFunc(services, isForeign) || d.findsForeignEntry(root.Listing, name) {
		return d.deny("%s is a host of other services, so name one service, as in SERVICE/%[1]s", name)
	}
	return nil
}

// findsForeignEntry reports whether the drain of a machine would reach another service, where somebody else has registered it.
func (d deployer) findsForeignEntry(dir registry.Listing, machine string) bool {
	return slices.ContainsFunc(dir.Entries, func(e registry.Listing) bool {
		if e.IsDir() {
			return d.findsForeignEntry(e, machine)
		}
		if d.hasEntry(e.Key) || hoststate.MachineOf(string(e.Key), e.Value) != machine {
			return false
		}
		_, err := hoststate.Parse(e.Value)
		return err == nil
	})
}

// checkRevoked protects the drain of a revoked host. Without it, a load balancer may hold that host and send it requests.
func (d deployer) checkRevoked(mark registry.Key) error {
	entry := registry.Key(strings.TrimPrefix(string(mark), dirs.Drains))
	if d.enrollment.IsRevokedEntry(entry) {
		return d.deny("the host of %s is revoked", entry)
	}
	return nil
}

// checkDeparture refuses a new mark of a machine that leaves, because that gets its entries removed.
func (d deployer) checkDeparture(w httpapi.Write) error {
	mark := drain.Parse(w.Value)
	previous := d.stored(w.Key)
	isKept := previous != nil && drain.Parse(previous.Value).Deadline.Equal(mark.Deadline)
	if !mark.Deadline.IsZero() && !isKept || hidesDeparture(mark) {
		return d.deny("removing a machine is not allowed")
	}
	return nil
}

// hidesDeparture reports whether a mark has a departure within it, which somebody else's undrain would bring into force.
func hidesDeparture(mark drain.Mark) bool {
	var inner []drain.Mark
	_ = json.Unmarshal([]byte(mark.Parts), &inner) // Nobody uses invalid parts.
	if mark.Order != "" {
		inner = append(inner, drain.Parse(mark.Order))
	}
	return slices.ContainsFunc(inner, func(m drain.Mark) bool { return !m.Deadline.IsZero() || hidesDeparture(m) })
}

// checkRouteQuestion allows the key by which a wait asks the load balancers about one of the deployer's routes.
func (d deployer) checkRouteQuestion(key registry.Key) error {
	name, id, isMark := route.ParseMark(key.Name())
	if !isMark || id == "" {
		return d.deny("creating or removing a route is not allowed")
	}
	_, err := d.ownRoute(name)
	return err
}

// ownRoute returns a route that the deployer may move. That excludes a host's: a move would make it an operator's, which load balancers
// serve even where they deny hosts that name.
func (d deployer) ownRoute(name route.Name) (*registry.Node, error) {
	current := d.stored(registry.Key(name.Key()))
	switch {
	case current == nil && d.stored(registry.Key(name.HostKey())) != nil:
		return nil, d.deny(`a host has created the route %s, so an administrator must first confirm it with "registry route set"`, name)
	case current == nil:
		return nil, d.deny("the route %s does not exist, so an administrator must create it first", name)
	case current.HasLease():
		return nil, d.deny("the route %s has a TTL", name)
	}
	return current, cmp.Or(d.checkSecrets("writing", current.Key, true), d.checkTarget("the route's current target", current.Value))
}

// checkTarget returns an error unless all services of a target are the deployer's, even one without a share.
func (d deployer) checkTarget(what, value string) error {
	target, err := route.ParseTarget(value)
	if err != nil {
		return d.deny("%s is invalid: %v", what, err)
	}
	for side := range target.Sides {
		if !d.has(side.Service) {
			return d.deny("%s has the service %s", what, side.Service)
		}
	}
	return nil
}

// RestrictPut lets a deployer move a route. It adds the conditions under which the write fails if the route has changed since this check.
func (c *caller) RestrictPut(key registry.Key, o registry.PutOptions) (registry.PutOptions, error) {
	if !c.isDeployer() || !key.IsBelow(dirs.Routes) {
		return o, errors.ErrUnsupported
	}
	e := route.ParseEntry(strings.TrimPrefix(string(key), dirs.Routes+"/"), o.Value)
	if e.FromHost || e.Fault.Reason == route.InvalidName {
		return o, errors.ErrUnsupported
	}
	return deployer{c}.restrictMove(e.Name, o)
}

func (d deployer) restrictMove(name route.Name, o registry.PutOptions) (registry.PutOptions, error) {
	if o.TTL != 0 || o.Dir || o.Refresh || o.Exist == registry.MustNotExist {
		return o, d.deny("writing a route with ttl, dir, refresh or prevExist=false is not allowed")
	}
	current, err := d.ownRoute(name)
	err = cmp.Or(err, d.checkSize(registry.Key(name.Key()), o.Value), d.checkTarget("the new target", o.Value))
	if err != nil {
		return o, err
	}
	o.PrevValue = cmp.Or(o.PrevValue, current.Value)
	o.PrevIndex = cmp.Or(o.PrevIndex, current.ModifiedIndex)
	return o, d.checkTarget("prevValue", o.PrevValue)
}
