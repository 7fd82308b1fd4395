package guard

import (
	"flag"
	"slices"
	"testing"
	"time"
)

var outlierRuns = flag.Int("outliers.runs", 4, "how often each simulated day runs")

func equal(hosts int) []int { return slices.Repeat([]int{100}, hosts) }

func always(b behaviour) func(time.Duration, int) behaviour {
	return func(time.Duration, int) behaviour { return b }
}

var (
	failsAll   = always(behaviour{failing: 1})
	failsSome  = always(behaviour{failing: 0.3})
	lacksFiles = always(behaviour{refuses: true})
	hangsAll   = always(behaviour{failing: 1, delay: 50 * time.Second})
)

const ms = time.Millisecond

// sumTolls returns the sums of all runs of a day, with outlier detection and without.
func sumTolls(t *testing.T, d day) (ours, static toll) {
	t.Helper()
	if d.length == 0 {
		d.length = time.Minute
	}
	for seed := range uint64(*outlierRuns) {
		one := simulate(d, seed, true)
		ours.lost += one.lost
		ours.lowered += one.lowered
		ours.named += one.named
		static.lost += simulate(d, seed, false).lost
		if one.mostLowered > len(d.weights)/2 {
			t.Errorf("seed %d: %d of %d hosts were lowered", seed, one.mostLowered, len(d.weights))
		}
	}
	runs := float64(*outlierRuns)
	t.Logf("lost %.1f, static %.1f; healthy hosts lowered for %.2f s, named for %.2f s",
		float64(ours.lost)/runs, float64(static.lost)/runs, ours.lowered.Seconds()/runs, ours.named.Seconds()/runs)
	return ours, static
}

