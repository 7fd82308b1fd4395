package enroll

import (
	"slices"

	"rollcall/internal/security/pki"
	"rollcall/lbsync/config"
)

// defaultServices returns the service to which a new load balancer sends requests without a route: that of the first load balancer, or else
// that of "registry init". If the cluster has no record of either, it returns all services that could be meant.
func (l ledger) defaultServices() (names []string) {
	if name, exists := l.value(serviceKey); exists {
		return []string{name}
	}
	for _, t := range l.tokens() {
		if t.Description == InitDescription && len(t.Services) > 0 {
			return t.Services[:1]
		}
	}
	for _, dir := range l.list(ServicesDir) {
		if config.IsServiceName(dir.Key.Name()) {
			names = append(names, dir.Key.Name())
		}
	}
	if slices.Sort(names); slices.Contains(names, "web") {
		return []string{"web"}
	}
	return names
}

// suggestService tells a load balancer the cluster's service, unless its token has one.
func (l ledger) suggestService(a *Answer) {
	if len(a.Services) > 0 {
		return
	}
	if names := l.defaultServices(); len(names) == 1 {
		a.Services = names
	} else {
		a.Candidates = names
	}
}

// noteService records the service of the first load balancer.
func (l ledger) noteService(name string) error {
	if _, exists := l.value(serviceKey); exists || !config.IsServiceName(name) || len(l.machines(string(pki.Balancer)+":")) > 0 {
		return nil
	}
	return l.put(serviceKey, name, 0)
}
