package traffic

// Outcomes are what has become of an HTTP server's requests between two readings. Each attempt counts as a request, and has one outcome.
type Outcomes struct {
	// Balanced were sent there because of its weight, and Pinned because their clients stick to it.
	Balanced, Pinned int
	Answered, Failed int
	// Rejected is the part of Answered with a 4xx.
	Rejected int
	// Waiting have no outcome yet, however old they are. Open WebSockets and downloads have had their answers.
	Waiting int
}

// A Tracker turns the readings of one HTTP server into outcomes. The zero value is ready for use.
type Tracker struct {
	latest  Server
	meter   serverMeter
	started bool
}

// Add takes a reading. The first one has no outcomes.
func (t *Tracker) Add(s Server) Outcomes {
	before := t.latest
	t.latest = s
	if !t.started || s.Requests < before.Requests {
		t.started = true
		t.meter = serverMeter{}
		return Outcomes{}
	}
	grown := s.since(before)
	grown.Answered += t.meter.upgraded(grown, grown.Informational)
	grown = grown.withoutTruncated()
	unanswered := max(0, t.meter.waiting+grown.Requests-grown.Answered)
	failed, _ := t.meter.settle(grown, before.Open)
	failed = min(failed, unanswered)
	balanced := min(max(0, s.Balanced-before.Balanced), grown.Requests)
	rejected := max(0, min(s.Rejected-before.Rejected, grown.Answered))
	return Outcomes{
		Balanced: int(balanced), Pinned: int(grown.Requests - balanced), Answered: int(max(0, grown.Answered)),
		Failed: int(failed), Rejected: int(rejected), Waiting: int(t.meter.waiting),
	}
}

// withoutTruncated leaves out the failures amid an answer. By then the client knows its host, and can provoke them.
func (s Server) withoutTruncated() Server {
	s.Failed -= s.Truncated
	s.Invalid -= s.Truncated
	s.Truncated = 0
	return s
}
