package kubernetes

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"rollcall/internal/base/faults"
	"rollcall/internal/security/enroll"
)

// allows reports whether the sync may register pods in a service.
func (s *Sync) allows(service string) bool {
	return s.Services == nil || slices.Contains(s.Services, service)
}

func (s *Sync) leaseKey() string {
	if s.Services == nil {
		return hooksDir + s.name()
	}
	return enroll.SyncLeaseDir(s.Services) + s.name()
}

// reportForeign records the Services whose label names a service that is not allowed as a fault, and logs them when they change.
func (s *Sync) reportForeign(ctx context.Context, all map[string]endpointSlice) {
	var foreign []string
	for _, slice := range all {
		if name := slice.Metadata.Labels[serviceLabel]; name != "" && !s.allows(name) {
			foreign = append(foreign, fmt.Sprintf("%s (%s=%s)", slice.service(), serviceLabel, name))
		}
	}
	slices.Sort(foreign)
	list := strings.Join(slices.Compact(foreign), ", ")
	if list == s.foreign {
		return
	}
	s.foreign = list
	var problem error
	if list != "" {
		problem = fmt.Errorf("cannot register the pods of Service %s: the sync's token is only for %s; change the label, or replace the token",
			list, strings.Join(s.Services, ", "))
		s.Log.WarnContext(ctx, "Service ignored", "error", problem)
	}
	s.Faults.Note(faults.Config, serviceLabel, problem)
}
