package traffic

import "testing"

func TestTracker(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		first, second Server
		want          Outcomes
	}{
		"requests":       {Server{}, Server{Requests: 6, Balanced: 4, Answered: 3, Failed: 2, Open: 1}, Outcomes{4, 2, 3, 2, 0, 1}},
		"a 404":          {Server{Rejected: 5}, Server{Requests: 2, Answered: 2, Rejected: 6}, Outcomes{Pinned: 2, Answered: 2, Rejected: 1}},
		"a retry":        {Server{}, Server{Requests: 1, Balanced: 1, Retries: 2}, Outcomes{Balanced: 1, Failed: 1}},
		"a WebSocket":    {Server{}, Server{Requests: 1, Balanced: 1, Informational: 1, Open: 1}, Outcomes{Balanced: 1, Answered: 1}},
		"early hints":    {Server{}, Server{Requests: 1, Balanced: 1, Informational: 1, Failed: 1}, Outcomes{Balanced: 1, Failed: 1}},
		"an abort":       {Server{}, Server{Requests: 1, Balanced: 1, Aborted: 1}, Outcomes{Balanced: 1}},
		"clear counters": {Server{Requests: 9, Failed: 9}, Server{Requests: 5, Failed: 5}, Outcomes{}},
		"a cut download": {
			Server{Requests: 1, Answered: 1, Open: 1},
			Server{Requests: 2, Balanced: 1, Answered: 1, Failed: 1, Invalid: 1, Truncated: 1, Open: 1},
			Outcomes{Balanced: 1, Waiting: 1},
		},
		"an idle stream": {Server{Requests: 1, Answered: 1, Open: 1}, Server{Requests: 1, Answered: 1, Failed: 1, Invalid: 1}, Outcomes{}},
	} {
		var tracker Tracker
		first := tracker.Add(c.first)
		got := tracker.Add(c.second)
		if first != (Outcomes{}) || got != c.want {
			t.Errorf("%s: %+v, then %+v", name, first, got)
		}
	}
}
