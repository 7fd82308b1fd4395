package traffic

import (
	"context"
	"fmt"
	"hash/crc32"
	"maps"
	"time"
)

// A node keeps each changed value in the history that also has the reports, so changes have a budget, counted in time. An unchanged value is
// a heartbeat and leaves no trace there.
const (
	// A change costs its share of bytesPerMinute, and minCost at least.
	bytesPerMinute = 8 << 10
	minCost        = 30 * time.Second
	// New figures may be written while no more than credit is owed, and minGap apart unless they have the first requests.
	// With a larger debt they come at half the rate, which pays it off. A problem that begins or ends has urgentCredit.
	credit       = time.Minute
	urgentCredit = 8 * time.Minute
	minGap       = 10 * time.Second
	// hostCredit is for a host that begins or ceases to fail. One that flaps leaves credit for an outage.
	hostCredit = urgentCredit / 2

	// renewAfter leaves time for a heartbeat that fails.
	renewAfter = TTL / 4
	// maxRetry is the longest pause after failures, as when access rules refuse the key.
	maxRetry = time.Minute
)

// Put writes a value into the registry.
type Put func(ctx context.Context, key, value string, ttl time.Duration) error

// A Publisher keeps the summary of one balancer in the registry, at a bounded cost. The zero value is ready for use.
type Publisher struct {
	key      string
	text     string             // that the registry has accepted last; empty for none
	problems map[string]problem // of that text, by service
	failing  map[string]bool    // the failing hosts of that text, and whether each is an outlier
	wasIdle  bool               // whether that text has no requests

	changedAt, paidUntil time.Time
	next                 time.Time     // of the next heartbeat or retry
	retry                time.Duration // 0 unless the latest write has failed
}

// Key is where a summary is written, below the directory of the reports. It has the shape of a report's key, which is all that access rules
// allow a balancer to write.
func (s Summary) Key(root string) string {
	return fmt.Sprintf("%s/%s.%08x", Dir(root), s.Name, crc32.ChecksumIEEE([]byte(s.Config+"\x00"+s.Member)))
}

// Publish writes a summary if the budget allows it, and else renews the previous one when that is due. Call it every few seconds.
func (p *Publisher) Publish(ctx context.Context, now time.Time, put Put, root string, s Summary) error {
	if p.retry > 0 && now.Before(p.next) {
		return nil
	}
	if key := s.Key(root); key != p.key {
		p.key, p.text = key, ""
	}
	text, problems, failing, owed := p.text, s.problems(), s.failingHosts(), p.paidUntil.Sub(now)
	isUrgent := text == "" || !maps.Equal(problems, p.problems)
	limit := urgentCredit
	if len(problems) < len(p.problems) { // The size of a summary must not prolong a problem.
		limit += costOf(p.text) - minCost
	}
	age := now.Sub(p.changedAt)
	isDue := owed <= credit && (age >= minGap || p.wasIdle && !s.isIdle()) || age >= 2*costOf(p.text)
	switch {
	case isUrgent && owed <= limit, !maps.Equal(failing, p.failing) && owed <= hostCredit, isDue:
		text = s.Text()
	case isUrgent && len(p.problems) == 0:
		p.text = "" // It says that all is well, which is not true any more. Let it expire.
		return nil
	}
	if text == p.text && now.Before(p.next) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, renewAfter)
	defer cancel()
	if err := put(ctx, p.key, text, TTL); err != nil {
		p.retry = min(max(2*p.retry, time.Second), maxRetry)
		p.next = now.Add(p.retry)
		return err
	}
	if text != p.text {
		p.text, p.problems, p.failing, p.changedAt = text, problems, failing, now
		p.wasIdle = s.isIdle()
		p.paidUntil = now.Add(max(owed, 0) + costOf(text))
	}
	p.next, p.retry = now.Add(renewAfter), 0
	return nil
}

func costOf(text string) time.Duration {
	return max(minCost, time.Duration(len(text))*time.Minute/bytesPerMinute)
}

// Failing reports whether the latest write has failed.
func (p *Publisher) Failing() bool { return p.retry > 0 }

func (s Summary) isIdle() bool {
	for _, one := range s.Services {
		if one.Requests > 0 {
			return false
		}
	}
	return true
}

// A problem is what readers need to know of a service immediately.
type problem struct {
	verdict    Verdict
	isLeftOver bool
}

func (s Summary) problems() map[string]problem {
	found := map[string]problem{}
	if s.Mismatch != (Mismatch{}) {
		found[""] = problem{verdict: Failing} // No service has that name.
	}
	for name, one := range s.Services {
		if one.Verdict.IsOutage() || one.Verdict == Degraded {
			found[name] = problem{one.Verdict, one.LeftOver}
		}
	}
	return found
}

func (s Summary) failingHosts() map[string]bool {
	found := map[string]bool{}
	for name, one := range s.Services {
		for _, addr := range one.failingHosts() {
			found[name+" "+addr.String()] = one.Hosts[addr].Outlier != ""
		}
	}
	return found
}
