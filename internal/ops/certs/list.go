package certs

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
)

// A Listing is what the registry and the load balancers have about HTTPS. It has no key material.
type Listing struct {
	IsEnabled bool   `json:"enabled"`
	Email     string `json:"email,omitempty"`
	CA        string `json:"ca,omitempty"`
	// Account is the URL of the ACME account, which a CAA record may name.
	Account   string     `json:"account,omitempty"`
	Sites     []Site     `json:"sites"`
	Balancers []Balancer `json:"balancers"`
}

// A Site is the verdict on one name, with what the operator has asked for.
type Site struct {
	status.Site
	Mode       https.Mode `json:"mode"`
	IsUploaded bool       `json:"uploaded,omitempty"`
	// Unmanaged says why nothing is ordered or renewed for it.
	Unmanaged string `json:"unmanaged,omitempty"`
}

// A Balancer has what a load balancer says about all names.
type Balancer struct {
	Name     reports.BalancerName `json:"name"`
	IsExempt bool                 `json:"exempt,omitempty"`
	// Error says why it may serve no HTTPS, and Lines are what its configuration lacks.
	Error string   `json:"error,omitempty"`
	Lines []string `json:"lines,omitempty"`

	isSilent, usesScript bool
}

// List only reads, so it needs no administrator.
func List(ctx context.Context, src snapshot.Source) (Listing, error) {
	v, err := read(ctx, src, nil)
	if err != nil {
		return Listing{}, err
	}
	l := Listing{IsEnabled: v.IsEnabled, Email: v.Email, CA: v.CA, Account: v.AccountURL, Sites: []Site{}, Balancers: v.balancers()}
	for _, s := range v.sites {
		isOnlyMarker := s.Wanted.Certificate == nil && len(s.Wanted.Routes) == 0 && !s.Wanted.IsAdded && s.Error == ""
		if !isOnlyMarker {
			l.Sites = append(l.Sites, v.listed(s))
		}
	}
	return l, nil
}

func (v view) listed(s status.Site) Site {
	c := s.Wanted.Certificate
	site := Site{Site: s, Mode: s.Wanted.Mode, IsUploaded: c != nil && c.IsUploaded}
	if !s.Wanted.IsManaged {
		site.Unmanaged = v.whyUnmanaged(s.Wanted)
	}
	return site
}

func (v view) balancers() []Balancer {
	all := []Balancer{}
	for _, r := range v.Reports {
		all = append(all, Balancer{Name: r.BalancerName(), IsExempt: r.IsExempt, Error: r.Error, Lines: r.Lines})
	}
	for _, m := range v.Older {
		switch name := wait.Silent(m).Name; {
		case v.routes.ReportOf(m).Kind == reports.KindFeed:
		case v.Account != "":
			all = append(all, Balancer{Name: name, Error: usesScript, usesScript: true})
		default:
			all = append(all, Balancer{Name: name, Error: isOlder})
		}
	}
	for _, m := range v.Silent {
		if answer := wait.Silent(m); v.IsUsed() { // Until then, nobody reports.
			all = append(all, Balancer{Name: answer.Name, Error: answer.Text, isSilent: true})
		}
	}
	return all
}

// PrintListing writes a table of the names, and then what needs attention.
func PrintListing(w io.Writer, l Listing) error {
	rows := [][]string{{"NAME", "STATE", "ISSUER", "EXPIRES", "LOAD BALANCERS"}}
	var found remarks
	for _, s := range l.Sites {
		rows = append(rows, s.row())
		found.add(s.Name, s.notes(l.Balancers)...)
	}
	if err := text.PrintTable(w, rows); err != nil {
		return err
	}
	lines := []string{"", l.summary()}
	if l.Account != "" {
		lines = append(lines, "The ACME account, for accounturi in a CAA record, is "+l.Account)
	}
	lines = append(lines, found.lines()...)
	for _, b := range l.Balancers {
		lines = append(lines, b.notes()...)
	}
	for i, line := range lines {
		lines[i] = text.Printable(line)
	}
	_, err := fmt.Fprintln(w, strings.Join(lines, "\n"))
	return err
}

func (l Listing) summary() string {
	if l.IsEnabled {
		return fmt.Sprintf("Routes get certificates from %s, with the contact %s.", l.CA, l.Email)
	}
	return `Routes get no certificates until you run "registry https enable EMAIL".`
}

func (s Site) row() []string {
	var serving, redirecting int
	for _, b := range s.Balancers {
		if b.State == status.Serves && !b.IsStopped {
			serving++
		}
		if b.Served.Redirects {
			redirecting++
		}
	}
	if s.Expires.IsZero() {
		return []string{string(s.Name), string(s.State), "", "", "-"}
	}
	where := fmt.Sprintf("%d of %d", serving, len(s.Balancers))
	if serving > 0 && redirecting == 0 {
		where += ", no redirect"
	}
	issuer := text.Printable(s.Issuer)
	if s.IsUploaded {
		issuer += " (uploaded)"
	}
	return []string{string(s.Name), string(s.State), issuer, day(s.Expires), where}
}

// notes leave out what a load balancer says about all names.
func (s Site) notes(balancers []Balancer) []string {
	notes := orderFailure(s.Site)
	switch {
	case s.Unmanaged == "", s.IsUploaded && s.State != status.SiteOverdue && s.State != status.SiteExpired:
	case s.Wanted.Certificate == nil:
		notes = append(notes, "gets no certificate: "+s.Unmanaged)
	default:
		notes = append(notes, "is not renewed: "+s.Unmanaged)
	}
	for _, b := range s.Balancers {
		isGeneral := slices.ContainsFunc(balancers, func(other Balancer) bool { return other.Name == b.Balancer && other.Error == b.Reason })
		switch {
		case b.Served.IsUntrusted:
			notes = append(notes, b.Balancer.String()+" serves it, but "+isUntrusted)
		case b.IsStopped && b.State == status.Serves:
			notes = append(notes, b.Balancer.String()+" is stopped")
		case b.State == status.TooOldToServe && s.Wanted.Certificate == nil, b.State == status.NotReported, b.State == status.NothingToServe:
		case b.Reason != "" && !isGeneral:
			notes = append(notes, b.Balancer.String()+" has a problem: "+b.Reason)
		}
	}
	return notes
}

// notes put a space after the name, as [Site.notes] does, because rollcall-https finds its load balancer's lines by that.
func (b Balancer) notes() (notes []string) {
	if b.IsExempt {
		notes = append(notes, b.Name.String()+" is not expected to serve HTTPS")
	}
	if b.Error != "" {
		notes = append(notes, b.Name.String()+" has a problem: "+b.Error)
	}
	if len(b.Lines) > 0 {
		notes = append(notes, b.Name.String()+" lacks these lines in its configuration:")
	}
	for _, line := range b.Lines {
		notes = append(notes, "    "+line)
	}
	return notes
}
