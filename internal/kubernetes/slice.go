package kubernetes

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"rollcall/internal/hooks"
	"rollcall/lbsync/pool"
)

// The labels of a Service. Its EndpointSlices have them, too.
const (
	serviceLabel = "rollcall.service"
	portLabel    = "rollcall.port"
)

// An endpointSlice has some pods of a Service.
type endpointSlice struct {
	Metadata struct {
		Name, Namespace string
		Labels          map[string]string
	}
	Ports []struct {
		Name, Protocol string
		Port           uint16
	}
	Endpoints []endpoint
}

type endpoint struct {
	Addresses  []string
	Conditions struct {
		Ready, Serving *bool // nil counts as true
		Terminating    bool
	}
	TargetRef struct{ Name string }
	Zone      string
}

func (s *endpointSlice) id() string { return s.Metadata.Namespace + "/" + s.Metadata.Name }

// nameOf returns the name of a pod's entry.
func (s *endpointSlice) nameOf(e endpoint) string {
	addr, _ := netip.ParseAddr(cmp.Or(e.Addresses...)) // Without an address it gets no entry.
	return cmp.Or(e.TargetRef.Name, strings.ReplaceAll(addr.String(), ":", "-")) + "." + s.Metadata.Namespace
}

// port returns that of the pods: the one that the label names, or the only one, or the only one that registered pods have.
func (s *endpointSlice) port(registered map[string]hooks.Member) (uint16, error) {
	var found []uint16
	for _, p := range s.Ports {
		wanted := s.Metadata.Labels[portLabel]
		if p.Protocol == "TCP" && (wanted == "" || wanted == p.Name || wanted == strconv.Itoa(int(p.Port))) {
			found = append(found, p.Port)
		}
	}
	if len(found) > 1 {
		used := map[uint16]bool{}
		for _, m := range registered {
			used[m.Port] = true
		}
		found = slices.DeleteFunc(found, func(port uint16) bool { return !used[port] })
	}
	if len(found) != 1 && len(s.Endpoints) > 0 {
		return 0, fmt.Errorf("the EndpointSlice %s has no port or several: name one in its Service's label %s", s.id(), portLabel)
	}
	return cmp.Or(found...), nil
}

// addTo adds the pods to the members of a group. One that has addresses of both families gets that of IPv4. If the port is unclear, it adds
// only the registered ones, and says so.
func (s *endpointSlice) addTo(members, registered map[string]hooks.Member) error {
	port, unclear := s.port(registered)
	for _, e := range s.Endpoints {
		addr, err := netip.ParseAddr(cmp.Or(e.Addresses...))
		name := s.nameOf(e)
		port := cmp.Or(port, registered[name].Port)
		if state, isMember := e.state(); isMember && err == nil && port != 0 && !members[name].Addr.Is4() {
			members[name] = hooks.Member{Addr: addr, Port: port, Zone: e.Zone, State: state}
		}
	}
	return unclear
}

// state says what a pod's entry asks for. Ready would not do: it is false as soon as a pod is deleted, and always true with
// publishNotReadyAddresses. Serving is what the pod's own probe says.
func (e *endpoint) state() (state pool.State, isMember bool) {
	serving := cmp.Or(e.Conditions.Serving, e.Conditions.Ready)
	switch serves := serving == nil || *serving; {
	case e.Conditions.Terminating:
		return pool.Drain, serves
	case !serves:
		return pool.Down, true
	}
	return "", true
}
