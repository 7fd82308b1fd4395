package overview

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/hoststate"
	"rollcall/internal/security/enroll"
	"rollcall/lbsync/fleet"
	"rollcall/lbsync/pool"
)

// A Host is one line of `registry hosts`.
type Host struct {
	Key     string `json:"key"`
	Service string `json:"service"`
	Address string `json:"address"`
	// Machine is the instance ID, or else the last part of the key.
	Machine string `json:"machine"`
	// State is the word of `registry pool`.
	State string `json:"state"`
	// Traffic is the [hoststate.State] of all load balancers together; empty without any.
	Traffic string `json:"traffic,omitempty"`
	Weight  int    `json:"weight"`
	Zone    string `json:"zone,omitempty"`
	// TTL is the number of seconds until the entry expires without a heartbeat; 0 is never.
	TTL      int64  `json:"ttl,omitempty"`
	Drained  bool   `json:"drained"`
	ServedBy string `json:"served_by,omitempty"`
	Note     string `json:"note,omitempty"`
}

// NewHosts converts the hosts of the service with a prefix.
func NewHosts(prefix string, hosts []fleet.Host) []Host {
	all := make([]Host, len(hosts))
	for i, h := range hosts {
		all[i] = Host{
			Key: path.Join(prefix, h.Key), Service: prefix, Address: h.Addr, Machine: h.Machine, State: h.Word(), Traffic: h.Traffic, Weight: h.Weight,
			Zone: h.Zone, TTL: int64(h.Left / time.Second), Drained: h.IsDrained, ServedBy: h.Balancers, Note: cmp.Or(pool.Reason(h.Note).Help(), h.Note),
		}
		if h.IsSilent {
			all[i].Note = "no heartbeat since " + h.Since.UTC().Format(time.RFC3339)
		}
	}
	return all
}

// Hosts returns the hosts of a service, sorted by service and key. The service is a directory, also below /services, or a name in
// lbsync.yaml; empty is all.
func (s *Snapshot) Hosts(name string) ([]Host, error) {
	dir := path.Clean("/" + name)
	services := s.filter(func(one *service) bool { return isAtOrBelow(one.prefix, dir) })
	if len(services) == 0 {
		services = s.filter(func(one *service) bool {
			return slices.Contains(one.names(), name) || one.prefix == string(enroll.ServicesDir)+"/"+name
		})
	}
	if len(services) == 0 && dir != "/" {
		return nil, fmt.Errorf(`service %q not found; run "registry services" for a list`, name)
	}
	all := []Host{}
	for _, one := range services {
		all = append(all, NewHosts(one.prefix, one.hosts)...)
	}
	return all, nil
}

func (s *Snapshot) filter(keep func(*service) bool) []*service {
	return slices.DeleteFunc(slices.Clone(s.services), func(one *service) bool { return !keep(one) })
}

// names returns what the load balancers call the service in lbsync.yaml.
func (s *service) names() (all []string) {
	for _, r := range s.Reports {
		all = append(all, r.Service)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Warnings returns what the snapshot lacks.
func (s *Snapshot) Warnings() (all []string) {
	if s.noHistory != nil {
		all = append(all, "hosts whose heartbeats have stopped are not shown: "+s.noHistory.Error())
	}
	if len(s.denied) > 0 {
		all = append(all, "not shown, because access is denied: "+strings.Join(s.denied, ", "))
	}
	return all
}

// A Service is one line of `registry services`.
type Service struct {
	Prefix string `json:"prefix"`
	// Names are those in lbsync.yaml.
	Names  []string `json:"names,omitempty"`
	Health Health   `json:"health"`
	// Hosts counts the hosts by their [Host.State].
	Hosts map[string]int `json:"hosts"`
	// Balancers is how many load balancers follow the service, and Reporting how many of them have a usable report.
	Balancers int `json:"balancers"`
	Reporting int `json:"reporting"`
	// Requests and Errors are of the last minute, such as 12/s and 3%; empty for unknown.
	Requests string `json:"requests,omitempty"`
	Errors   string `json:"errors,omitempty"`

	problems []Problem
}

// Services returns all services, sorted by prefix.
func (s *Snapshot) Services() []Service {
	all := make([]Service, len(s.services))
	for i, one := range s.services {
		counted := one.Traffic()
		all[i] = Service{
			Prefix: one.prefix, Names: one.names(), Hosts: map[string]int{}, Balancers: len(one.balancers), Reporting: len(one.Reports),
			Requests: counted.Rate(), Errors: counted.ErrorShare(), problems: one.problems(s.routes, s.at),
		}
		for _, h := range one.hosts {
			all[i].Hosts[h.Word()]++
		}
		all[i].Health = one.health(all[i].problems)
	}
	return all
}

// health is the worst of the service's problems. Those of its load balancers count too, although they are listed only once.
func (s *service) health(problems []Problem) Health {
	health := worst(problems)
	switch {
	case len(s.balancers) == 0 && health == OK:
		return NoBalancer
	case slices.ContainsFunc(s.balancers, func(b hoststate.Balancer) bool { return !b.Reports() }) && health != Outage:
		return Unknown
	}
	return health
}
