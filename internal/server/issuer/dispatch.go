package issuer

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"rollcall/internal/model/https"
)

const (
	// A node runs parallelJobs attempts. Those that take longer than slowJob make room for others, up to maxJobs.
	parallelJobs = 3
	slowJob      = 2 * time.Second
	maxJobs      = 16

	loginTimeout = 10 * time.Second
)

// A sighting says since when a node has seen a situation, by its monotonic clock.
type sighting struct {
	situation
	since time.Time
}

// A session is the latest login.
type session struct {
	// identity is [view.identity] at the time, and ended is by the monotonic clock.
	identity string
	ended    time.Time
	account  acme.Account
	failure  failure
}

func (v *view) identity() string { return v.CA + " " + v.Email + " " + v.thumbprint }

// dispatch takes the schedule's next step for each name.
func (i *issuer) dispatch(ctx context.Context, v *view) {
	s := i.session.Load()
	var ready []facts
	for _, f := range i.gather(v, s) {
		if j := i.jobs[f.name]; j != nil {
			j.cancelIfObsolete(f)
			continue
		}
		switch next := f.next(); next.action {
		case wait:
			i.wakeIn(next.at.Sub(f.now))
		case record:
			i.record(v, f.name, next.order)
		case logIn:
			i.logIn(ctx, v)
		case attempt:
			ready = append(ready, f)
		}
	}
	for len(ready) > 0 && i.hasRoom() {
		first := slices.MinFunc(ready, byUrgency)
		ready = slices.DeleteFunc(ready, func(f facts) bool { return f.name == first.name })
		if !i.start(ctx, v, first, s.account) {
			return
		}
	}
}

// gather returns the facts of all names.
func (i *issuer) gather(v *view, s *session) []facts {
	local := time.Now()
	now := i.ca.now() // The session may have corrected the clock since the view was read.
	seen := map[https.Name]sighting{}
	var all []facts
	var advised []current
	for _, name := range v.names() {
		f := v.factsOf(name, i.Name)
		f.now = now
		f.current.advice = i.advisor.adviceFor(f.current.id)
		if f.exemption == "" && f.current.ca == v.CA && now.Before(f.current.end()) {
			advised = append(advised, f.current)
		}
		if s.identity == v.identity() {
			f.login = login{now.Add(s.ended.Sub(local)), s.failure}
		}
		seen[name] = i.seen[name].update(f.situation(), local)
		f.since = now.Add(seen[name].since.Sub(local))
		all = append(all, f)
	}
	i.seen = seen
	i.advisor.track(advised)
	return all
}

func (s sighting) update(present situation, now time.Time) sighting {
	if s.since.IsZero() || s.situation != present {
		return sighting{present, now}
	}
	return s
}

// byUrgency puts requests first, then renewals, and names that keep failing last. The ranks keep busy nodes at different names.
func byUrgency(a, b facts) int {
	class := func(f facts) int {
		switch {
		case f.isAsked():
			return 0
		case f.order().History.Failures > 0:
			return 3
		case f.current.leaf != nil:
			return 1
		}
		return 2
	}
	return cmp.Or(cmp.Compare(class(a), class(b)), cmp.Compare(a.rank(), b.rank()))
}

func (i *issuer) record(v *view, name https.Name, o https.Order) {
	isWritten := i.write(v, name.Key(https.OrdersDir), o.Text())
	if isWritten && o.Error != "" && o.Error != v.Orders[name].Error {
		i.Log.Warn("cannot order a certificate", "name", name, "error", o.Error, "cause", o.Cause)
	}
}

func (i *issuer) logIn(ctx context.Context, v *view) {
	if i.isLoggingIn.Load() {
		return
	}
	i.isLoggingIn.Store(true)
	i.spawn(func() {
		defer i.isLoggingIn.Store(false)
		bounded, cancel := context.WithTimeout(ctx, loginTimeout)
		defer cancel()
		account, err := i.ca.account(bounded, v.CA, v.Email, v.account.Key)
		if ctx.Err() != nil {
			return
		}
		why := explain(err, i.Name)
		previous := i.session.Swap(&session{v.identity(), time.Now(), account, why})
		if err != nil && cmp.Or(why.cause, why.words) != cmp.Or(previous.failure.cause, previous.failure.words) {
			i.Log.Warn("failed to log in to the CA", "ca", v.CA, "error", why.words, "cause", why.cause)
		}
		if err == nil && account.Location != v.AccountURL {
			i.storeAccountURL(v, account.Location)
		}
	})
}

// findAccount has one node log in while the account's URL is unknown, because a CAA record may need it before the first order.
func (i *issuer) findAccount(ctx context.Context, v *view) {
	s := i.session.Load()
	hasTried := s.identity == v.identity() && (time.Since(s.ended) < time.Hour || v.now.Before(s.failure.retryAt))
	if v.IsEnabled && v.CanOrder() && v.AccountURL == "" && !hasTried && ranked("", i.Name, v.alive, nil)[0] == i.Name {
		i.logIn(ctx, v)
	}
}

func (i *issuer) storeAccountURL(v *view, url string) {
	_, index := i.get(https.AccountURLKey)
	account := https.AccountURL{CA: v.CA, Thumbprint: v.thumbprint, URL: url}
	_ = i.swap(https.AccountURLKey, index, account.Text()) // The next login tries again.
}

// hasRoom reports whether another attempt can begin. If not, it asks for a pass when one may.
func (i *issuer) hasRoom() bool {
	young := 0
	for _, j := range i.jobs {
		if left := slowJob - time.Since(j.began); left > 0 {
			young++
			i.wakeIn(left)
		}
	}
	return young < parallelJobs && len(i.jobs) < maxJobs
}

func (i *issuer) forgetEndedJobs() {
	maps.DeleteFunc(i.jobs, func(_ https.Name, j *job) bool { return j.hasEnded.Load() })
}
