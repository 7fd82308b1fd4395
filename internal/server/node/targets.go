package node

import (
	"fmt"
	"net/http"

	"rollcall/internal/base/text"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
	"rollcall/lbsync/feed"
)

// A targetGroup is one machine in Prometheus' HTTP service discovery.
type targetGroup struct {
	Targets [1]string    `json:"targets"`
	Labels  targetLabels `json:"labels"`
}

// targetLabels must leave equal targets after relabeling, whichever node lists an address and whichever machine has it by then.
// Prometheus merges the lists of all nodes, including the last one of a node that is down.
type targetLabels struct {
	Name string `json:"__meta_rollcall_name"`
	// Discovered lets alerts tell these targets from static ones: such an outdated list has machines that have left in good order.
	Discovered string `json:"discovered,omitempty"`
}

// serveTargets answers with the metrics ports of the machines that have ?role=.
func serveTargets(w http.ResponseWriter, r *http.Request, machines *enroll.Service) {
	role := pki.Role(r.URL.Query().Get("role"))
	if !role.IsMachine() || role.IsHooks() {
		http.Error(w, fmt.Sprintf("invalid role %.20q: must be node, balancer or host", role), http.StatusBadRequest)
		return
	}
	if machines == nil {
		http.Error(w, `role needs a cluster that was made with "registry init"; use static targets`, http.StatusBadRequest)
		return
	}
	targets := machines.Targets(role)
	groups := make([]targetGroup, len(targets))
	for i, t := range targets {
		groups[i] = targetGroup{Targets: [1]string{t.Address}, Labels: targetLabels{Name: t.Name}}
		if role != pki.Node {
			groups[i].Labels.Discovered = "true"
		}
	}
	feed.Serve(w, r, []byte(text.MustJSON("targets", groups)))
}
