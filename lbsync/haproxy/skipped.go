package haproxy

import "rollcall/lbsync/guard"

// A cycle of HAProxy's round robin has 16 requests for each unit of weight. If the sum of the weights drops for a moment, as for an outlier
// or a failed check, a server may be put off until the next cycle, and miss thousands of requests. Any change of its weight ends that.

// skippedTurns is how many turns a server must have missed in a row for such a change.
const skippedTurns = 10

// countTurns takes the servers that are up, with their outcomes in the same order.
func countTurns(servers []*weighedServer, counted []guard.Counted) {
	var requests, weights int
	for _, c := range counted {
		requests += c.Balanced
		weights += c.Weight
	}
	for i, s := range servers {
		s.missedTurns += float64(requests*counted[i].Weight) / float64(weights)
		if counted[i].Balanced > 0 || counted[i].Backup {
			s.missedTurns = 0
		}
	}
}

// nudge returns the weight to set. For a server that is skipped, it is a little less for one reading.
func (s *weighedServer) nudge(weight, full int) int {
	if s.missedTurns < skippedTurns {
		return weight
	}
	s.missedTurns = 0
	if weight < full { // An outlier is meant to miss turns.
		return weight
	}
	return max(1, weight-1)
}
