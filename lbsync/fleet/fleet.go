// Package fleet puts together what a registry has about the hosts of a service: their entries, what operators have drained, and the
// reports of the balancers. It has no network.
package fleet

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/fleet/hoststate"
	"rollcall/internal/fleet/traffic"
	"rollcall/lbsync/drain"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/reports"
)

// An Entry is what the registry has at the key of a host.
type Entry struct {
	Value string
	// Left is the time until it expires if no heartbeat comes; 0 is never.
	Left time.Duration
	// Since is when it got this value; zero for unknown.
	Since time.Time
	// Rival is the address of another machine that wants this key; empty for none.
	Rival string
}

// RivalInterval is how often a machine that wants the key of another one says so, in the field "rival" of that one's value.
const RivalInterval = time.Minute

// RivalIn returns the field "rival" of a value; empty if it has none.
func RivalIn(value string) string {
	var fields struct{ Rival string }
	if strings.Contains(value, `"rival"`) {
		_ = json.Unmarshal([]byte(value), &fields) // What is no JSON has no field.
	}
	return fields.Rival
}

// A Service is what the registry has about a service. The keys of the maps are below its prefix.
type Service struct {
	Entries map[string]Entry
	// Drained has the values of the keys by which operators drain hosts.
	Drained map[string]string
	// Machines has the values of the keys by which whole machines are drained, by their ids.
	Machines map[string]string
	// Expired has the entries that have ended without a word of their hosts and are missed. Since is the time of the last heartbeat.
	Expired map[string]Entry
	Reports []Report

	silent []Report // without hosts
}

// NewService returns a service without hosts.
func NewService() Service {
	return Service{Entries: map[string]Entry{}, Drained: map[string]string{}, Machines: map[string]string{}, Expired: map[string]Entry{}}
}

// AddMark takes over a key of [drain.Dir] if it drains a host of the service or a whole machine. The prefix is that of the service.
func (s Service) AddMark(prefix, key, value string) {
	drained := strings.TrimPrefix(key, drain.Dir)
	if name, ok := strings.CutPrefix(drained, strings.TrimSuffix(prefix, "/")+"/"); ok {
		s.Drained[name] = value
	}
	if id := drained[1:]; !strings.Contains(id, "/") {
		s.Machines[id] = value
	}
}

// A Report is that of a balancer, prepared for verdicts.
type Report struct {
	reports.Report
	// Traffic is what the balancer has counted for the service. It has no verdict if that is not known.
	Traffic traffic.Service

	balancer *hoststate.Balancer
}

// NewReport prepares a report.
func NewReport(r reports.Report) Report {
	return Report{Report: r, balancer: new(hoststate.NewBalancer(r))}
}

// AddBalancer adds one that reports, or one that is silent.
func (s *Service) AddBalancer(b hoststate.Balancer) {
	if r := (Report{Report: b.Report, balancer: &b}); b.Reports() {
		s.Reports = append(s.Reports, r)
	} else {
		s.silent = append(s.silent, r)
	}
}

// serves reports whether the balancer has a host in service, whatever its health.
func (r Report) serves(key string) bool { return r.balancer.Has(key) }

// IsFree reports whether every balancer has confirmed that a host is safe to stop.
func (s Service) IsFree(h Host) bool {
	host := h.forVerdicts()
	if entry, there := s.Entries[h.Key]; there {
		host.Hash = reports.ValueHash(entry.Value)
	}
	value, _ := s.markOf(h)
	mark := drain.Parse(value)
	host.Mark = mark.ID
	needsProof := mark.ID != "" && (host.Hash != "" || !hoststate.IsOldMark(mark.At, time.Now()))
	return len(s.Reports) > 0 && len(s.silent) == 0 && !slices.ContainsFunc(s.Reports, func(r Report) bool {
		_, met := r.balancer.Meets(host, hoststate.Gone)
		return !met || r.Member != "" && needsProof && !r.balancer.Proves(host)
	})
}

