package page

import (
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/registry"
)

// maxEvents is how many of the latest events of each kind are known to the graphs.
const maxEvents = 200

// An event is a drain or a change of a route, from the store's history.
type event struct {
	at   time.Time
	what string
	// subject is the key of a host, a slash and the id of a machine, or the name of a route.
	subject string
	// targets are the route's previous target and its new one.
	targets [2]route.Target
	isRoute bool
}

// recentEvents returns the events that the graphs cover, the oldest first.
func (p *Page) recentEvents(snap *snapshot.Snapshot) []event {
	since := snap.At.Add(-historySpan)
	all := slices.Concat(p.eventsIn(dirs.Drains, since, p.drainEvent), p.eventsIn(dirs.Routes, since, routeEvent))
	isRead := map[string]bool{}
	for _, s := range snap.Services {
		top, _, _ := strings.Cut(s.Prefix[1:], "/") // The history has one list of events for each name at the top.
		if !isRead[top] {
			isRead[top] = true
			all = append(all, p.eventsIn("/"+top, since, departureEvent)...)
		}
	}
	slices.SortStableFunc(all, func(a, b event) int { return a.at.Compare(b.at) })
	return all
}

// eventsIn returns the latest changes below a directory that a function describes.
func (p *Page) eventsIn(dir string, since time.Time, describe func(*registry.Event) event) (all []event) {
	for _, e := range slices.Backward(p.opts.Store.Events(registry.Key(dir))) {
		if e.At().Before(since) || len(all) == maxEvents {
			break
		}
		one := describe(e)
		one.at = e.Time()
		if one.what != "" && one.at.After(since) && !p.isSecret(e.Node.Key) {
			all = append(all, one)
		}
	}
	slices.Reverse(all)
	return all
}

func (p *Page) drainEvent(e *registry.Event) event {
	subject := strings.TrimPrefix(string(e.Node.Key), dirs.Drains)
	_, _, isQuestion := drain.ParseQuestion(subject)
	switch {
	case isQuestion || e.Node.IsDir() || p.isSecret(registry.Key(subject)):
	case snapshot.IsRemoval(e):
		return event{subject: subject, what: "undrained"}
	case e.Prev == nil:
		return event{subject: subject, what: "drained"}
	}
	return event{}
}

// departureEvent describes a host that drains itself, as an agent does when it stops.
func departureEvent(e *registry.Event) event {
	if e.Prev == nil || snapshot.IsRemoval(e) || !asksForDrain(e.Node.Value) || asksForDrain(e.Prev.Value) {
		return event{}
	}
	return event{subject: string(e.Node.Key), what: "drained itself"}
}

func asksForDrain(value string) bool {
	if !strings.Contains(value, string(pool.Drain)) { // Most values need no parsing.
		return false
	}
	server, err := hoststate.Parse(value)
	return err == nil && server.State == pool.Drain
}

func routeEvent(e *registry.Event) event {
	key := strings.TrimPrefix(string(e.Node.Key), dirs.Routes+"/")
	after := route.ParseEntry(key, e.Node.Value)
	one := event{subject: string(after.Name), isRoute: true, targets: [2]route.Target{1: after.Target}}
	if e.Prev != nil {
		one.targets[0] = route.ParseEntry(key, e.Prev.Value).Target
	}
	switch {
	case one.targets[0] == one.targets[1]: // That includes questions and tombstones, which are no routes.
	case snapshot.IsRemoval(e):
		one.what = "removed"
	default:
		one.what = "to " + after.Target.String()
	}
	return one
}

// eventsOf returns the events that concern a service, which routes know by some names. Their subjects are as people call them.
func (l *look) eventsOf(s *service, names []string) (found []event) {
	machines := map[string]bool{}
	for i := range s.Of.Hosts {
		machines[s.Of.Hosts[i].Machine] = true
	}
	for _, e := range l.events {
		host, isOwnHost := s.Of.Name(e.subject)
		machine := strings.TrimPrefix(e.subject, "/")
		switch {
		case e.isRoute && slices.ContainsFunc(names, e.routesTo):
		case e.isRoute:
			continue
		case isOwnHost:
			e.subject = host
		case machines[machine]:
			e.subject = machine
		default:
			continue
		}
		found = append(found, e)
	}
	return found
}

// routesTo reports whether a route had or has a service.
func (e event) routesTo(name string) bool {
	return slices.ContainsFunc(e.targets[:], func(t route.Target) bool { return t.First == name || t.Second == name })
}
