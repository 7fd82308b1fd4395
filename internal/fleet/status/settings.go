package status

import "rollcall/internal/fleet/snapshot"

// addSettingsFault adds a load balancer whose lbsync cannot use its settings. The files of one lbsync share the problem.
func (s *Status) addSettingsFault(b snapshot.Balancer) {
	if b.SettingsFault == "" {
		return
	}
	s.add(Problem{
		Severity: Degraded, Kind: OfBalancer, Text: "Load balancer " + b.Name + ": " + b.SettingsFault,
		Action: `"journalctl -u rollcall-lbsync" there has the error. Correct it, and run "systemctl reload rollcall-lbsync".`,
	}.at(origin{faultyBalancer, b.String()}))
}
