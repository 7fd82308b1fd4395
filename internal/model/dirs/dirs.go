// Package dirs spells the directories of the registry that Rollcall uses itself. docs/reference/api.md describes their keys.
package dirs

import (
	"path"
	"strings"
)

const (
	// Services has a directory for each service, on a new HAProxy and in a cluster that machines join.
	Services = "/services"
	// Drains has the drain marks, and the questions of waits for hosts.
	Drains = "/_drain"
	// Checks has what agents say about their health checks.
	Checks = "/_checks"
	// Routes has the routes.
	Routes = "/_routes"
	// Settings has the settings of services.
	Settings = "/_service-settings"
	// HTTPS has the certificates for visitors, and their orders.
	HTTPS = "/_https"
	// Access has tokens, joined machines and revocations.
	Access = "/_access"
	// Hooks has the leases of pod syncs, and the ports that their Services use.
	Hooks = "/_hooks"
	// Reports is where load balancers report, unless lbsync.yaml names another directory.
	Reports = "/_lbsync"
)

// These follow the directory of the reports. That has a directory for each prefix, and no prefix has such a name there.
const (
	// Members has the load balancers that waits need an answer from.
	Members = "/:members"
	// Absences has the load balancers that are no members and have stopped reporting.
	Absences = "/:missing"
	// Dismissals has the missing hosts that an operator no longer expects.
	Dismissals = Absences + "/:hosts"
	// Shutdowns has the load balancers that have shut down in good order.
	Shutdowns = "/:off"
	// Transitions has the machines that are starting or stopping.
	Transitions = "/:transitions"
	// Traffic has the traffic summaries. The underscore hides it from listings and watches of the reports.
	Traffic = "/_:traffic"
	// RouteReports has each load balancer's report on [Routes].
	RouteReports = "/:routes"
	// SettingsReports has each load balancer's report on [Settings].
	SettingsReports = "/:settings"
	// HTTPSReports has each load balancer's report on [HTTPS].
	HTTPSReports = "/:https"
)

// ServiceName returns web for /services/web, and any other prefix as it is.
func ServiceName(prefix string) string {
	if path.Dir(prefix) != Services {
		return prefix
	}
	return path.Base(prefix)
}

// ServiceNames is [ServiceName] for all prefixes that are in use. /services/web stays as it is if another one is at or below /web.
func ServiceNames(prefixes []string) []string {
	isTaken := map[string]bool{}
	for _, prefix := range prefixes {
		top, _, _ := strings.Cut(strings.TrimPrefix(prefix, "/"), "/")
		isTaken[top] = true
	}
	names := make([]string, len(prefixes))
	for i, prefix := range prefixes {
		names[i] = ServiceName(prefix)
		if isTaken[names[i]] {
			names[i] = prefix
		}
	}
	return names
}

// HostName returns web/vm4 for /services/web/vm4, vm4 for /vm4, which stands for a machine, and any other key as it is.
func HostName(key string) string {
	switch dir := path.Dir(key); {
	case dir == "/" && key != "/":
		return path.Base(key)
	case path.Dir(dir) == Services:
		return strings.TrimPrefix(key, Services+"/")
	}
	return key
}

// HostNames is [HostName] for several keys.
func HostNames(keys []string) []string {
	names := make([]string, len(keys))
	for i, key := range keys {
		names[i] = HostName(key)
	}
	return names
}
