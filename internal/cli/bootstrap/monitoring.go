package bootstrap

import (
	"strings"

	"rollcall/internal/model/pki"
	"rollcall/internal/security/monitoring"
)

// monitoringFiles returns the file that opens the ports of a new host or load balancer. It has both, because the machine may take the
// other role later. A role that has joined before gets no new port.
func (j *joiner) monitoringFiles() []file {
	if j.role == pki.Node || j.role.IsHooks() || j.joined != nil {
		return nil
	}
	var s monitoring.Settings
	if !j.hasJoinedAs(pki.Host) {
		s.Agent = monitoring.AgentAddress
	}
	if !j.hasJoinedAs(pki.Balancer) && !strings.HasSuffix(j.opts.Bind, monitoring.LbsyncAddress) {
		s.Lbsync = monitoring.LbsyncAddress
	}
	return []file{{path: monitoring.Path(j.tls()), mode: publicMode, content: s.Text()}}
}
