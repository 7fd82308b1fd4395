package hoststate

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/healthcheck"
	"rollcall/internal/model/pool"
)

// A Summary is what the registry and all load balancers say about one host of a service. Summaries can be compared.
type Summary struct {
	// Name is its key below the service's prefix.
	Name string
	// Machine is the id by which its machine is drained.
	Machine string
	// Addr is empty if neither the entry nor a load balancer tells it.
	Addr string
	// State is what the registry asks for, or why it asks for nothing. People see [Summary.Word].
	State string
	// Traffic is what the load balancers do with it together. It is empty without any.
	Traffic State
	// Since is when the entry got its value, when the host was drained, or when its heartbeats stopped; zero for unknown.
	Since time.Time
	// Weight is 0 for a host without an entry that can be used.
	Weight int
	Zone   string
	// Left is the time until its entry expires if no heartbeat comes; 0 is never.
	Left time.Duration
	// ServedBy says which load balancers send it requests.
	ServedBy string
	Note     string
	// Rejection is why its entry cannot be used; empty if it can.
	Rejection pool.Reason
	// Check is why its own health check, or else that of a load balancer, has failed; empty for unknown.
	Check string
	// Fails is true if some load balancer sends it no requests, because it fails the check there.
	Fails bool
	// IsBusy is true if its check times out or gets 429, and a load balancer takes that for overload.
	IsBusy bool
	// IsHung is true if it stays in service although it hangs.
	IsHung bool
	// IsOutlier is true if its only fault is that some load balancer has lowered its weight. Note says why.
	IsOutlier bool
	// IsSilent is true if its heartbeats have stopped, and nobody has announced that.
	IsSilent bool
	// IsDrained is true if an operator has drained it, or its machine leaves.
	IsDrained bool
	// IsLoopback is true if it listens only on the loopback of the machine at Addr.
	IsLoopback bool
}

// Summarize returns the hosts of the service at a time, sorted by name.
func (s *Service) Summarize(now time.Time) []Summary {
	addrs := map[string][]netip.AddrPort{} // as load balancers have them, the latest last
	for b := range s.Reporting {
		for name, addr := range b.Addresses {
			addrs[name] = append(b.AppendAddresses(addrs[name], name), addr)
		}
	}
	names := slices.Concat(slices.Collect(maps.Keys(s.Entries)), s.Drained, slices.Collect(maps.Keys(addrs)), slices.Collect(maps.Keys(s.Missing)))
	slices.Sort(names)
	all := make([]Summary, 0, len(s.Entries))
	for _, name := range slices.Compact(names) {
		if h := s.summarize(name, addrs[name], now); h.State != WordGone || h.ServedBy != "" || h.Note != "" {
			all = append(all, h)
		}
	}
	return all
}

func (s *Service) summarize(name string, addrs []netip.AddrPort, now time.Time) Summary {
	h := Summary{Name: name, Machine: drain.Machine(name, ""), State: WordGone}
	if entry, there := s.Entries[name]; there {
		h.addEntry(entry)
	}
	h.Addr = presentAddress(h.Addr, addrs)
	if h.addBalancers(s.Balancers); h.Check == "" {
		h.Check = s.FailedCheckOf(&h)
	}
	if mark, isDrained := s.drainOf(name, now); isDrained {
		h.addDrain(mark)
	} else if last, isMissing := s.Missing[name]; isMissing {
		h.addLoss(last)
	}
	if h.State == WordUp && h.Note == "" {
		h.Note = DescribeOutliers(s.Balancers, name)
		h.IsOutlier = h.Note != ""
	}
	return h
}

// presentAddress returns the address of an entry, which may be empty. Load balancers supply what it lacks: the port, or the IP address
// for a DNS name. They may also still have a previous address of the host.
func presentAddress(ofEntry string, atBalancers []netip.AddrPort) string {
	if _, err := netip.ParseAddrPort(ofEntry); err == nil {
		return ofEntry
	}
	ip, _ := netip.ParseAddr(ofEntry) // A DNS name has none.
	for _, addr := range slices.Backward(atBalancers) {
		if !ip.IsValid() || addr.Addr() == ip {
			return addr.String()
		}
	}
	return ofEntry
}

func (h *Summary) addEntry(e Entry) {
	h.Left, h.Since = e.Left, e.Since
	s, addr, err := ParseAddress(e.Value)
	if err == nil {
		h.Addr, h.Machine, err = addr, drain.Machine(h.Name, s.InstanceID), pool.CheckKey(h.Name)
	}
	if rejected, is := errors.AsType[*pool.RejectError](err); is {
		h.reject(rejected.Reason)
		return
	}
	h.IsLoopback = s.Loopback.IsValid()
	if h.State, h.Weight, h.Zone = string(s.State), s.Weight, s.Zone; s.State == pool.Down {
		h.Check = FailedCheck(e.Value)
	}
	if e.Rival != "" && e.Rival != addr {
		h.Note = "conflicting registration: another machine, " + e.Rival + ", uses the same name and gets no requests"
	}
}

