package traffic

import "time"

// HostFault is what the page and the commands say about a host that is [Host.Failing].
const HostFault = "in service, but most requests sent there fail"

// A Symptom is what sets an outlier apart from the other hosts of its service. Readers take one that they do not know for [Errors].
type Symptom string

// The symptoms.
const (
	Errors Symptom = "errors" // It answers with a 5xx, or its connections fail.
	Delays Symptom = "delays" // It answers much later, or never.
)

// A serverMeter follows the counters of one host.
type serverMeter struct {
	waiting          int64
	presumed         int64 // open requests whose 1xx was taken for an upgrade
	requests, failed int64 // in the window
	suspicion        suspicion
	check            string // the latest [Server.Check] that was complete
}

// upgraded returns how many requests have been answered with 101, up to most. Each request has one outcome, so a 1xx counts only for one without another.
// The result is negative if the final responses to earlier ones have shown that their 1xx was interim.
func (m *serverMeter) upgraded(grown Server, most int64) int64 {
	withoutOutcome := m.waiting + grown.Requests - grown.Answered - grown.leastFailed() + grown.Truncated
	n := max(min(grown.Informational, withoutOutcome, most), -m.presumed)
	m.presumed = min(m.presumed+n, grown.Open)
	return n
}

// leastFailed is how many attempts have failed at least.
func (s Server) leastFailed() int64 {
	return s.Failed - s.Invalid + max(s.Invalid+s.Truncated+1, s.Retries)/2
}

// settle takes what an HTTP server has counted since a reading at which some requests were open. It updates how many wait, and returns how
// many attempts have failed, and how many their clients have given up.
func (m *serverMeter) settle(grown Server, wereOpen int64) (failed, abandoned int64) {
	// The counters only give bounds. Within them, an attempt has failed unless it was answered or is sure to wait. An error in the other
	// direction would take a WebSocket for a request that hangs.
	least, most := grown.leastFailed(), grown.Failed+grown.Retries
	unanswered := max(0, m.waiting+grown.Requests-grown.Answered)
	surelyWaiting := max(0, m.waiting+grown.Open-wereOpen-grown.Answered-grown.Failed)
	failed = min(max(unanswered-surelyWaiting, least), most)
	unanswered = max(0, unanswered-failed)
	abandoned = min(unanswered, grown.Aborted)
	m.waiting = min(unanswered-abandoned, grown.Open)
	return failed, abandoned
}

// A suspicion decides whether a host fails most of its requests. It begins with a failure, and is judged in periods that last recent and have
// minFailures failures or answers. A period may outlast the window, because one host of many gets few requests.
type suspicion struct {
	since            time.Time // the start of the period
	answered, failed int64     // in the period
	failedAt         time.Time
	confirmed        bool
}

// add takes the outcomes since the previous reading.
func (s *suspicion) add(now time.Time, answered, failed int64) {
	if now.Sub(s.failedAt) >= window {
		*s = suspicion{since: now}
	}
	if failed > 0 {
		s.failedAt = now
	}
	s.answered, s.failed = s.answered+answered, s.failed+failed
	isDue := now.Sub(s.since) >= recent && max(s.answered, s.failed) >= minFailures
	switch {
	case s.answered >= s.failed && (isDue || !s.confirmed):
		*s = suspicion{}
	case !isDue:
	case s.confirmed, failed > answered && exceeds(s.failed, s.answered, outageShare): // A burst that has passed confirms nothing.
		*s = suspicion{since: now, failedAt: s.failedAt, confirmed: true}
	case answered+failed > 0:
		*s = suspicion{}
	}
}
