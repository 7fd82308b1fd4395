package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"rollcall/internal/register/hooks"
	"rollcall/registry/client"
)

// defaultPortName names the port that counts among several if nothing else decides.
const defaultPortName = "http"

// port returns that of a slice's pods, or 0 if it is unclear. The error says what the Service lacks, also if there is a port.
//
// Among several ports without a label, the one that the Service has used counts before any name: a new port never moves traffic.
func (s *endpointSlice) port(used []uint16, registered map[string]hooks.Member) (uint16, error) {
	wanted := s.Metadata.Labels[portLabel]
	found := s.tcpPorts(wanted)
	switch {
	case len(found) == 1, len(found) == 0 && len(s.Endpoints) == 0:
		return cmp.Or(found...), nil
	case wanted != "":
		return 0, fmt.Errorf("cannot register the pods of Service %s: its label %s=%s is not the name or the target port of exactly one TCP port",
			s.service(), portLabel, wanted)
	case len(found) == 0:
		return 0, fmt.Errorf("cannot register the pods of Service %s: it has no TCP port", s.service())
	}
	var ofEntries []uint16
	for _, m := range registered {
		ofEntries = append(ofEntries, m.Port)
	}
	for _, preferred := range [][]uint16{used, ofEntries, s.tcpPorts(defaultPortName)} {
		if left := slices.DeleteFunc(slices.Clone(found), func(p uint16) bool { return !slices.Contains(preferred, p) }); len(left) == 1 {
			return left[0], fmt.Errorf("the Service %s has the ports %v, and its pods are registered with %d: select the port with its label %s",
				s.service(), found, left[0], portLabel)
		}
	}
	return 0, fmt.Errorf("cannot register the pods of Service %s: it has the ports %v; select one with its label %s", s.service(), found, portLabel)
}

// tcpPorts returns the ports with a name or number, or all if that is empty. Two ports of a Service may lead to the same one.
func (s *endpointSlice) tcpPorts(wanted string) (found []uint16) {
	for _, p := range s.Ports {
		if p.Protocol == "TCP" && p.Port != 0 && (wanted == "" || wanted == p.Name || wanted == strconv.Itoa(int(p.Port))) {
			found = append(found, p.Port)
		}
	}
	return sortedSet(found)
}

func sortedSet(ports []uint16) []uint16 { return slices.Compact(slices.Sorted(slices.Values(ports))) }

// usedPorts are the ports that the pods of Services use, or used last, by the names of the Services. They are kept in the registry, so that
// they outlast all pods and all processes.
type usedPorts map[string][]uint16

// readPorts returns nil if the registry does not answer.
func readPorts(ctx context.Context, c *client.Client, key string) usedPorts {
	used := usedPorts{}
	switch resp, err := c.Get(ctx, key, client.GetOptions{}); {
	case err == nil:
		_ = json.Unmarshal([]byte(resp.Node.Value), &used) // An invalid value is replaced.
	case !client.IsNotFound(err):
		return nil
	}
	return used
}

// save writes the ports of the Services that have slices. One without a port now keeps its known ones. After a failure the next poll
// retries; pods join meanwhile.
func (u usedPorts) save(ctx context.Context, c *client.Client, key string, previous, known usedPorts) {
	for name, ports := range u {
		if u[name] = slices.DeleteFunc(sortedSet(ports), func(p uint16) bool { return p == 0 }); len(u[name]) == 0 {
			u[name] = known[name]
		}
	}
	switch {
	case previous == nil || maps.EqualFunc(u, previous, slices.Equal):
	case len(u) == 0:
		_, _ = c.Delete(ctx, key, client.DeleteOptions{})
	default:
		value, _ := json.Marshal(u) // Names and numbers always have a JSON form.
		_, _ = c.Set(ctx, key, string(value), client.SetOptions{})
	}
}
