package measure

import "math"

const (
	// tolerance is how many times worse than the release a figure may be. Two processes of one program differ too.
	tolerance = 1.2
	// A loss needs minRounds rounds, and a mean that is standardErrors away from equality. By Student's t-distribution, noise does
	// that twice in 1,000 tries with five rounds, and more rarely with more.
	minRounds      = 5
	standardErrors = 6
	// maxRounds ends the additional rounds for a figure that stays unclear.
	maxRounds = 10
)

// A Figure is a measurement that is compared with the release's.
type Figure struct {
	Name           string
	HigherIsBetter bool
	Slack          float64 // is added to both sides, so that a small difference near zero is no large ratio
}

type verdict string

const (
	noLoss    verdict = "no loss"
	unclear   verdict = "unclear"
	clearLoss verdict = "LOSS"
)

// timesWorse returns how many times worse than the release the current program was in each round.
func (f Figure) timesWorse(current, released []float64) []float64 {
	const nearlyZero = 1e-9 // A cost can be zero or negative after the idle cost is subtracted.
	ratios := make([]float64, len(current))
	for i := range ratios {
		ratios[i] = (max(current[i], nearlyZero) + f.Slack) / (max(released[i], nearlyZero) + f.Slack)
		if f.HigherIsBetter {
			ratios[i] = 1 / ratios[i]
		}
	}
	return ratios
}

// judge finds a loss if the ratios exceed the tolerance, and their own scatter does not explain that.
func judge(timesWorse []float64) verdict {
	switch {
	case Median(timesWorse) <= tolerance:
		return noLoss
	case len(timesWorse) >= minRounds && exceedsNoise(timesWorse):
		return clearLoss
	default:
		return unclear
	}
}

// exceedsNoise reports whether ratios are above 1, by a t-test on their logarithms.
func exceedsNoise(ratios []float64) bool {
	var logs, squares []float64
	for _, ratio := range ratios {
		logs = append(logs, math.Log(ratio))
	}
	mean := Mean(logs)
	for _, log := range logs {
		squares = append(squares, (log-mean)*(log-mean))
	}
	standardError := math.Sqrt(Mean(squares) / float64(len(logs)-1))
	return mean > standardErrors*standardError
}
