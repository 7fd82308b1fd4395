package certs

import (
	"cmp"
	"context"
	"crypto/x509"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
)

const (
	// reloadDelay is how long a certificate may wait for its reload without a fault. The check before it loads all certificates.
	reloadDelay = time.Minute
	// faultsBudget is the size of all faults in a report, which has to fit into one request.
	faultsBudget = 64 << 10
)

// An observation is what others may know about a load balancer. Nobody changes it.
type observation struct {
	report   https.Report
	leaves   map[string]*x509.Certificate // for the metrics
	isLoaded bool
}

func (b *Balancer) observe(ctx context.Context, p *plan) *observation {
	seen := &observation{report: b.o.Report, leaves: map[string]*x509.Certificate{}, isLoaded: p.isKnown}
	r := &seen.report
	r.IsExempt = !b.takesPart(p.invitation)
	r.AwaitsOptIn = r.IsExempt && !b.manager.o.IsOff && b.takesPart(invitation{isOptedIn: true})
	r.Lines = b.outcome.Lines
	r.IsStopped = b.outcome.Process == "" && b.o.IsStopped()
	switch {
	case r.IsExempt || r.IsStopped:
		b.verifier.verify(ctx, nil, Outcome{})
	case b.stray() != "": // One handshake does not speak for the next.
		b.verifier.pause = sweepAge
	default:
		b.verifier.verify(ctx, p.sites, b.outcome)
	}
	if r.IsExempt {
		return seen
	}
	r.Error = b.problem(p)
	r.Thumbprint = b.outcome.Thumbprint
	r.Sites = map[https.Name]https.Served{}
	for name, site := range p.sites {
		b.addSite(seen, name, site)
	}
	if (b.outcome.ReloadReason != "" || b.stray() != "") && !r.IsStopped {
		b.addRemoved(r, p)
	}
	needsOperator := !b.outcome.IsConfigured && b.outcome.Advice != ""
	seen.isLoaded = seen.isLoaded || needsOperator
	return seen
}

// addRemoved keeps the certificates that have left the plan in a report, because visitors get them until the reload has ended.
func (b *Balancer) addRemoved(r *https.Report, p *plan) {
	for name, served := range cmp.Or(b.seen.Load(), &observation{}).report.Sites {
		isRemoved := p.sites[name].file.id == "" && r.Sites[name].ID == ""
		if isRemoved && served.ID != "" {
			r.Sites[name] = served
		}
	}
}

func (b *Balancer) problem(p *plan) string {
	if p.err != nil {
		return p.err.Error()
	}
	return cmp.Or(b.stray(), b.syncProblem(), b.outcome.Advice, b.reloads.problem())
}

func (b *Balancer) stray() string {
	if b.o.Stray == nil {
		return ""
	}
	return b.o.Stray()
}

func (b *Balancer) addSite(seen *observation, name https.Name, site plannedSite) {
	s := b.verifier.sightings[name]
	if seen.report.IsStopped && b.outcome.IsConfigured && site.file.id != "" {
		s = sighting{leaf: site.file.leaf(), validity: site.file.validity, id: site.file.id}
	}
	served := https.Served{ID: s.id, IsForeign: s.isForeign, Redirects: b.outcome.Redirects[name], Answers: b.outcome.Answers[name]}
	served.Fault = cmp.Or(site.fault, b.faultOf(name, site, s))
	if s.leaf != nil {
		served.Overdue = s.validity.OverdueAt().Unix()
		served.Expires = s.validity.End.Unix()
		served.IsUntrusted = site.isUntrusted && s.id == site.file.id
	}
	if s.isForeign && !s.validity.Contains(time.Now()) {
		served.IsForeign = false
		served.Fault = "its configuration has a certificate of its own for this name, which has expired; renew or remove that"
	}
	if served != (https.Served{}) || site.file.id != "" { // Without an entry, readers would take the wildcard's.
		seen.report.Sites[name] = served
	}
	if site.isExpected && s.leaf != nil && slices.Contains(s.leaf.DNSNames, string(name)) {
		leaf := *s.leaf
		leaf.NotAfter = s.validity.End
		seen.leaves[string(name)] = &leaf
	}
	isComing := (site.isPending || s.isWrong()) && served.Fault == ""
	seen.isLoaded = seen.isLoaded && !isComing
}

// faultOf returns why the load balancer does not serve a site's file.
func (b *Balancer) faultOf(name https.Name, site plannedSite, s sighting) string {
	wasFaulty := cmp.Or(b.seen.Load(), &observation{}).report.Sites[name].Fault != "" // The reload may only end its redirect.
	words, isRefused := b.outcome.Refused[site.file.Name]
	switch {
	case !s.isWrong():
		return ""
	case isRefused:
		return refusal(words)
	case !s.isStuck() || !b.outcome.IsConfigured && b.outcome.Advice != "":
		return ""
	case b.outcome.ReloadReason != "" && time.Since(s.wrongSince) < reloadDelay && !wasFaulty:
		return ""
	case s.leaf == nil:
		return "the load balancer does not serve the certificate; check its configuration for port 443"
	}
	return "the load balancer still serves another certificate, for " + text.List(s.leaf.DNSNames, 3)
}

func (b *Balancer) publish(seen *observation) {
	previous := cmp.Or(b.seen.Load(), &observation{})
	if reflect.DeepEqual(seen, previous) {
		return
	}
	b.seen.Store(seen)
	b.publisher.Set(seen.encode)
	b.logNews(previous.report, seen.report)
	b.Wake() // The redirects depend on what is served.
}

// logNews logs each problem once.
func (b *Balancer) logNews(previous, r https.Report) {
	if r.Error != "" && r.Error != previous.Error {
		b.o.Log.Warn("HTTPS needs attention", "error", r.Error)
	}
	if len(r.Lines) > 0 && !slices.Equal(r.Lines, previous.Lines) {
		b.o.Log.Info("the configuration lacks lines for HTTPS", "advice", b.outcome.Advice, "lines", strings.Join(r.Lines, "\n"))
	}
	byFault := map[string][]string{}
	for name, served := range r.Sites {
		if served.Fault != "" && served.Fault != previous.Sites[name].Fault {
			byFault[served.Fault] = append(byFault[served.Fault], string(name))
		}
	}
	for fault, names := range byFault {
		slices.Sort(names)
		b.o.Log.Warn("failed to install certificate", "names", text.List(names, 10), "error", fault)
	}
}

// encode returns the text of the report for the registry.
func (o *observation) encode(h reports.Header) string {
	r := withShortFaults(o.report)
	r.Header = h
	return r.Text()
}

// withShortFaults gives each fault an equal share of the budget.
func withShortFaults(r https.Report) https.Report {
	faults := 1
	for _, served := range r.Sites {
		if served.Fault != "" {
			faults++
		}
	}
	sites := make(map[https.Name]https.Served, len(r.Sites))
	for name, served := range r.Sites {
		served.Fault = fmt.Sprintf("%.*s", faultsBudget/faults+1, served.Fault)
		sites[name] = served
	}
	r.Sites = sites
	return r
}
