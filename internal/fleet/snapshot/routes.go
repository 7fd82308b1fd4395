package snapshot

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/registry"
	"rollcall/registry/client"
)

// Routes are what a registry has about routes. A [Store] returns the same value until they change.
type Routes struct {
	Entries route.Entries
	reports.Roll[route.Report]
	// HasRemovals is true if an operator has removed a route within [route.TombstoneTTL].
	HasRemovals bool
	// IsPartial is true if some routes may be hidden from the reader.
	IsPartial bool
}

// NewRoutes takes the files of the topic's keys, of its reports, and of the members.
func NewRoutes(routes, routeReports, members []File) *Routes {
	v := &Routes{Roll: reports.NewRoll(reports.Routes, parseAll(routeReports, route.ParseReport), parseAll(members, reports.ParseMember))}
	for _, f := range routes {
		key := strings.TrimPrefix(f.Key, dirs.Routes+"/")
		switch _, question, isMark := route.ParseMark(key); {
		case !isMark:
			v.Entries = append(v.Entries, route.ParseEntry(key, f.Value))
		case question == "":
			v.HasRemovals = true
		}
	}
	v.Entries.Sort()
	return v
}

func (r *reported) routes(files []File) *Routes {
	v := NewRoutes(files, r.in(reports.Routes.Dir), r.in(reports.MemberDir))
	if !r.hasFullNames {
		v.ShortenNames()
	}
	return v
}

// ReadRoutes returns all of them.
func (s Source) ReadRoutes(ctx context.Context) (*Routes, error) {
	l, err := s.read(ctx, dirs.Routes, true)
	if err != nil {
		return nil, err
	}
	return s.withRouteReports(ctx, l.files)
}

// ReadNamedRoutes returns those with some names. Its cost does not depend on the number of routes.
func (s Source) ReadNamedRoutes(ctx context.Context, names ...route.Name) (*Routes, error) {
	var files []File
	for _, name := range names {
		for _, key := range []string{name.Key(), name.HostKey()} {
			switch f, exists, err := s.Get(ctx, key); {
			case exists:
				files = append(files, f)
			case err != nil && !errors.Is(err, ErrIsDir):
				return nil, err
			}
		}
	}
	return s.withRouteReports(ctx, files)
}

// ReadMatchingRoutes returns those that match a request.
func (s Source) ReadMatchingRoutes(ctx context.Context, host, path string) (*Routes, error) {
	var names []route.Name
	for name := range route.Candidates(host, path) {
		if parsed, err := route.ParseName(string(name)); err == nil && parsed == name {
			names = append(names, name)
		}
	}
	return s.ReadNamedRoutes(ctx, names...)
}

func (s Source) withRouteReports(ctx context.Context, routes []File) (*Routes, error) {
	r := s.newReported()
	if err := s.readOthers(ctx, r, reports.Routes.Dir, reports.MemberDir); err != nil {
		return nil, err
	}
	return r.routes(routes), nil
}

func (s Source) addRoutes(ctx context.Context, snap *Snapshot, r *reported) error {
	l, err := s.treeIfAllowed(ctx, dirs.Routes)
	if snap.Denied = append(snap.Denied, l.denied...); s.Store != nil {
		snap.Routes = s.Store.routesOf(l.files, r)
	} else {
		snap.Routes = r.routes(l.files)
		snap.Routes.IsPartial = len(l.denied) > 0
	}
	return err
}

// routesOf leaves out what the reports say about secret routes, and about the health of secret services.
func (s *Store) routesOf(routes []File, r *reported) *Routes {
	if s.hides(dirs.Routes) {
		return &Routes{}
	}
	secret := r.servicesIn(s.secret)
	files := slices.Concat(routes, r.in(reports.Routes.Dir), r.in(reports.MemberDir))
	if s.routes != nil && slices.EqualFunc(files, s.routeFiles, isSame) && slices.Equal(secret, s.secretServices) {
		return s.routes
	}
	v := r.routes(routes)
	v.IsPartial = slices.ContainsFunc(s.secret, func(dir string) bool { return IsAtOrBelow(dir, dirs.Routes) })
	for i := range v.Reports {
		report := &v.Reports[i]
		report.Unhealthy = slices.DeleteFunc(report.Unhealthy, func(name string) bool { return slices.Contains(secret, name) })
		report.Problems = slices.DeleteFunc(report.Problems, func(p route.State) bool {
			_, isVisible := v.Entries.Find(p.Name)
			return s.hides(p.Name.Key()) || !isVisible && s.hides(p.Name.HostKey())
		})
	}
	s.routes, s.routeFiles, s.secretServices = v, files, secret
	return v
}

// pastTimeout limits a look into the history. A node that has the change answers immediately.
const pastTimeout = time.Second

// PreviousTarget returns what the operator's route had before its present value; zero if the node does not remember one.
func (s Source) PreviousTarget(ctx context.Context, name route.Name) route.Target {
	if s.Store != nil {
		return s.Store.previousTarget(name)
	}
	ctx, cancel := context.WithTimeout(ctx, pastTimeout)
	defer cancel()
	f, exists, _ := s.Get(ctx, name.Key()) // Without an answer, nobody knows.
	for index := f.Index; exists && index > 1; {
		change, err := s.Client.Watch(f.Key, client.WatchOptions{AfterIndex: index - 1}).Next(ctx)
		switch {
		case err != nil || change.PrevNode == nil || change.PrevNode.ModifiedIndex >= index:
			return route.Target{}
		case change.PrevNode.Value != f.Value:
			previous, _ := route.ParseTarget(change.PrevNode.Value) // An invalid one is zero.
			return previous
		}
		index = change.PrevNode.ModifiedIndex
	}
	return route.Target{}
}

func (s *Store) previousTarget(name route.Name) route.Target {
	for _, e := range slices.Backward(s.store.Events(registry.Key(name.Key()))) {
		switch {
		case e.Prev == nil || IsRemoval(e) || s.hides(name.Key()):
			return route.Target{}
		case e.Prev.Value != e.Node.Value:
			previous, _ := route.ParseTarget(e.Prev.Value) // An invalid one is zero.
			return previous
		}
	}
	return route.Target{}
}