func TestBrokenHostsLoseFewRequests(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		day
		percent int // of what a static round robin loses
	}{
		"errors":                 {day{weights: equal(4), rate: 20, broken: 1, fault: failsAll}, 5},
		"errors of one of two":   {day{weights: equal(2), rate: 20, broken: 1, fault: failsAll}, 5},
		"errors of one of three": {day{weights: equal(3), rate: 20, broken: 1, fault: failsAll}, 5},
		"errors of one of 50":    {day{weights: equal(50), rate: 200, broken: 1, fault: failsAll}, 8},
		"errors of 20 of 50":     {day{weights: equal(50), rate: 200, broken: 20, fault: failsAll}, 8},
		"one request a second":   {day{weights: equal(4), rate: 1, length: 10 * time.Minute, interval: 500 * ms, broken: 1, fault: failsAll}, 15},
		"the same for 50": {
			day{weights: equal(50), rate: 1, length: time.Hour, interval: 4 * time.Second, broken: 1, fault: failsAll}, 55,
		},
		"a heavy host":       {day{weights: []int{256, 50, 50}, rate: 20, broken: 1, fault: failsAll}, 5},
		"a light host":       {day{weights: []int{20, 100, 200}, rate: 100, broken: 1, fault: failsAll}, 10},
		"weights of 1 and 2": {day{weights: []int{1, 1, 2}, rate: 20, broken: 1, fault: failsAll}, 8},
		"three balancers":    {day{weights: equal(4), balancers: 3, rate: 60, broken: 1, fault: failsAll}, 5},
		"rare readings":      {day{weights: equal(4), rate: 200, interval: 1500 * ms, work: 50 * ms, broken: 1, fault: failsAll}, 8},
		"some errors":        {day{weights: equal(4), rate: 40, broken: 1, fault: failsSome}, 10},
		"slow errors": {
			day{weights: equal(4), rate: 20, work: time.Second, broken: 1, fault: always(behaviour{failing: 1, delay: time.Second})}, 10,
		},
		"errors amid noise":      {day{weights: equal(4), rate: 100, work: 50 * ms, badURL: 0.02, broken: 1, fault: failsAll}, 5},
		"one of two amid noise":  {day{weights: equal(2), rate: 10, work: 50 * ms, badURL: 0.05, broken: 1, fault: failsAll}, 40},
		"errors amid much noise": {day{weights: equal(4), rate: 100, badURL: 0.2, broken: 1, fault: failsAll}, 40},
		"errors amid many 404s":  {day{weights: equal(2), rate: 20, missing: 0.5, broken: 1, fault: failsAll}, 8},
		"errors amid only 404s":  {day{weights: equal(4), rate: 20, missing: 1, broken: 1, fault: failsAll}, 5},
		"errors amid reports":    {day{weights: equal(4), rate: 20, reports: 0.1, broken: 1, fault: failsAll}, 10},
		"one of two, reports":    {day{weights: equal(2), rate: 10, reports: 0.05, broken: 1, fault: failsAll}, 10},
		"errors at 65 % load":    {day{weights: equal(4), rate: 65, load: 0.65, broken: 1, fault: failsAll}, 8},
		"a hang":                 {day{weights: equal(4), rate: 20, work: 20 * ms, broken: 1, fault: hangsAll}, 6},
		"a hang of one of two":   {day{weights: equal(2), rate: 1, length: 10 * time.Minute, interval: 500 * ms, broken: 1, fault: hangsAll}, 10},
		"a hang of one of 50":    {day{weights: equal(50), rate: 200, work: 50 * ms, broken: 1, fault: hangsAll}, 8},
		"a hang amid reports":    {day{weights: equal(4), rate: 20, reports: 0.1, broken: 1, fault: hangsAll}, 15},
		"two busy hosts hang":    {day{weights: equal(4), rate: 200, length: 3 * time.Second, work: 50 * ms, broken: 2, fault: hangsAll}, 10},
		"slower as pages get heavier": {
			day{weights: equal(4), rate: 20, work: 150 * ms, startsIdle: true, late: 700 * ms, broken: 1, fault: always(behaviour{factor: 10})}, 8,
		},
		"hangs as pages get heavier": {
			day{weights: equal(4), rate: 200, length: 3 * time.Second, work: 50 * ms, startsIdle: true, broken: 2, fault: hangsAll}, 10,
		},
		"ten times slower": {
			day{weights: equal(4), rate: 20, work: 150 * ms, late: 700 * ms, broken: 1, fault: always(behaviour{delay: 1350 * ms})}, 8,
		},

		// The others cannot take the load.
		"full siblings":            {day{weights: equal(4), rate: 95, load: 0.95, broken: 1, fault: failsAll}, 102},
		"siblings that only queue": {day{weights: equal(2), rate: 90, load: 0.9, queue: time.Hour, broken: 1, fault: failsAll}, 102},
		"queues at three balancers": {
			day{weights: equal(4), balancers: 3, rate: 95, length: 3 * time.Minute, load: 0.95, queue: time.Hour, broken: 1, fault: failsAll}, 102,
		},
		"some errors, full siblings": {day{weights: equal(2), rate: 90, load: 0.9, broken: 1, fault: failsSome}, 105},
		"siblings that only refuse":  {day{weights: equal(4), rate: 400, load: 0.82, queue: 50 * ms, broken: 1, fault: failsSome}, 105},
		"slow but needed":            {day{weights: equal(2), rate: 40, load: 0.8, broken: 1, fault: always(behaviour{delay: time.Second})}, 100},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ours, static := sumTolls(t, c.day)
			const toFindOut = 3 // Only an attempt shows that the others are full.
			if 100*(ours.lost-*outlierRuns*toFindOut) > c.percent*static.lost {
				t.Errorf("lost more than %d %% of what a static round robin loses", c.percent)
			}
		})
	}
}

