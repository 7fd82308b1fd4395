package follow

import "slices"

// An answerQueue has the questions of a mirror. A listing answers those that were open before it began, once the searches up to it have
// made their first attempt: the answer should not have a host that was deleted before the question.
type answerQueue struct {
	given   []string
	pending []pendingAnswer // the oldest first
}

type pendingAnswer struct {
	questions []string
	awaits    searches
}

func (a *answerQueue) add(questions []string, awaits searches) {
	a.pending = append(a.pending, pendingAnswer{questions, awaits})
}

// current returns the questions of the latest listing that waits for nothing.
func (a *answerQueue) current() []string {
	for i, p := range slices.Backward(a.pending) {
		isWaiting := slices.ContainsFunc(p.awaits, func(s *search) bool { return !s.wasCollected })
		if !isWaiting {
			a.given = p.questions
			a.pending = slices.Delete(a.pending, 0, i+1)
			break
		}
	}
	return a.given
}
