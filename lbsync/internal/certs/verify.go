package certs

import (
	"context"
	"crypto/x509"
	"maps"
	"slices"
	"time"

	"rollcall/internal/model/https"
)

const (
	// sweepAge is the age at which a sighting is repeated without a reason.
	sweepAge = 10 * time.Minute
	// sweepSize limits the handshakes of a round that only confirm what was seen. nginx has a new process after each change of a host.
	sweepSize = 20
	// sweepGap is the time between such rounds while names are left.
	sweepGap = time.Second
)

// A sighting is what a visitor of one name has got.
type sighting struct {
	// leaf is nil for nothing.
	leaf      *x509.Certificate
	validity  https.Validity
	id        string
	isForeign bool

	premise premise
	process string
	at      time.Time
	// wrongSince is zero if it is as planned.
	wrongSince time.Time
}

// A premise is what was planned and said about a name. Its change calls for a handshake.
type premise struct {
	id                                string
	isLoaded, isRunning, isConfigured bool
}

// A verifier finds out by handshakes what a load balancer serves.
type verifier struct {
	sightings map[https.Name]sighting
	// own are the IDs of all files so far, so that a previous certificate does not pass for the operator's.
	own map[string]bool
	// pause is the time until more handshakes are due.
	pause time.Duration
}

func newVerifier() *verifier {
	return &verifier{sightings: map[https.Name]sighting{}, own: map[string]bool{}, pause: sweepAge}
}

// verify looks at each name that has changed or was wrong, and at some of the others.
func (v *verifier) verify(ctx context.Context, sites map[https.Name]plannedSite, outcome Outcome) {
	urgent, old := v.due(sites, outcome)
	v.pause = sweepAge
	visitor := newVisitor(outcome.Listeners)
	confirmed := 0
	for i, name := range slices.Concat(urgent, old) {
		if confirmed == sweepSize {
			v.pause = sweepGap
			break
		}
		next := v.look(ctx, visitor, name, sites[name], outcome)
		if ctx.Err() != nil {
			return
		}
		if i >= len(urgent) && next.id == v.sightings[name].id {
			confirmed++
		}
		v.sightings[name] = next
	}
	for _, s := range v.sightings {
		if s.isWrong() && !s.isStuck() {
			v.pause = min(v.pause, max(time.Until(s.retryAt()), minRetry))
		}
	}
}

func (s sighting) isWrong() bool { return !s.wrongSince.IsZero() }

// isStuck reports whether it has been wrong for longer than an installation takes.
func (s sighting) isStuck() bool { return s.isWrong() && s.at.Sub(s.wrongSince) >= faultDelay }

// retryAt doubles the pause after each wrong sighting.
func (s sighting) retryAt() time.Time {
	return s.at.Add(min(max(s.at.Sub(s.wrongSince), minRetry), sweepAge))
}

func premiseOf(site plannedSite, outcome Outcome) premise {
	return premise{
		id: site.file.id, isLoaded: outcome.Loaded[site.file.Name], isRunning: outcome.Process != "", isConfigured: outcome.IsConfigured,
	}
}

// due returns the names that need a handshake now, and those whose sightings are old, the oldest first.
func (v *verifier) due(sites map[https.Name]plannedSite, outcome Outcome) (urgent, old []https.Name) {
	now := time.Now()
	maps.DeleteFunc(v.sightings, func(name https.Name, _ sighting) bool {
		_, isPlanned := sites[name]
		return !isPlanned
	})
	for name, site := range sites {
		v.own[site.file.id] = true
		s, isSeen := v.sightings[name]
		isReloaded := s.process != outcome.Process
		isRetryDue := s.isWrong() && (isReloaded || !now.Before(s.retryAt()))
		switch {
		case !isSeen || s.premise != premiseOf(site, outcome) || isRetryDue && !s.isStuck():
			urgent = append(urgent, name)
		case isReloaded || isRetryDue || now.Sub(s.at) >= sweepAge:
			old = append(old, name)
		}
	}
	slices.SortFunc(old, func(a, b https.Name) int { return v.sightings[a].at.Compare(v.sightings[b].at) })
	return urgent, old
}

func (v *verifier) look(ctx context.Context, visitor *visitor, name https.Name, site plannedSite, outcome Outcome) sighting {
	previous := v.sightings[name]
	s := sighting{premise: premiseOf(site, outcome), process: outcome.Process, at: time.Now()}
	chain, isProof := visitor.visit(ctx, name)
	if s.premise.isLoaded && (!isProof || v.isCompleted(chain, site.file)) {
		chain = site.file.Chain
	}
	if len(chain) > 0 {
		s.leaf = chain[0]
		s.validity = https.ValidityOf(chain, nil)
		s.id = https.IDOf(chain)
		mayBePrevious := outcome.ReloadReason != "" || outcome.Refused[site.file.Name] != "" // An earlier lbsync may have installed it.
		s.isForeign = !v.own[s.id] && (!mayBePrevious || previous.isForeign)
	}
	// While nginx reloads, old and new workers accept connections, so one handshake does not speak for the next.
	isReloading := outcome.ReloadReason != "" && !s.premise.isLoaded && previous.premise == s.premise && !previous.isStuck()
	switch {
	case s.id == site.file.id && isReloading && previous.isWrong():
		previous.process = s.process
		previous.at = s.at
		return previous
	case s.id == site.file.id || s.isForeign:
	case !previous.isWrong() || previous.premise != s.premise:
		s.wrongSince = s.at
	default:
		s.wrongSince = previous.wrongSince
	}
	return s
}

// isCompleted reports whether a chain is a file's, to which the load balancer has added a CA or from which it has omitted one.
func (v *verifier) isCompleted(chain []*x509.Certificate, f file) bool {
	return len(chain) > 0 && chain[0].Equal(f.leaf()) && !v.own[https.IDOf(chain)]
}