// markOf returns the value of the key that drains a host, or its machine.
func (s Service) markOf(h Host) (mark string, drained bool) {
	mark, drained = s.Drained[h.Key]
	if _, hasEntry := s.Entries[h.Key]; hasEntry && !drained {
		mark, drained = s.Machines[h.Machine]
	}
	return mark, drained
}

// The states of a host beside those that an entry asks for: up, drain and down.
const (
	// StateRejected is that of an entry that cannot be used.
	StateRejected = "rejected"
	// StateHeld is that of a host that gets requests although it has no entry, or one that wants none.
	StateHeld = "held"
	// StateGone is that of a host without an entry that a balancer still has, or that an operator has drained.
	StateGone = "gone"
	// StateMissing is that of a host whose heartbeats have stopped, and that gets no requests.
	StateMissing = "missing"
)

// A Host is a host of a service. Hosts can be compared.
type Host struct {
	// Key is below the service's prefix.
	Key string
	// Machine is the id by which the host's machine is drained.
	Machine string
	// Addr is empty if neither the entry nor a balancer tells it.
	Addr  string
	State string
	// Traffic is what the balancers do with it together: active, standby, unhealthy, draining, none or unknown. It is empty without any.
	Traffic string
	// Since is when the entry got its value, or when an operator has drained the host; zero for unknown.
	Since time.Time
	// Weight is 0 for a host without an entry that can be used.
	Weight int
	Zone   string
	// Left is the time until its entry expires if no heartbeat comes; 0 is never.
	Left time.Duration
	// Balancers says which balancers send it requests.
	Balancers string
	Note      string
	// Fails is true if some balancer sends the host no requests, because it fails its check.
	Fails bool
	// IsSilent is true if its heartbeats have stopped, and nobody has announced that.
	IsSilent bool
	// IsDrained is true if an operator has drained it, or its machine leaves.
	IsDrained bool
}

// Hosts returns the hosts of the service at a time, sorted by key.
func (s Service) Hosts(now time.Time) []Host {
	addrs := map[string]string{} // as balancers have them
	for _, r := range s.Reports {
		for key, addr := range r.balancer.Addresses {
			addrs[key] = addr.String()
		}
	}
	keys := slices.Concat(slices.Collect(maps.Keys(s.Entries)), slices.Collect(maps.Keys(s.Drained)), slices.Collect(maps.Keys(addrs)))
	keys = slices.AppendSeq(keys, maps.Keys(s.Expired))
	slices.Sort(keys)
	out, balancers := make([]Host, 0, len(s.Entries)), slices.Concat(s.Reports, s.silent)
	for _, key := range slices.Compact(keys) {
		h := Host{Key: key, Machine: drain.Machine(key, ""), State: StateGone}
		if entry, there := s.Entries[key]; there {
			h.read(entry)
		}
		mark, drained := s.markOf(h)
		h.Addr = cmp.Or(addrs[key], h.Addr)
		h.addBalancers(balancers)
		if drained {
			h.drain(drain.Parse(mark), now)
		}
		if last, expired := s.Expired[key]; expired && !drained {
			h.miss(last)
		}
		if h.State != StateGone || h.Balancers != "" || h.Note != "" {
			out = append(out, h)
		}
	}
	return out
}

// ParseValue parses the value of an entry, and returns its address, too. That has no port if the value leaves it to lbsync.yaml.
func ParseValue(value string) (s pool.Server, addr string, err error) {
	if s, err = pool.ParseValue(value, 0); err == nil {
		return s, net.JoinHostPort(cmp.Or(s.Host, s.Addr.Addr().String()), strconv.Itoa(int(s.Addr.Port()))), nil
	}
	s, err = pool.ParseValue(value, 1)
	return s, cmp.Or(s.Host, s.Addr.Addr().String()), err
}

// read takes over what an entry says.
func (h *Host) read(e Entry) {
	h.Left, h.Since = e.Left, e.Since
	s, addr, err := ParseValue(e.Value)
	if err == nil {
		h.Addr, h.Machine, err = addr, drain.Machine(h.Key, s.InstanceID), pool.CheckKey(h.Key)
	}
	if err != nil {
		h.State, h.Note = StateRejected, strings.TrimPrefix(err.Error(), "entry rejected: ")
		return
	}
	h.State, h.Weight, h.Zone = string(s.State), s.Weight, s.Zone
	if e.Rival != "" && e.Rival != addr {
		h.Note = "conflicting registration: another machine, " + e.Rival + ", uses the same name and gets no requests"
	}
}

