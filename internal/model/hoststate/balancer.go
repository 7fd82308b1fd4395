package hoststate

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/traffic"
)

// A Host is what the registry has about one host.
type Host struct {
	// Key is below the prefix of the balancer's service.
	Key string
	// Addrs are addresses that the host has or had. Those that the report has for the key count, too.
	Addrs []netip.AddrPort
	// Hash is [reports.ValueHash] of the entry's value; empty if there is no entry, or if any value will do.
	Hash string
	// Successors are the keys of entries that have taken over addresses of the host. Their requests are not the host's.
	Successors map[netip.AddrPort]string
	// Mark is the id of the host's drain mark, and Question that of a wait. A balancer confirms a change by naming them. They may be empty.
	Mark, Question string
	// IsElsewhere is true if an earlier report [Balancer.Excludes] the host. The present one does not tell that once the entry is gone.
	IsElsewhere bool
}

// A Balancer is the load balancer of one service, as far as the registry knows it.
type Balancer struct {
	// Report has only a name and a file if the balancer is silent.
	reports.Report
	// Label is that of a member, silent or not; empty for any other balancer.
	Label string
	// Key is that of its report; empty if it is silent.
	Key string
	// Traffic is what it has counted for the service. It has no verdict if that is not known.
	Traffic traffic.Service
	// Newer are the changes that it keeps although the registry lacks them.
	Newer []reports.Change

	blind     Verdict // for all hosts, if there is no usable report
	byKey     map[string][]reports.Host
	byAddr    map[netip.AddrPort][]reports.Host
	inService map[netip.AddrPort]Reason // of hosts that are up, where that is not Serves
	confirmed map[string]bool
}

// NewBalancer returns the balancer of a report.
func NewBalancer(r reports.Report) Balancer {
	b := Balancer{
		Report: r, byKey: make(map[string][]reports.Host, len(r.Hosts)), byAddr: make(map[netip.AddrPort][]reports.Host, len(r.Hosts)),
		inService: map[netip.AddrPort]Reason{}, confirmed: map[string]bool{},
	}
	if r.Member != "" {
		b.Label = reports.Member{Name: r.Name, ID: r.Member}.Label()
	}
	for i, h := range r.Hosts {
		b.byKey[h.Key], b.byAddr[h.Addr] = with(b.byKey[h.Key], r.Hosts, i), with(b.byAddr[h.Addr], r.Hosts, i)
	}
	for _, list := range []struct {
		addrs  []netip.AddrPort
		reason Reason
	}{{r.Standby, Backup}, {r.Unchecked, Unchecked}, {r.CheckFailed, CheckFailed}, {r.Failing, FailsChecks}, {r.Replicas, Replica}} { // A later one wins.
		for _, addr := range list.addrs {
			b.inService[addr] = list.reason
		}
	}
	for _, id := range r.Confirmed {
		b.confirmed[id] = true
	}
	return b
}

// with adds a line of a report to some others. A single one needs no copy.
func with(lines, all []reports.Host, i int) []reports.Host {
	if lines == nil {
		return all[i : i+1 : i+1]
	}
	return append(lines, all[i])
}

// UnreadableBalancer returns one whose report is invalid, or of a newer version.
func UnreadableBalancer(name string) Balancer {
	return Balancer{Name: name, blind: Verdict{Reason: Unreadable}}
}

// Reports reports whether there is a usable report.
func (b *Balancer) Reports() bool { return b.blind == Verdict{} }

// Blindness says why there is no usable report.
func (b *Balancer) Blindness() Verdict { return b.blind }

// Runs reports whether there is a usable report, and it does not say that the balancer is stopped.
func (b *Balancer) Runs() bool { return b.Reports() && !b.Stopped }

// IsProbed reports whether its only checks are lbsync's connections. Hosts that fail them stay in service.
func (b *Balancer) IsProbed() bool { return b.Kind == "nginx" }

// Program returns the name of the load balancer's software, for a sentence.
func (b *Balancer) Program() string {
	if b.Kind == "haproxy" {
		return "HAProxy"
	}
	return cmp.Or(b.Kind, "HAProxy or nginx")
}

// Addresses returns the address of each host of the report by its key. Hosts without a known key, and those of a second site, are left out.
func (b *Balancer) Addresses(yield func(key string, addr netip.AddrPort) bool) {
	for key, lines := range b.byKey {
		if key != reports.Unknown && !strings.HasPrefix(key, reports.RemoteKey) && !yield(key, lines[len(lines)-1].Addr) {
			return
		}
	}
}

// AppendAddresses appends those that the report has for a key, and that the list lacks.
func (b *Balancer) AppendAddresses(addrs []netip.AddrPort, key string) []netip.AddrPort {
	if addr, is := b.Duplicates[key]; is && !slices.Contains(addrs, addr) {
		addrs = append(addrs, addr)
	}
	for _, line := range b.byKey[key] {
		if !slices.Contains(addrs, line.Addr) {
			addrs = append(addrs, line.Addr)
		}
	}
	return addrs
}

// Lists reports whether the report has a line with the key or an address of a host.
func (b *Balancer) Lists(h Host) bool { return len(b.linesOf(h)) > 0 }

// SetsAside reports whether the balancer knows an entry of a key that drains or is down. It may fail open to that at any moment.
func (b *Balancer) SetsAside(key string) bool {
	return slices.ContainsFunc(b.byKey[key], func(line reports.Host) bool {
		return line.State == string(pool.Drain) || line.State == string(pool.Down)
	})
}

