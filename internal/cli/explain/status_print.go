package explain

import (
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/hoststate"
	"rollcall/lbsync"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/guard"
)

// shownVerdicts are the columns of the table of services.
var shownVerdicts = []guard.Verdict{
	guard.VerdictIn, guard.VerdictHeld, guard.VerdictDraining, guard.VerdictDown,
	guard.VerdictDamped, guard.VerdictRejected, guard.VerdictOut, guard.VerdictFallback,
}

// PrintStatus prints tables of the services, the balancers, ignored directories and the latest changes.
func PrintStatus(w io.Writer, status lbsync.Status) error {
	var out strings.Builder
	printTable(&out, serviceRows(status), 0)
	printTable(&out, targetRows(status), 0)
	if len(status.Ignored) > 0 {
		rows := [][]string{{"IGNORED", "WHY"}}
		for _, dir := range status.Ignored {
			rows = append(rows, []string{dir.Path, dir.Reason})
		}
		printTable(&out, rows, 0)
	}
	printRouteProblems(&out, status.Targets)
	if status.ReportError != "" {
		fmt.Fprintf(&out, "\nFailed to publish reports, so waits get no confirmation from this lbsync: %s\n", text.Printable(status.ReportError))
	}
	printLatest(&out, status)
	_, err := io.WriteString(w, strings.TrimPrefix(out.String(), "\n"))
	return err
}

// printTable prints an empty line, a table, and how many rows it leaves out.
func printTable(out *strings.Builder, rows [][]string, more int) {
	out.WriteString("\n")
	_ = text.PrintTable(out, rows) // A builder never fails.
	if more > 0 {
		fmt.Fprintf(out, "and %d more\n", more)
	}
}

func serviceRows(status lbsync.Status) [][]string {
	header := []string{"SERVICE", "PREFIX"}
	for _, v := range shownVerdicts {
		header = append(header, strings.ToUpper(wordOf(v)))
	}
	rows := [][]string{append(header, "REGISTRY", "NOTE")}
	for _, s := range status.Services {
		rows = append(rows, serviceRow(status, s, s.Name, s.Preserving))
		if r := s.Remote; r != nil {
			rows = append(rows, serviceRow(status, r.ServiceStatus, s.Name+" (remote)", partWords(r)))
		}
	}
	return rows
}

// serviceRow returns that of a service, or of its second site.
func serviceRow(status lbsync.Status, s follow.ServiceStatus, name, note string) []string {
	row, counts := []string{name, s.Prefix}, map[guard.Verdict]int{}
	for _, h := range s.Hosts {
		counts[h.Verdict]++
	}
	for _, v := range shownVerdicts {
		row = append(row, strconv.Itoa(counts[v]))
	}
	return append(row, registryWords(status, s), dash(note))
}

func targetRows(status lbsync.Status) [][]string {
	rows := [][]string{{"KIND", "CONFIG", "SERVICES", "SERVERS", "RUNS", "STATE"}}
	for _, t := range status.Targets {
		servers := ""
		if !t.ServersUnknown {
			servers = strconv.Itoa(len(t.Servers))
		}
		rows = append(rows, []string{t.Kind, t.Config, strings.Join(t.Services, ","), servers, t.Applied, stateWords(status, t)})
	}
	if status.FeedsLoading {
		rows = append(rows, []string{"feed", "", "", "", "", "not loaded yet"})
	} else if len(status.Targets) == 0 {
		rows = append(rows, []string{"feed", "", "", "", "", "serving"})
	}
	return rows
}

// failingAt returns the balancer whose checks of a host fail, or "".
func failingAt(status lbsync.Status, service string, addr netip.AddrPort) string {
	for _, t := range status.Targets {
		for _, s := range t.Servers {
			isOld := s.Traffic == "" && s.Health == "down" && !s.Leaving // An older lbsync gives no verdict.
			if s.Service == service && s.Addr == addr && (s.Traffic == string(hoststate.Unhealthy) || isOld) {
				return t.Kind
			}
		}
	}
	return ""
}

// shownHosts is how many hosts the table of the latest changes has at most.
const shownHosts = 20

// printLatest prints the hosts that changed last, and why. The others are in the pool as their entries say.
func printLatest(out *strings.Builder, status lbsync.Status) {
	type host struct {
		service string
		guard.HostStatus
	}
	var hosts []host
	add := func(service, name string, all []guard.HostStatus) {
		for _, h := range all {
			if at := failingAt(status, service, h.Addr); at != "" {
				h.Reason += "; " + at + " reports it unhealthy"
			} else if h.Verdict == guard.VerdictIn && status.Time.Sub(h.Since) >= time.Hour {
				continue
			}
			hosts = append(hosts, host{name, h})
		}
	}
	for _, s := range status.Services {
		add(s.Name, s.Name, s.Hosts)
		if s.Remote != nil {
			add(s.Name, s.Name+" (remote)", s.Remote.Hosts)
		}
	}
	if len(hosts) == 0 {
		return
	}
	slices.SortStableFunc(hosts, func(a, b host) int { return b.Since.Compare(a.Since) })
	rows := [][]string{{"HOST", "ADDRESS", "SERVICE", "IS", "FOR", "WHY"}}
	for _, h := range hosts[:min(len(hosts), shownHosts)] {
		addr, _ := h.Addr.MarshalText() // An invalid one is empty.
		rows = append(rows, []string{h.Key, string(addr), h.service, wordOf(h.Verdict), age(status.Time, h.Since), dash(h.Reason)})
	}
	printTable(out, rows, len(hosts)-shownHosts)
}

// stateWords says whether a balancer runs what it should, and what lbsync cannot see of it.
func stateWords(status lbsync.Status, t lbsync.TargetStatus) string {
	words := syncWords(status, t) + routeWords(t.Routes)
	if t.Rejection != "" {
		words += "; " + text.Printable(t.Rejection)
	}
	if t.IncompleteReason != "" {
		words += "; incomplete view: " + text.Printable(t.IncompleteReason)
	}
	return words
}

func registryWords(status lbsync.Status, s follow.ServiceStatus) string {
	switch {
	case s.LastContact.IsZero():
		return "never reached"
	case !s.Reachable:
		return "unreachable for " + age(status.Time, s.LastContact)
	}
	return "ok"
}

// syncWords says whether a balancer runs what it should, and if not, why.
func syncWords(status lbsync.Status, t lbsync.TargetStatus) string {
	if t.InSync {
		return "in sync for " + age(status.Time, t.Since)
	}
	words := "not in sync"
	if !t.Since.IsZero() {
		words += " for " + age(status.Time, t.Since)
	}
	if t.Error == "" {
		return words
	}
	words += ": "
	if t.Step != "" {
		words += string(t.Step) + ": "
	}
	return words + firstLine(t.Error)
}

// wordOf returns the state for people where only lbsync's decision is known. Two words are its own: damped and fallback.
func wordOf(v guard.Verdict) string {
	switch v {
	case guard.VerdictIn:
		return hoststate.WordUp
	case guard.VerdictDraining:
		return hoststate.WordDrain
	case guard.VerdictOut:
		return hoststate.WordGone
	default:
		return string(v)
	}
}
