// Package status says whether services, routes and the cluster are well. It is the only judge of that, for the commands, the page and
// the alerts, and it is pure.
package status

import (
	"slices"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/route"
)

// Status is the verdict on a snapshot.
type Status struct {
	Health    Health     `json:"health"`
	Nodes     []Node     `json:"nodes"`
	Balancers []Balancer `json:"balancers"`
	// Off are in neither of those lists.
	Off []OffMachine `json:"off,omitempty"`
	// Services are sorted by prefix.
	Services []*Service `json:"services"`
	// Routes are sorted: those with problems first, then splits.
	Routes []Route `json:"routes,omitempty"`
	// Sites are the names that should have HTTPS, sorted.
	Sites []Site `json:"https,omitempty"`
	// Problems are sorted by severity, the worst first.
	Problems []Problem `json:"problems"`
	// Denied are the directories that the caller may not read. The status does not cover them.
	Denied []string `json:"denied,omitempty"`
	// Versions has the joined machines that run each version, as ROLE/NAME. It is empty unless they differ, which is no problem.
	Versions map[string][]string `json:"versions,omitempty"`

	snap     *snapshot.Snapshot
	joined   inventory.Inventory
	routes   *routeList
	sides    map[string]*side // by the names of services in lbsync.yaml
	previous map[route.Name]route.Target
	listed   map[string]int // the places of the problems, by their texts

	registered registered // see [Status.registrations]
}

// A Cluster is what a caller knows besides the keys. Each part may be empty.
type Cluster struct {
	inventory.Inventory
	Nodes []Node
	// Previous has the targets that some routes had before their present ones.
	Previous map[route.Name]route.Target
}

// A Judge gives verdicts. It keeps those on routes and sites, which may be many, while they do not change. The zero value is ready for use.
type Judge struct {
	of     *snapshot.Routes
	routes *routeList
	sites  siteList
}

// Status judges a snapshot of all services.
func (j *Judge) Status(snap *snapshot.Snapshot, c Cluster) *Status {
	s := j.judge(snap.WithoutReportsOf(excusedPods(snap)), c)
	for i, one := range snap.Services {
		if s.Services[i].Of != one { // A host is not drained while a stopping pod has requests to it.
			s.Services[i].describe(one)
		}
	}
	return s
}

// maxRollbacks is for how many failing routes the previous target is looked up.
const maxRollbacks = 5

// StatusWithRollbacks is like [Judge.Status], and fills [Cluster.Previous] for outages, and for splits that are degraded.
func (j *Judge) StatusWithRollbacks(snap *snapshot.Snapshot, c Cluster, previous func(route.Name) route.Target) *Status {
	s := j.Status(snap, c)
	c.Previous = map[route.Name]route.Target{}
	for i := range s.Routes {
		r := &s.Routes[i]
		needsPast := r.Health == Outage || r.Health == Degraded && r.Target.IsSplit()
		if needsPast && !r.IsHealthOfSite && len(c.Previous) < maxRollbacks {
			c.Previous[r.Name] = previous(r.Name)
		}
	}
	if len(c.Previous) == 0 {
		return s
	}
	return j.Status(snap, c)
}

func (j *Judge) judge(snap *snapshot.Snapshot, c Cluster) *Status {
	if j.of != snap.Routes {
		j.of, j.routes = snap.Routes, newRouteList(snap.Routes)
	}
	s := &Status{
		Nodes: c.Nodes, Balancers: []Balancer{}, Services: []*Service{}, Problems: []Problem{}, Denied: snap.Denied,
		snap: snap, joined: c.Inventory, routes: j.routes, previous: c.Previous, listed: map[string]int{},
	}
	s.Versions = mixedVersions(c.Machines)
	s.addNodes()
	for _, b := range snap.Balancers {
		s.addBalancer(b)
		s.addSettingsFault(b)
		s.addMismatch(b)
	}
	s.addNewer() // It may be the cause of the problems that follow.
	s.addSides()
	for _, one := range snap.Services {
		s.addService(one)
	}
	s.addRoutes()
	s.addServiceSettings()
	s.addRuleDifferences()
	s.addJoined(c.Machines, c.Tokens)
	s.addTroubles()
	s.addDuplicateNames()
	s.addInheritedDrains()
	s.addOffNodes()
	s.addOffBalancers()
	s.addUnfollowed() // This and the next step leave out what is already an outage.
	s.addDeadEnd()
	j.sites.update(snap)
	s.addHTTPS(&j.sites)
	s.addBlindSpots()
	slices.SortStableFunc(s.Problems, func(a, b Problem) int { return b.Severity.Rank() - a.Severity.Rank() })
	if s.Health = worst(s.Problems); s.Health == NoBalancer { // That is only a notice.
		s.Health = OK
	}
	return s
}

// ServesNothing reports whether load balancers follow some services, and no route or rule leads to any.
func (s *Status) ServesNothing() bool {
	return slices.ContainsFunc(s.Services, func(one *Service) bool { return one.IsUnused }) &&
		!slices.ContainsFunc(s.Services, func(one *Service) bool { return one.Balancers > 0 && !one.IsUnused })
}

// add lists each problem once. One that several services have belongs to none of them.
func (s *Status) add(problems ...Problem) {
	for _, p := range problems {
		if i, is := s.listed[p.Text]; !is {
			s.listed[p.Text], s.Problems = len(s.Problems), append(s.Problems, p)
		} else if s.Problems[i].Service != p.Service {
			s.Problems[i].Service = ""
		}
	}
}

// addBlindSpots adds what the snapshot lacks, if that may hide a problem.
func (s *Status) addBlindSpots() {
	if err := s.snap.NoHistory; err != nil {
		s.add(Problem{Severity: Unknown, Text: "Failed to check for hosts without heartbeats: " + err.Error(), Action: "Check the version and the log of the node."})
	}
	if prefix := s.snap.Hidden; prefix != "" {
		s.add(Problem{
			Severity: Unknown, Service: prefix, Text: "Failed to check the service " + prefix + ": access denied", Action: "Use a credential whose rule has secrets: true.",
		})
	}
}