// Has reports whether the balancer has some value of a key in service, whatever its health.
func (b *Balancer) Has(key string) bool {
	return slices.ContainsFunc(b.byKey[key], reports.Host.Serves)
}

// Of returns what the balancer did with a host at its latest report.
func (b *Balancer) Of(h Host) Verdict {
	if !b.Reports() {
		return b.blind
	}
	v, lines := Verdict{Reason: Absent}, b.linesOf(h)
	for _, line := range lines {
		if one := b.ofLine(h, line); weight(one) > weight(v) {
			v = one
		}
	}
	if v.Reason == FailsOpen && !isCurrent(h, lines) {
		v.Reason = OlderValue
	}
	if v.SafeToStop() {
		v = b.caveat(h, lines, v)
	}
	switch {
	case b.Stopped && v.Reason == InFile:
		v.Reason, v.Detail = AwaitsStart, b.Program()
	case b.Stopped && v.SafeToStop():
		v = Verdict{Reason: Stopped, Detail: b.Program()}
	case (v.Reason == Absent || v.Reason == Idle) && slices.Contains(b.Dead, h.Key):
		v.Reason = Dead
	case v.Reason == Absent && b.Excludes(h.Key):
		v.Reason = OutOfReach
	}
	return v
}

// At is [Balancer.Of] for whichever host has an address.
func (b *Balancer) At(addr netip.AddrPort) Verdict {
	v := b.Of(Host{Addrs: []netip.AddrPort{addr}})
	v.As = ""
	return v
}

// linesOf returns the lines with the host's key, and then the others with one of its addresses.
func (b *Balancer) linesOf(h Host) []reports.Host {
	lines := slices.Clip(b.byKey[h.Key])
	addrs := slices.Clip(h.Addrs)
	if h.IsElsewhere || b.Excludes(h.Key) { // This load balancer's loopback has other hosts.
		addrs = slices.DeleteFunc(slices.Clone(addrs), func(addr netip.AddrPort) bool { return addr.Addr().IsLoopback() })
	}
	for _, addr := range b.AppendAddresses(addrs, h.Key) {
		for _, line := range b.byAddr[addr] {
			if line.Key != h.Key {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// unwanted has the reasons for the states of second lines.
var unwanted = map[reports.UnwantedTraffic]Reason{
	reports.FromOtherBackend: OtherBackend, reports.FromOldWorker: OldWorker, reports.FromFile: InFile,
	reports.FromStickyClients: StickyClients, reports.FromFailOpen: FailsOpen,
}

func (b *Balancer) ofLine(h Host, line reports.Host) (v Verdict) {
	isOwn := line.Key == h.Key || line.Key == reports.Unknown
	switch line.State {
	case reports.Leaving, string(pool.Drain), string(pool.Down):
		if line.Sessions == 0 {
			return Verdict{Reason: Idle}
		}
		v = Verdict{Reason: Sessions, Detail: text.Count(line.Sessions, "session")}
	case string(pool.Up):
		switch v.Reason = b.inService[line.Addr]; {
		case !isOwn && h.Successors[line.Addr] != "":
			return Verdict{Reason: Succeeded, Detail: dirs.HostName(h.Successors[line.Addr])}
		case isOwn && h.Hash != "" && line.Hash != h.Hash:
			v.Reason = OlderValue
		case v.Reason == FailsChecks && b.IsProbed():
			v.Reason = Unreachable
		case v.Reason == "":
			v.Reason = Serves
		}
	default:
		if v.Reason = unwanted[reports.UnwantedTraffic(line.State)]; v.Reason == "" { // A state of a newer lbsync.
			v.Reason = OlderValue
		}
	}
	if !isOwn {
		v.As = line.Key
	}
	return v
}

// precedence decides between the lines of one host; a later reason wins. New requests count more than open ones.
var precedence = []Reason{
	Absent, Idle, Succeeded, InFile, OldWorker, Sessions, StickyClients, OtherBackend, OlderValue,
	FailsChecks, Unreachable, Replica, Backup, CheckFailed, Unchecked, Serves, FailsOpen,
}

// weight orders verdicts. Of two with one reason, that of the host's own key wins.
func weight(v Verdict) int {
	n := 2 * slices.Index(precedence, v.Reason)
	if v.As == "" {
		n++
	}
	return n
}

// isCurrent reports whether some line may be of the entry's newest value. Otherwise the balancer may serve an older one after its report.
func isCurrent(h Host, lines []reports.Host) bool {
	return h.Hash == "" || slices.ContainsFunc(lines, func(l reports.Host) bool { return l.Hash == h.Hash || l.Hash == reports.Unknown && !l.FailsOpen() })
}

// caveat returns why a host that the report has no requests for may get some all the same, or else the verdict.
func (b *Balancer) caveat(h Host, lines []reports.Host, v Verdict) Verdict {
	isUsed := func(line reports.Host) bool { return !b.ofLine(Host{}, line).SafeToStop() }
	switch {
	case b.IncompleteReason != "":
		return Verdict{Reason: Unseen, Detail: b.IncompleteReason}
	case !b.Complete:
		return Verdict{Reason: TooOld}
	case len(h.Addrs)+len(lines) == 0 && slices.ContainsFunc(b.byKey[reports.Unknown], isUsed):
		return Verdict{Reason: UnknownKeys}
	case v.Reason == Idle && b.byKey[h.Key] != nil && !isCurrent(h, lines):
		return Verdict{Reason: StaleValue}
	}
	return v
}
