package traffic

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

// A mismatch is a problem once it was seen in minSightings readings that span minMismatch. A scanner tries the PROXY protocol only once.
// It ends after minAdmitted valid requests without a further sighting, or after mismatchTTL, which covers two slow health checks.
const (
	minSightings = 3
	minMismatch  = 10 * time.Second
	minAdmitted  = 5
	mismatchTTL  = 70 * time.Second
)

// A Mismatch says that a frontend and a proxy in front of it disagree on the PROXY protocol, so that no request passes.
type Mismatch struct {
	Frontend string `json:"frontend"`
	// Sender is one of the proxies.
	Sender netip.Addr `json:"sender"`
	// IsExpected is true if the frontend expects the header and gets none, and false if it gets one that it does not expect.
	IsExpected bool `json:"expected,omitempty"`
}

// A Frontend is what a balancer has counted for one that speaks HTTP.
type Frontend struct {
	// Admitted are valid requests, whatever their answer. Refused are invalid requests, and connections that have failed before their first
	// one. Scanners and TCP health checks are among those, so the number alone proves nothing.
	Admitted, Refused int64
	// Missing is the latest request without the PROXY header that it expects, and Unexpected the latest with one that it does not expect.
	// Both may be left out unless [Frontend.RefusesMost].
	Missing, Unexpected Refusal
}

// A Refusal is a request that the balancer has recorded.
type Refusal struct {
	// ID tells it from earlier ones; empty for none.
	ID     string
	Sender netip.Addr
}

// RefusesMost reports whether it has refused more than it has admitted since an earlier reading.
func (f Frontend) RefusesMost(before Frontend) bool {
	return f.Refused-before.Refused > max(0, f.Admitted-before.Admitted)
}

type frontendMeter struct {
	latest              Frontend
	missing, unexpected refusalStreak
}

func (m *frontendMeter) add(now time.Time, f Frontend) {
	hasRestarted := f.Admitted < m.latest.Admitted || f.Refused < m.latest.Refused/2 // Refused has handshakes that may still succeed.
	if hasRestarted {
		*m = frontendMeter{}
	}
	m.missing.expire(now, f.Admitted)
	m.unexpected.expire(now, f.Admitted)
	if f.RefusesMost(m.latest) {
		m.missing.add(now, f.Missing, f.Admitted)
		m.unexpected.add(now, f.Unexpected, f.Admitted)
	}
	m.latest = f
}

// A refusalStreak is a series of sightings with hardly a valid request between them.
type refusalStreak struct {
	id          string     // of the latest refusal
	sender      netip.Addr // of the first, so that the problem's text stays
	sightings   int
	first, last time.Time
	admitted    int64 // the frontend's counter at the last one
}

func (s *refusalStreak) expire(now time.Time, admitted int64) {
	if admitted-s.admitted >= minAdmitted || now.Sub(s.last) > mismatchTTL {
		*s = refusalStreak{id: s.id}
	}
}

func (s *refusalStreak) add(now time.Time, r Refusal, admitted int64) {
	if r.ID == "" || r.ID == s.id {
		return
	}
	if s.sightings == 0 {
		s.first = now
		s.sender = r.Sender
	}
	s.id = r.ID
	s.sightings++
	s.last = now
	s.admitted = admitted
}

func (s *refusalStreak) isProblem() bool {
	return s.sightings >= minSightings && s.last.Sub(s.first) >= minMismatch
}

func (m *Meter) addFrontends(now time.Time, frontends map[string]Frontend) {
	m.frontends = keepKeys(m.frontends, frontends)
	for name, f := range frontends {
		if m.frontends[name] == nil {
			m.frontends[name] = &frontendMeter{latest: f}
		}
		m.frontends[name].add(now, f)
	}
}

// Mismatch returns why a frontend refuses all requests, or the zero value.
func (m *Meter) Mismatch() Mismatch {
	for _, name := range slices.Sorted(maps.Keys(m.frontends)) {
		switch f := m.frontends[name]; {
		case f.missing.isProblem():
			return Mismatch{Frontend: name, Sender: f.missing.sender, IsExpected: true}
		case f.unexpected.isProblem():
			return Mismatch{Frontend: name, Sender: f.unexpected.sender}
		}
	}
	return Mismatch{}
}
