package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/base/sleep"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/ops/routes"
	"rollcall/internal/register/hooks"
)

// routeAnnotation has the names of a Service's routes, separated by commas. EndpointSlices have only the labels of their Service.
const routeAnnotation = "rollcall.route"

// routePeriod is the time between two listings of the Services.
const routePeriod = 3 * time.Second

// A labelledService is a Service with the label.
type labelledService struct {
	Metadata struct {
		Name, Namespace     string
		Labels, Annotations map[string]string
	}
}

// services lists the labelled Services of a namespace, from the API's cache.
func (a *API) services(ctx context.Context, namespace string) ([]labelledService, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	at := "/api/v1"
	if namespace != "*" {
		at += "/namespaces/" + url.PathEscape(namespace)
	}
	var list struct{ Items []labelledService }
	err := a.get(ctx, at+"/services?resourceVersion=0&labelSelector="+serviceLabel, func(d *json.Decoder) error { return d.Decode(&list) })
	return list.Items, err
}

// A routeSync creates the routes in the annotations of Services.
type routeSync struct {
	sync    *Sync
	lease   *lease
	claims  map[string]*routes.Claims // by the value of the label
	failing bool                      // the log has the failure of the API
	invalid string                    // the problems that the log has
}

// run works until ctx ends. It checks all routes at first, and when the registry has lost the lease.
func (r *routeSync) run(ctx context.Context) {
	defer r.sync.Faults.Note(faults.Config, routeAnnotation, nil)
	r.reopen()
	for ; ctx.Err() == nil; sleep.For(ctx, routePeriod) {
		if r.lease.wasMissing.Swap(false) {
			r.reopen()
		}
		if !r.areRoutesUsed(ctx) { // Without routes, the account needs no right to list Services.
			continue
		}
		services, err := r.sync.API.services(ctx, r.sync.Namespace)
		if err != nil && !r.failing && ctx.Err() == nil {
			r.sync.Log.WarnContext(ctx, "failed to list Services from Kubernetes; their annotations create no routes", "error", err)
		}
		if r.failing = err != nil; err == nil {
			r.update(ctx, r.wanted(ctx, services))
			r.try(ctx)
		}
	}
}

func (r *routeSync) reopen() {
	for _, claims := range r.claims {
		claims.Reopen()
	}
}

// areRoutesUsed reports whether a load balancer takes routes.
func (r *routeSync) areRoutesUsed(ctx context.Context) bool {
	reports, err := r.sync.Machines.Source().List(ctx, reports.Routes.Dir(r.sync.Machines.Reports))
	return err == nil && len(snapshot.NewRoutes(nil, reports, nil).Reports) > 0
}

// wanted returns the valid names by the value of the label. The others are a fault, which is logged when it changes.
func (r *routeSync) wanted(ctx context.Context, services []labelledService) map[string][]route.Name {
	wanted := map[string][]route.Name{}
	var problems error
	for _, s := range services {
		names, err := routes.ParseClaims(strings.Split(s.Metadata.Annotations[routeAnnotation], ","))
		if err != nil {
			problems = errors.Join(problems, fmt.Errorf("the Service %s/%s: %w", s.Metadata.Namespace, s.Metadata.Name, err))
		}
		if service := s.Metadata.Labels[serviceLabel]; service != "" && r.sync.allows(service) && len(names) > 0 {
			wanted[service] = append(wanted[service], names...)
		}
	}
	if problems != nil && problems.Error() != r.invalid {
		r.sync.Log.WarnContext(ctx, "invalid route ignored", "error", problems)
	}
	r.invalid = fmt.Sprint(problems)
	r.sync.Faults.Note(faults.Config, routeAnnotation, problems)
	return wanted
}

func (r *routeSync) update(ctx context.Context, wanted map[string][]route.Name) {
	maps.DeleteFunc(r.claims, func(service string, _ *routes.Claims) bool { return wanted[service] == nil })
	for service, names := range wanted {
		if r.claims[service] == nil {
			dir, err := r.sync.group(service).Dir(ctx)
			if err != nil {
				continue // The group logs failures.
			}
			r.claims[service] = routes.NewClaims(r.sync.Machines.Source(), dir, nil, r.sync.Log.With("service", service))
		}
		r.claims[service].Want(names)
	}
}

// try makes the attempts that are due, for the services with a ready pod in the registry.
func (r *routeSync) try(ctx context.Context) {
	isReady := func(m hooks.Member) bool { return m.State == "" || m.State == pool.Up }
	for _, service := range slices.Sorted(maps.Keys(r.claims)) {
		if due, isOpen := r.claims[service].Next(); !isOpen || time.Now().Before(due) {
			continue
		}
		if pods, _ := r.sync.group(service).Entries(ctx); slices.ContainsFunc(slices.Collect(maps.Values(pods)), isReady) { // The group logs failures.
			r.claims[service].Try(ctx)
		}
	}
}
