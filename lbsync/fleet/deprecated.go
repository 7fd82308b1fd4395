package fleet

import "time"

// Differences says which load balancers do not do what the registry asks, and why, if others do.
//
// Deprecated: use [Service.Problems].
func (s Service) Differences(prefix string, hosts []Host, now time.Time) (texts []string) {
	for _, p := range s.differences(prefix, hosts, now) {
		texts = append(texts, p.Text)
	}
	return texts
}
