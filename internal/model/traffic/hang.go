package traffic

import (
	"cmp"
	"net/netip"
	"time"

	"rollcall/internal/model/healthcheck"
)

// This file has the rule that tells busy from hung, for lbsync's decisions and for the status alike. A check waits in the same queue as the
// visitors, so its time-out does not tell. A host is busy while it answers somebody. It hangs if it keeps somebody waiting for
// [serviceMeter.hangLimit], and answers nobody meanwhile. The same goes for a whole service.

const (
	hangTime = 15 * time.Second
	// minWaiting requests must wait for a service to hang although its checks pass.
	minWaiting = 3
	// A reload hides the requests that wait, so they count for hiddenWait.
	hiddenWait = 20 * time.Second
	// checkTimeout is how long a check has usually waited when it times out.
	checkTimeout = 2 * time.Second
	// A host is [Progressing] for progressTime after an answer.
	progressTime = 5 * time.Second
	// HAProxy counts the bytes of an open response every 5 seconds, so a download shows within sendingTime. It adds at least
	// downloadBytes, which the pings of a WebSocket or an event stream do not.
	sendingTime   = 10 * time.Second
	downloadBytes = 4 << 10
)

// Progress is what the requests say about a host whose check times out. Greater is better, and zero is unknown.
type Progress int

// The degrees of progress.
const (
	// Hung lasts until the host answers a request or its check, because it may get no more requests.
	Hung Progress = iota + 1
	// Pausing has answered nobody lately, and may still be busy with long requests.
	Pausing
	// Progressing answers requests.
	Progressing
)

// Hangs reports whether a host with a failed check hangs. If nothing is counted for it, the check's own long wait decides.
func (p Progress) Hangs(check healthcheck.Failure) bool {
	return p == Hung || p == 0 && check == healthcheck.Unresponsive
}

// hangLimit returns how long the service, or one of its hosts, may answer nobody. sentAt is when it last sent downloads. They may occupy
// all workers, but they can also continue beside a deadlock.
func (s *serviceMeter) hangLimit(now, sentAt time.Time) time.Duration {
	limit := max(hangTime, cmp.Or(s.latest.ResponseTimeout, 2*s.responseTime))
	if now.Sub(sentAt) < sendingTime {
		return max(limit, healthcheck.HangTime)
	}
	return limit
}

// sendsDownloads reports whether the responses that had begun before a reading have grown as downloads do. Error pages count as bytes too.
func sendsDownloads(grown Server, waiting int64) bool {
	responses := grown.Open - waiting
	return responses > 0 && grown.Answered+grown.Failed == 0 && grown.Sent >= responses*downloadBytes
}

// followHang finds out whether the service hangs. That holds until the next answer, or until no request waits.
func (s *serviceMeter) followHang(one sample) {
	s.abandoned += one.abandoned
	if s.waiting+one.abandoned > 0 {
		s.waitsUntil = one.to
	}
	if one.hasDownloads {
		s.sentAt = one.to
	}
	if one.answered > 0 || one.to.Sub(s.waitsUntil) >= s.rhythm.quiet() {
		s.abandoned = 0
		s.stuck = time.Time{}
		s.hangs = false
	}
	switch {
	case s.waiting+s.abandoned < minWaiting:
		s.stuck = time.Time{}
	case s.stuck.IsZero():
		s.stuck = one.to
	case one.to.Sub(s.stuck) >= s.hangLimit(one.to, s.sentAt):
		s.hangs = true
	}
}

// A stall follows a host while its check times out.
type stall struct {
	check healthcheck.Failure
	// checkSince and requestsSince are since when the check and some request have waited, while the host has answered nobody.
	checkSince, requestsSince time.Time
	answeredAt, sentAt        time.Time
	progress                  Progress
}

// A stallSample is what a host with a timed-out check has done since the previous reading, at all servers with its address.
type stallSample struct {
	check healthcheck.Failure
	// unanswered requests still wait, or have ended without an answer.
	answered, unanswered int64
	hasDownloads         bool
}

// addProgress takes what a server has counted.
func (one *sample) addProgress(grown Server, waiting int64) {
	hasDownloads := sendsDownloads(grown, waiting)
	one.hasDownloads = one.hasDownloads || hasDownloads
	if !grown.Timeout.IsTimeout() {
		return
	}
	if one.stalls == nil {
		one.stalls = map[netip.AddrPort]stallSample{}
	}
	host := one.stalls[grown.Addr]
	host.check = grown.Timeout
	host.answered += grown.Answered
	host.hasDownloads = host.hasDownloads || hasDownloads
	host.unanswered += max(waiting, grown.Requests-grown.Answered)
	one.stalls[grown.Addr] = host
}

func newStall(now time.Time, first stallSample) *stall {
	t := &stall{checkSince: now.Add(-checkTimeout)}
	if first.check == healthcheck.Unresponsive {
		t.checkSince = now.Add(-healthcheck.HangTime)
	}
	if first.unanswered > 0 {
		t.requestsSince = t.checkSince
	}
	return t
}

func (t *stall) add(now time.Time, one stallSample) {
	hasAnsweredCheck := t.check.IsUnanswered() && !one.check.IsUnanswered()
	if one.answered > 0 || hasAnsweredCheck {
		*t = stall{checkSince: now, answeredAt: now}
	}
	if one.hasDownloads {
		t.sentAt = now
	}
	if one.unanswered > 0 && t.requestsSince.IsZero() {
		t.requestsSince = now
	}
	if one.unanswered == 0 && !one.check.IsUnanswered() { // Nobody waits.
		t.requestsSince = time.Time{}
	}
	t.check = one.check
}

// followStalls judges the hosts whose checks time out, and forgets all others.
func (s *serviceMeter) followStalls(one sample) {
	s.stalls = keepKeys(s.stalls, one.stalls)
	for addr, host := range one.stalls {
		if s.stalls[addr] == nil {
			s.stalls[addr] = newStall(one.to, host)
		}
		t := s.stalls[addr]
		t.add(one.to, host)
		switch {
		case t.progress == Hung || s.isOverdue(one.to, t):
			t.progress = Hung
		case one.to.Sub(t.answeredAt) < progressTime:
			t.progress = Progressing
		default:
			t.progress = Pausing
		}
	}
}

// isOverdue reports whether a host has kept somebody waiting for too long. One of many hosts gets few requests, so its check counts only
// while the other hosts answer nobody either.
func (s *serviceMeter) isOverdue(now time.Time, t *stall) bool {
	limit := s.hangLimit(now, t.sentAt)
	othersAnswer := now.Sub(s.answeredAt) < hangTime
	if othersAnswer { // They can take its requests, however long those may last.
		limit = min(limit, healthcheck.HangTime)
	}
	isLongAgo := func(since time.Time) bool { return now.Sub(since) >= limit }
	byService := s.hangs && isLongAgo(t.answeredAt) // A slow agent reports the time-out late.
	byRequests := !t.requestsSince.IsZero() && isLongAgo(t.requestsSince)
	byCheck := t.check.IsUnanswered() && isLongAgo(t.checkSince) && isLongAgo(s.answeredAt)
	return byService || byRequests || byCheck
}

// Progress returns that of a service's hosts whose checks time out; nil if there is no current reading.
func (m *Meter) Progress(now time.Time, service string) map[netip.AddrPort]Progress {
	s := m.services[service]
	if s == nil || !m.isCurrent(now) {
		return nil
	}
	hosts := make(map[netip.AddrPort]Progress, len(s.stalls))
	for addr, t := range s.stalls {
		hosts[addr] = t.progress
	}
	return hosts
}
