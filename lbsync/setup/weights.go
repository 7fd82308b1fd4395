package setup

import (
	"cmp"
	"math/big"
	"slices"

	"rollcall/lbsync/pool"
)

// scaleWeights returns a function that gives each weight of some servers a new one. The shares stay exactly the same, and the most common
// weight gets as close as it can to that of a host that registers without one. ok is false if no weights of entries give these shares.
func scaleWeights(servers []oldServer) (scale func(weight int) int, ok bool) {
	var weights []int
	votes, divisor := map[int]int{}, new(big.Int)
	for _, o := range servers {
		if weight := o.weight(); weight > 0 {
			weights = append(weights, weight)
			divisor.GCD(nil, nil, divisor, big.NewInt(int64(weight)))
			if o.isActive() {
				votes[weight]++
			}
		}
	}
	if len(weights) == 0 {
		return func(weight int) int { return weight }, true
	}
	unit := int(divisor.Int64())
	common := slices.MaxFunc(weights, func(a, b int) int { return cmp.Or(votes[a]-votes[b], a-b) }) / unit
	factor := min(max(1, (pool.DefaultWeight+common/2)/common), pool.MaxWeight/(slices.Max(weights)/unit))
	return func(weight int) int { return weight / unit * factor }, factor > 0
}