func TestHealthyHostsKeepTheirRequests(t *testing.T) {
	t.Parallel()
	every := func(visits, burst int) func(time.Duration, int, int) int {
		return func(_ time.Duration, visit, _ int) int {
			if visit%visits == 0 {
				return burst
			}
			return 0
		}
	}
	aims := func(_ time.Duration, _, next int) int { return max(0, 1-next) }
	database := func(at time.Duration, host int) behaviour {
		if since := at%(10*time.Second) - time.Duration(host)*300*ms; since > 0 && since < 3*time.Second {
			return behaviour{failing: 1}
		}
		return behaviour{}
	}
	pauses := func(at time.Duration, host int) behaviour {
		return behaviour{delay: max(0, 300*ms-(at+time.Duration(host)*time.Second)%(5*time.Second))}
	}
	first := func(delay func(at time.Duration) time.Duration) func(time.Duration, int) behaviour {
		return func(at time.Duration, host int) behaviour {
			if host > 0 {
				return behaviour{}
			}
			return behaviour{delay: delay(at)}
		}
	}
	distant := first(func(time.Duration) time.Duration { return 200 * ms })
	cold := first(func(at time.Duration) time.Duration { return max(0, time.Second-at/6) })
	for name, d := range map[string]day{
		"nothing":                    {weights: equal(4), rate: 80, load: 0.8},
		"a bad URL":                  {weights: equal(4), rate: 100, load: 1, badURL: 0.3},
		"a bad URL, two hosts":       {weights: equal(2), rate: 39, load: 0.78, badURL: 0.1},
		"a rare bad URL, two hosts":  {weights: equal(2), rate: 39, load: 0.78, badURL: 0.03},
		"a bad URL, 50 hosts":        {weights: equal(50), rate: 500, load: 0.9, badURL: 0.05},
		"a bad URL, few requests":    {weights: equal(4), rate: 1, length: 10 * time.Minute, interval: 500 * ms, badURL: 0.1},
		"a bad URL, unequal weights": {weights: []int{250, 25, 25}, rate: 100, load: 0.7, badURL: 0.05},
		"a bad URL, three balancers": {weights: equal(4), balancers: 3, rate: 80, load: 0.8, badURL: 0.1},
		"a crawler":                  {weights: equal(4), rate: 80, load: 0.8, intruder: every(80, 10)},
		"a crawler, unequal weights": {weights: []int{250, 25, 25}, rate: 100, load: 0.7, intruder: every(500, 5)},
		"a sticky client":            {weights: equal(4), rate: 80, load: 0.8, intruder: every(80, 10), isSticky: true},
		"every second request":       {weights: equal(2), rate: 20, load: 0.4, intruder: every(1, 1)},
		"every fourth request":       {weights: equal(4), rate: 20, load: 0.4, intruder: every(3, 1)},
		"a client that aims":         {weights: equal(4), rate: 60, load: 0.6, intruder: aims},
		"reports":                    {weights: equal(4), rate: 80, load: 0.8, reports: 0.1},
		"reports, two hosts":         {weights: equal(2), rate: 35, load: 0.7, reports: 0.05},
		"reports, unequal weights":   {weights: []int{250, 25, 25}, rate: 100, load: 0.7, reports: 0.05},
		"many open requests":         {weights: equal(4), rate: 1000, length: 10 * time.Second, load: 0.8, work: 300 * ms},
		"long polls":                 {weights: equal(4), rate: 20, length: 2 * time.Minute, polls: 0.2},
		"a sibling's quick 404s": {
			weights: equal(2), rate: 1, length: 5 * time.Minute, work: 800 * ms, broken: 1, fault: always(behaviour{refuses: true}),
		},
		"404s and a bad URL":     {weights: equal(2), rate: 40, work: 20 * ms, badURL: 0.2, broken: 1, fault: lacksFiles},
		"404s of two, a bad URL": {weights: equal(4), rate: 40, work: 20 * ms, badURL: 0.2, broken: 2, fault: lacksFiles},
		"404s and slower pages":  {weights: equal(2), rate: 40, work: time.Second, startsIdle: true, broken: 1, fault: lacksFiles},
		"overload":               {weights: equal(4), rate: 130, load: 1.3},
		"a database":             {weights: equal(4), rate: 80, load: 0.8, fault: database},
		"garbage collections":    {weights: equal(4), rate: 200, load: 0.8, fault: pauses},
		"a distant host":         {weights: equal(4), rate: 200, load: 0.8, fault: distant},
		"a cold host":            {weights: equal(4), rate: 80, length: 10 * time.Second, load: 0.8, work: 50 * ms, fault: cold},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ours, static := sumTolls(t, d)
			if ours.lost > static.lost*101/100+*outlierRuns/2 {
				t.Error("lost more than a static round robin")
			}
			canBeTold := name != "a client that aims" // It knows whose turn it is, so all requests of that host fail.
			if canBeTold && ours.named > time.Duration(*outlierRuns)*max(d.length, time.Minute)/20 {
				t.Error("healthy hosts were named for more than 5 % of the time")
			}
		})
	}
}
