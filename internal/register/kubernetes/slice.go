package kubernetes

import (
	"cmp"
	"net/netip"
	"strings"

	"rollcall/internal/model/pool"
	"rollcall/internal/register/hooks"
)

// The labels of a Service. Its EndpointSlices have them, too.
const (
	serviceLabel = "rollcall.service"
	portLabel    = "rollcall.port"
)

// ownerLabel names the Service of an EndpointSlice.
const ownerLabel = "kubernetes.io/service-name"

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

// service returns the namespace and name of the slice's Service.
func (s *endpointSlice) service() string {
	return s.Metadata.Namespace + "/" + cmp.Or(s.Metadata.Labels[ownerLabel], s.Metadata.Name)
}

// nameOf returns POD.NAMESPACE.
func (s *endpointSlice) nameOf(e endpoint) string {
	addr, _ := netip.ParseAddr(cmp.Or(e.Addresses...)) // Without an address it gets no entry.
	return cmp.Or(e.TargetRef.Name, strings.ReplaceAll(addr.String(), ":", "-")) + "." + s.Metadata.Namespace
}

// addTo adds the slice's pods to others. The port is 0 if it is unclear.
func (s *endpointSlice) addTo(pods map[string]hooks.Member, port uint16) {
	for _, e := range s.Endpoints {
		addr, err := netip.ParseAddr(cmp.Or(e.Addresses...))
		name := s.nameOf(e)
		if state, isMember := e.state(); isMember && err == nil && rank(addr, port) > rank(pods[name].Addr, pods[name].Port) {
			pods[name] = hooks.Member{Addr: addr, Port: port, Zone: e.Zone, State: state}
		}
	}
}

// rank orders the endpoints of one pod: one with a port is best, and then one with an IPv4 address.
func rank(addr netip.Addr, port uint16) (points int) {
	for _, has := range []bool{port != 0, addr.Is4(), addr.IsValid()} {
		if points *= 2; has {
			points++
		}
	}
	return points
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
