package certs

import (
	"fmt"
	"slices"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/https"
	"rollcall/internal/model/route"
)

const (
	// maxNames is how many names a line has. JSON has all.
	maxNames = 20

	notEnabled  = `HTTPS is not enabled; run "registry https enable EMAIL"`
	noReports   = `no load balancer reports about HTTPS; check "registry balancers"`
	seeLines    = `; "registry https ls" prints the lines to add`
	isOlder     = "its lbsync is too old to install certificates; upgrade it"
	usesScript  = `its lbsync is older and cannot confirm; after "rollcall-https join", it follows the CA's certificates within a minute`
	isUntrusted = "the certificate's CA is not trusted there, so browsers may refuse it, and plain HTTP is not redirected"
	awaitsChain = `plain HTTP is not redirected until you upload a complete chain from a CA, or repeat "registry https set" with --force`
)

func moment(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 UTC") }

func day(t time.Time) string { return t.UTC().Format(time.DateOnly) }

func words(names []https.Name) (all []string) {
	for _, name := range names {
		all = append(all, string(name))
	}
	return all
}

func list(names []https.Name) string { return text.List(words(names), maxNames) }

// describe names the certificate of a site that has one.
func describe(s status.Site) string {
	kind := "certificate"
	if s.Wanted.Certificate.IsUploaded {
		kind = "uploaded certificate"
	}
	return fmt.Sprintf("the %s from %s, valid until %s", kind, s.Issuer, day(s.Wanted.Certificate.Validity().End))
}

func redirection(mode https.Mode) string {
	if mode == https.On {
		return "plain HTTP is redirected once all load balancers serve it"
	}
	return "plain HTTP is not redirected"
}

func redirectionOf(s https.Site) string {
	if s.IsHeldBack && s.Mode == https.On {
		return awaitsChain
	}
	return redirection(s.Mode)
}

// whyUnmanaged says why the nodes order nothing for a site, and how to change that.
func (v view) whyUnmanaged(s https.Site) string {
	const add = `; "registry https add NAME" orders a certificate`
	unorderable := s.Name.CheckOrderable(v.CA)
	switch {
	case s.Mode == https.Off:
		return `it is exempt; "registry route set" with --https on ends that`
	case s.Certificate != nil && s.Certificate.IsUploaded:
		return `its certificate was uploaded; replace it with "registry https set"`
	case unorderable != nil:
		return unorderable.Error()
	case v.Issued[s.Name].IsRemoved:
		return "its certificate was removed" + add
	case !v.IsEnabled || !v.CanOrder():
		return notEnabled
	case len(s.Routes) == 0:
		return "it has no route" + add
	case !slices.ContainsFunc(s.Routes, func(r route.Route) bool { return !r.FromHost }):
		return "a host has created its route" + add
	}
	return "a route sends its challenges to another ACME client" + add
}

// orderFailure has a line each for the error of the latest order, its cause, and the next attempt.
func orderFailure(s status.Site) (lines []string) {
	if s.Error != "" {
		lines = append(lines, s.Error)
	}
	if s.Cause != "" {
		lines = append(lines, "likely cause: "+s.Cause)
	}
	if !s.RetryAt.IsZero() {
		lines = append(lines, "the nodes try again at "+moment(s.RetryAt))
	}
	return lines
}

// remarks are texts in their order, each with the names that it is about.
type remarks struct {
	texts []string
	names map[string][]https.Name
}

func (r *remarks) add(name https.Name, texts ...string) {
	if r.names == nil {
		r.names = map[string][]https.Name{}
	}
	for _, remark := range texts {
		if r.names[remark] == nil {
			r.texts = append(r.texts, remark)
		}
		r.names[remark] = append(r.names[remark], name)
	}
}

func (r *remarks) lines() (lines []string) {
	for _, remark := range r.texts {
		lines = append(lines, text.Printable(list(r.names[remark])+": "+remark))
	}
	return lines
}