// miss takes over the last entry of a host whose heartbeats have stopped.
func (h *Host) miss(last Entry) {
	before := Host{Key: h.Key}
	before.read(last)
	h.IsSilent, h.Since, h.Addr = true, last.Since, cmp.Or(h.Addr, before.Addr)
	if h.State == StateGone {
		h.State = StateMissing
	}
}

func (h *Host) drain(mark drain.Mark, now time.Time) {
	if mark.Over(now) {
		return
	}
	if h.State == string(pool.Up) || h.State == string(pool.Drain) {
		h.State = string(mark.State())
	}
	h.IsDrained, h.Note, h.Since = true, mark.String(), mark.At
}

// forVerdicts returns the host as package hoststate needs it.
func (h *Host) forVerdicts() hoststate.Host {
	host := hoststate.Host{Key: h.Key}
	if addr, err := netip.ParseAddrPort(h.Addr); err == nil {
		host.Addrs = []netip.AddrPort{addr}
	}
	return host
}

// Word returns the state for people: that which the registry asks for, unless that is up and no balancer is known to send it requests.
func (h *Host) Word() string {
	switch hoststate.State(h.Traffic) {
	case hoststate.Standby, hoststate.Unhealthy, hoststate.Unknown:
		if h.State == string(pool.Up) {
			return h.Traffic
		}
	default:
	}
	return h.State
}

// addBalancers names the balancers that send requests to the host, or those that do not if they are fewer.
func (h *Host) addBalancers(all []Report) {
	var with, without []string
	var rejected pool.Reason
	var traffic hoststate.State
	host, serving, plain, open := h.forVerdicts(), 0, 0, false
	for _, r := range all {
		v := r.balancer.Of(host)
		rejected, traffic = cmp.Or(rejected, r.Rejected[h.Key]), traffic.Join(v.State())
		if r.serves(h.Key) {
			h.Note = cmp.Or(h.Note, r.IgnoredChecks)
			serving++
		}
		open = open || v == hoststate.Verdict{Reason: hoststate.FailsOpen} && (h.State == string(pool.Down) || h.State == string(pool.Drain))
		if v.Reason == hoststate.Dead {
			h.Note, h.Fails = r.Balancer()+" "+v.String(), true
		} else if v.State() == hoststate.Unhealthy && v.As == "" {
			h.Note, h.Fails = cmp.Or(h.Note, "fails the health check of "+r.Balancer()), true
		}
		switch state := v.State(); {
		case state == hoststate.None, v.Reason == hoststate.UnknownKeys, v.Reason == hoststate.Dead,
			h.State == StateGone && !r.balancer.Lists(hoststate.Host{Key: h.Key}):
			without = append(without, r.Balancer())
		case state == hoststate.Active && r.serves(h.Key):
			with = append(with, r.Balancer())
			plain++
		case r.Stopped:
			with = append(with, r.Balancer()+" (not running)")
		case state == hoststate.Active || state == hoststate.Draining:
			with = append(with, r.Balancer()+" ("+v.String()+")")
		default:
			with = append(with, r.Balancer()+" ("+string(state)+")")
		}
	}
	h.Traffic = string(traffic)
	switch {
	case h.State == StateGone && serving > 0:
		h.State = StateHeld
	case h.State == string(pool.Up) && serving == 0 && rejected != "":
		h.State, h.Note = StateRejected, string(rejected)
	case open:
		h.State, h.Note = StateHeld, "its entry has state "+h.State+", but too few other hosts are healthy"
	}
	switch {
	case plain < len(with) || len(with) < 3 || len(with) <= len(without):
		h.Balancers = strings.Join(with, ", ")
	case len(without) == 0:
		h.Balancers = fmt.Sprintf("all %d", len(with))
	default:
		h.Balancers = "all but " + strings.Join(without, ", ")
	}
}