func (h *Summary) reject(reason pool.Reason) {
	h.State, h.Rejection, h.Note = WordRejected, reason, cmp.Or(reason.Help(), string(reason))
}

func (h *Summary) addLoss(last Missing) {
	_, addr, _ := ParseAddress(last.Value) // Only a valid value makes a host.
	h.IsSilent, h.Since, h.Addr = true, last.Since, cmp.Or(h.Addr, addr)
	if h.State == WordGone {
		h.State = WordMissing
	}
}

func (h *Summary) addDrain(mark drain.Mark) {
	if h.State == WordUp || h.State == WordDrain {
		h.State = string(mark.State())
	}
	h.IsDrained, h.Note, h.Since = true, mark.String(), mark.At
}

// addBalancers adds what the load balancers do with the host.
func (h *Summary) addBalancers(all []Balancer) {
	host := Host{Key: h.Name, Addrs: h.Addrs()}
	var users users
	var rejection pool.Reason
	isServed, failsOpen := false, false
	check := healthcheck.Classify(h.Check)
	for i := range all {
		b := &all[i]
		v := b.Of(host)
		users.add(b, v, h)
		rejection, h.Traffic = cmp.Or(rejection, b.Rejected[h.Name]), h.Traffic.Join(v.State())
		if b.Has(h.Name) {
			isServed, h.Note = true, cmp.Or(h.Note, b.IgnoredChecks)
		}
		failsOpen = failsOpen || v == Verdict{Reason: FailsOpen}
		h.addFailure(b, v)
	}
	if rejection == pool.ReasonLoopback && slices.ContainsFunc(all, func(b Balancer) bool { return !b.Excludes(h.Name) }) {
		rejection = "" // The one on its machine may be silent.
	}
	switch {
	case h.State == WordGone && isServed:
		h.State = WordHeld
	case h.State == WordUp && !isServed && rejection != "":
		h.reject(rejection)
	case failsOpen && h.State == WordDown && h.hangs(all, check):
		h.State = WordHeld
		h.Note = "hangs, and answers neither requests nor its health check"
		h.IsHung = true
	case failsOpen && h.State == WordDown && check.MayBeBusy():
		h.State = WordHeld
		h.Note = "too busy for its health check, but it keeps its requests"
		h.IsBusy = true
	case failsOpen && (h.State == WordDown || h.State == WordDrain):
		h.State, h.Note = WordHeld, "its entry has state "+h.State+", but too few other hosts are healthy"
	}
	h.ServedBy = users.String()
}

// addFailure adds that the host is unhealthy at a load balancer, if it is.
func (h *Summary) addFailure(b *Balancer, v Verdict) {
	switch {
	case v.Reason == Dead:
		h.Note = b.Balancer() + " " + v.String()
	case v.State() != Unhealthy || v.As != "":
		return
	case v.Reason == Unreachable && h.State != WordUp: // It is down already, or lbsync removes it by itself.
		return
	case v.Reason == Unreachable:
		h.Check = cmp.Or(h.Check, "nginx cannot connect")
		fallthrough
	default:
		h.Note = cmp.Or(h.Note, "fails the health check of "+b.Balancer())
	}
	h.Fails = true
}

// users are the names of the load balancers that may send requests to a host, and of the others.
type users struct {
	with, without []string
	plain         int // of with: those that simply serve it
}

func (u *users) add(b *Balancer, v Verdict, h *Summary) {
	switch state, name := v.State(), b.Balancer(); {
	case state == None, v.Reason == UnknownKeys, v.Reason == Dead, h.State == WordGone && !b.Lists(Host{Key: h.Name}):
		u.without = append(u.without, name)
	case state == Active && b.Has(h.Name):
		u.with = append(u.with, name)
		u.plain++
	case b.Stopped:
		u.with = append(u.with, name+" (not running)")
	case state == Active || state == Draining:
		u.with = append(u.with, name+" ("+v.String()+")")
	default:
		u.with = append(u.with, name+" ("+v.Word()+")")
	}
}

// String names those that send requests, or the others if they are fewer.
func (u *users) String() string {
	switch {
	case u.plain < len(u.with) || len(u.with) < 3 || len(u.with) <= len(u.without):
		return strings.Join(u.with, ", ")
	case len(u.without) == 0:
		return fmt.Sprintf("all %d", len(u.with))
	}
	return "all but " + strings.Join(u.without, ", ")
}
