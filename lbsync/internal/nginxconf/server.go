package nginxconf

import (
	"time"

	"rollcall/internal/model/pool"
)

// These count for a server line without max_fails and fail_timeout.
const (
	DefaultMaxFails    = 1
	DefaultFailTimeout = 10 * time.Second
)

// MethodsWithoutBackup are the balancing methods after which nginx refuses backup servers.
var MethodsWithoutBackup = []string{"hash", "ip_hash", "random"}

// WeightUnit returns the greatest common divisor of the servers' weights, at least 1. Shares depend only on the ratios of weights, but
// nginx's hash methods depend on the numbers.
func WeightUnit(servers []pool.Server) int {
	unit := 0
	for _, s := range servers {
		for rest := s.Weight; rest > 0; {
			unit, rest = rest, unit%rest
		}
	}
	return max(unit, 1)
}
