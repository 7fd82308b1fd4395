package explain

import (
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/hoststate"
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
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprint(table, "SERVICE\tPREFIX")
	for _, v := range shownVerdicts {
		fmt.Fprint(table, "\t", strings.ToUpper(hoststate.WordOf(v)))
	}
	fmt.Fprintln(table, "\tREGISTRY\tNOTE")
	for _, s := range status.Services {
		printService(table, status, s, s.Name, s.Preserving)
		if r := s.Remote; r != nil {
			printService(table, status, r.ServiceStatus, s.Name+" (remote)", partWords(r))
		}
	}
	fmt.Fprintln(table)
	if err := table.Flush(); err != nil {
		return err
	}
	fmt.Fprintln(table, "KIND\tCONFIG\tSERVICES\tSERVERS\tRUNS\tSTATE")
	for _, t := range status.Targets {
		servers := "-"
		if !t.ServersUnknown {
			servers = strconv.Itoa(len(t.Servers))
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\n",
			t.Kind, text.Printable(t.Config), dash(strings.Join(t.Services, ",")), servers, dash(t.Applied), stateWords(status, t))
	}
	if status.FeedsLoading {
		fmt.Fprintln(table, "feed\t-\t-\t-\t-\tnot loaded yet")
	} else if len(status.Targets) == 0 {
		fmt.Fprintln(table, "feed\t-\t-\t-\t-\tserving")
	}
	if len(status.Ignored) > 0 {
		fmt.Fprintln(table, "\nIGNORED\tWHY")
	}
	for _, dir := range status.Ignored {
		fmt.Fprintf(table, "%s\t%s\n", text.Printable(dir.Path), text.Printable(dir.Reason))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	if err := printRouteProblems(w, status.Targets); err != nil {
		return err
	}
	if status.ReportError != "" {
		fmt.Fprintf(w, "\nFailed to publish reports, so waits get no confirmation from this lbsync: %s\n", text.Printable(status.ReportError))
	}
	return printLatest(w, status)
}

// printService prints the row of a service, or of its second site.
func printService(w io.Writer, status lbsync.Status, s follow.ServiceStatus, name, note string) {
	fmt.Fprintf(w, "%s\t%s", name, text.Printable(s.Prefix))
	counts := map[guard.Verdict]int{}
	for _, h := range s.Hosts {
		counts[h.Verdict]++
	}
	for _, v := range shownVerdicts {
		fmt.Fprintf(w, "\t%d", counts[v])
	}
	fmt.Fprintf(w, "\t%s\t%s\n", registryWords(status, s), dash(note))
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
func printLatest(w io.Writer, status lbsync.Status) error {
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
		return nil
	}
	slices.SortStableFunc(hosts, func(a, b host) int { return b.Since.Compare(a.Since) })
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nHOST\tADDRESS\tSERVICE\tIS\tFOR\tWHY")
	for _, h := range hosts[:min(len(hosts), shownHosts)] {
		addr := "-"
		if h.Addr.IsValid() {
			addr = h.Addr.String()
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\n", text.Printable(dash(h.Key)), addr, h.service, hoststate.WordOf(h.Verdict), age(status.Time, h.Since), text.Printable(dash(h.Reason)))
	}
	if more := len(hosts) - shownHosts; more > 0 {
		fmt.Fprintf(table, "and %d more\n", more)
	}
	return table.Flush()
}

// stateWords says whether a balancer runs what it should, and what lbsync cannot see of it.
func stateWords(status lbsync.Status, t lbsync.TargetStatus) string {
	words := syncWords(status, t) + routeWords(t.Routes)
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
