package snapshot

import (
	"context"
	"slices"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
)

// HTTPS is what a registry has about certificates for visitors.
type HTTPS struct {
	*https.State
	Reports []https.Report
	// Silent are the load balancers whose report is missing. Older are those that take routes, and whose lbsync does not know certificates.
	Silent, Older []reports.Member

	keepers []reports.Member // those that keep newer changes
}

// KeepsNewer reports whether a report's load balancer has a later value of a key than the registry.
func (v *HTTPS) KeepsNewer(r https.Report, key string) bool {
	return slices.ContainsFunc(v.keepers, func(m reports.Member) bool {
		return m.ID == r.Member && slices.ContainsFunc(m.Newer, func(c reports.Change) bool { return c.Key == key })
	})
}

// NewHTTPS takes the files of [dirs.HTTPS], of [https.ReportDir], and of [reports.MemberDir]. A previous value saves work, and may be nil.
func NewHTTPS(keys, httpsReports, members []File, previous *HTTPS) *HTTPS {
	values := map[string]string{}
	for _, f := range keys {
		values[f.Key] = f.Value
	}
	if previous == nil {
		previous = &HTTPS{}
	}
	v := &HTTPS{State: https.NewState(values, previous.State)}
	for _, f := range httpsReports {
		r, err := https.ParseReport(f.Value)
		isOutdated := r.AwaitsOptIn && v.IsOptedIn()
		if err == nil && !isOutdated {
			v.Reports = append(v.Reports, r)
		}
	}
	for _, f := range members {
		if m, err := reports.ParseMember(f.Value); err == nil {
			v.addMember(m)
		}
	}
	return v
}

func (v *HTTPS) addMember(m reports.Member) {
	wrote := func(r https.Report) bool {
		return m.Wrote(reports.Report{Name: r.Name, Config: r.Config, Member: r.Member})
	}
	if len(m.Newer) > 0 {
		v.keepers = append(v.keepers, m)
	}
	if m.Ended || !m.HTTPS { // Its last report lasts until its TTL is over.
		v.Reports = slices.DeleteFunc(v.Reports, func(r https.Report) bool { return r.Member != "" && wrote(r) })
	}
	switch {
	case m.Ended || slices.ContainsFunc(v.Reports, wrote):
	case m.HTTPS:
		v.Silent = append(v.Silent, m)
	case m.Routes && PredatesHTTPS(m):
		v.Older = append(v.Older, m)
	}
}

// PredatesHTTPS reports whether a member runs an lbsync that is too old for certificates. One that knows settings is new enough: if it
// reports no certificates, its machine has not joined.
func PredatesHTTPS(m reports.Member) bool { return !m.HTTPS && !m.Settings && !m.Ended }

// For returns a copy with only the load balancers that should serve a site.
func (v *HTTPS) For(site https.Site, routes *Routes) HTTPS {
	refuses := func(r https.Report) bool { return !r.Takes(site) }
	isUnconcerned := func(m reports.Member) bool {
		r := routes.ReportOf(m)
		return r.Kind == route.KindFeed || !site.IsFor(r.Limits)
	}
	return HTTPS{
		State:   v.State,
		Reports: slices.DeleteFunc(slices.Clone(v.Reports), refuses),
		Silent:  slices.DeleteFunc(slices.Clone(v.Silent), isUnconcerned),
		Older:   slices.DeleteFunc(slices.Clone(v.Older), isUnconcerned),
	}
}

// ReadHTTPS returns all certificates and their reports. A previous value saves work, and may be nil.
func (s Source) ReadHTTPS(ctx context.Context, previous *HTTPS) (*HTTPS, error) {
	r := newReported()
	if err := s.readOthers(ctx, r, https.ReportDir, reports.MemberDir); err != nil {
		return nil, err
	}
	keys, err := s.List(ctx, dirs.HTTPS)
	if err != nil {
		return nil, err
	}
	return NewHTTPS(keys, r.in(https.ReportDir), r.in(reports.MemberDir), previous), nil
}

func (s Source) addHTTPS(ctx context.Context, snap *Snapshot, r *reported) error {
	if !s.WithHTTPS {
		return nil
	}
	l, err := s.treeIfAllowed(ctx, dirs.HTTPS)
	hidden := l.denied
	decoded := new(decodedHTTPS)
	if s.Store != nil {
		hidden = s.Store.secret
		decoded = &s.Store.https
	}
	switch {
	case !slices.ContainsFunc(hidden, hidesSites):
		snap.HTTPS = decoded.update(l.files, r)
	case len(l.files)+len(r.in(https.ReportDir)) > 0: // Otherwise nothing suggests that the cluster has HTTPS.
		snap.Denied = append(snap.Denied, l.denied...)
	}
	return err
}

// hidesSites reports whether a verdict would be wrong without a directory: a hidden certificate would seem to be missing.
func hidesSites(dir string) bool {
	return dir != https.AccountKey && (IsAtOrBelow(dir, dirs.HTTPS) || IsAtOrBelow(dirs.HTTPS, dir))
}

// decodedHTTPS has certificates and reports with what they were made of.
type decodedHTTPS struct {
	https *HTTPS
	files []File
}

// update returns the same value until its input changes, and nil without any key or report.
func (d *decodedHTTPS) update(keys []File, r *reported) *HTTPS {
	if len(keys)+len(r.in(https.ReportDir)) == 0 {
		return nil
	}
	files := slices.Concat(keys, r.in(https.ReportDir), r.in(reports.MemberDir))
	if !slices.EqualFunc(files, d.files, isSame) {
		*d = decodedHTTPS{NewHTTPS(keys, r.in(https.ReportDir), r.in(reports.MemberDir), d.https), files}
	}
	return d.https
}
