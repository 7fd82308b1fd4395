package overview

import (
	"cmp"
	"context"
	"slices"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/roster"
	"rollcall/lbsync/reports"
)

// Status is the answer of `registry status`.
type Status struct {
	Health    Health     `json:"health"`
	Nodes     []Node     `json:"nodes"`
	Balancers []Balancer `json:"balancers"`
	Services  []Service  `json:"services"`
	// Routes are sorted: those with problems first, then splits.
	Routes []Route `json:"routes,omitempty"`
	// Problems are sorted by severity, the worst first.
	Problems []Problem `json:"problems"`
	// Denied are the directories that the caller may not read. The status does not cover them.
	Denied []string `json:"denied,omitempty"`
}

// A Balancer is an entry of `registry balancers` with its state.
type Balancer struct {
	roster.Entry
	// State is reporting, silent, stopped if lbsync reports that HAProxy or nginx is not running, or waiting if it has joined and has
	// had no host yet.
	State string `json:"state"`
}

const balancerReporting = "reporting"

// ReadStatus checks the whole cluster. It fails if no node serves keys.
func ReadStatus(ctx context.Context, r roster.Registry) (*Status, error) {
	snapshot, err := Read(ctx, r)
	if err != nil {
		return nil, err
	}
	entries, err := r.List(ctx)
	if err != nil {
		return nil, err
	}
	s := &Status{Services: snapshot.Services(), Balancers: []Balancer{}, Problems: []Problem{}, Denied: snapshot.denied}
	if s.Nodes, err = readNodes(ctx, r.Client); err != nil {
		return nil, err
	}
	for _, n := range s.Nodes {
		s.add(n.problems...)
	}
	for _, e := range entries {
		s.addBalancer(e, snapshot)
	}
	for _, one := range s.Services {
		s.add(one.problems...)
	}
	s.addRoutes(snapshot)
	machines, err := s.readMachines(ctx, r.Client)
	if err != nil {
		return nil, err
	}
	for _, m := range machines {
		s.addMachine(m, snapshot)
	}
	if len(machines) > 0 {
		s.addUnfollowed(snapshot)
		if err := s.addTokens(ctx, r.Client, snapshot.at); err != nil {
			return nil, err
		}
	}
	s.addBlindSpots(snapshot)
	slices.SortStableFunc(s.Problems, func(a, b Problem) int { return b.Severity.rank() - a.Severity.rank() })
	if s.Health = worst(s.Problems); s.Health == NoBalancer { // That is a verdict on one service.
		s.Health = OK
	}
	return s, nil
}

// addBlindSpots adds what the snapshot lacks, if that may hide a problem.
func (s *Status) addBlindSpots(snapshot *Snapshot) {
	if err := snapshot.noHistory; err != nil {
		s.add(Problem{Severity: Unknown, Text: "Failed to check for hosts without heartbeats: " + err.Error(), Action: "Check the version and the log of the node."})
	}
	if prefix := snapshot.hidden; prefix != "" {
		s.add(Problem{Unknown, prefix, "Failed to check the service " + prefix + ": access denied", "Use a credential whose rule has secrets: true."})
	}
}

// add lists each problem once. One that several services have belongs to none of them.
func (s *Status) add(problems ...Problem) {
	for _, p := range problems {
		if i := slices.IndexFunc(s.Problems, func(o Problem) bool { return o.Text == p.Text }); i < 0 {
			s.Problems = append(s.Problems, p)
		} else if s.Problems[i].Service != p.Service {
			s.Problems[i].Service = ""
		}
	}
}

func (s *Status) addBalancer(e roster.Entry, snapshot *Snapshot) {
	b := Balancer{e, balancerReporting}
	switch {
	case e.Silent:
		b.State = "silent"
		s.add(Problem{
			Severity: Unknown, Text: "Load balancer " + b.label() + " does not report, so it is unknown which hosts it serves",
			Action: `Start its lbsync. If it is retired, run "registry balancers --forget ` + text.ShellWord(cmp.Or(e.ID, e.Name)) + `".`,
		})
	case snapshot.isStopped(e):
		b.State = "stopped"
	}
	s.Balancers = append(s.Balancers, b)
}

func (b Balancer) label() string { return reports.Report{Name: b.Name, Config: b.Config}.Balancer() }

func (s *Snapshot) isStopped(e roster.Entry) bool {
	for _, one := range s.services {
		for i := range one.balancers {
			if b := &one.balancers[i]; b.Stopped && b.Name == e.Name && b.Config == e.Config && (b.Label == "" || b.Label == e.ID) {
				return true
			}
		}
	}
	return false
}
