package snapshot

import (
	"context"
	"slices"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
)

// HTTPS is what a registry has about certificates for visitors.
type HTTPS struct {
	*https.State
	reports.Roll[https.Report]
	// Older are the load balancers that take routes, and whose lbsync does not know certificates.
	Older []reports.Member
}

// KeepsNewer reports whether a report's load balancer has a later value of a key than the registry.
func (v *HTTPS) KeepsNewer(r https.Report, key string) bool {
	return slices.ContainsFunc(v.Members, func(m reports.Member) bool {
		return m.ID == r.Member && slices.ContainsFunc(m.Newer, func(c reports.Change) bool { return c.Key == key })
	})
}

// NewHTTPS takes the files of the topic's keys, of its reports, and of the members. A previous value saves work, and may be nil.
func NewHTTPS(keys, httpsReports, members []File, previous *HTTPS) *HTTPS {
	values := map[string]string{}
	for _, f := range keys {
		values[f.Key] = f.Value
	}
	if previous == nil {
		previous = &HTTPS{}
	}
	v := &HTTPS{State: https.NewState(values, previous.State)}
	isOutdated := func(r https.Report) bool { return r.AwaitsOptIn && v.IsOptedIn() }
	current := slices.DeleteFunc(parseAll(httpsReports, https.ParseReport), isOutdated)
	v.Roll = reports.NewRoll(reports.HTTPS, current, parseAll(members, reports.ParseMember))
	for _, m := range v.Others {
		if m.Routes && PredatesHTTPS(m) {
			v.Older = append(v.Older, m)
		}
	}
	return v
}

func (r *reported) https(keys []File, previous *HTTPS) *HTTPS {
	v := NewHTTPS(keys, r.in(reports.HTTPS.Dir), r.in(reports.MemberDir), previous)
	if !r.hasFullNames {
		v.ShortenNames(v.Older)
	}
	return v
}

// PredatesHTTPS reports whether a member runs an lbsync that is too old for certificates. One that knows settings is new enough: if it
// reports no certificates, its machine has not joined.
func PredatesHTTPS(m reports.Member) bool { return !m.HTTPS && !m.Settings && !m.Ended }

// For returns a copy with only the load balancers that should serve a site.
func (v *HTTPS) For(site https.Site, routes *Routes) HTTPS {
	refuses := func(r https.Report) bool { return !r.Takes(site) }
	isUnconcerned := func(m reports.Member) bool {
		r := routes.ReportOf(m)
		return r.Kind == reports.KindFeed || !site.IsFor(r.Limits)
	}
	takers := HTTPS{
		State:   v.State,
		Reports: slices.DeleteFunc(slices.Clone(v.Reports), refuses),
		Silent:  slices.DeleteFunc(slices.Clone(v.Silent), isUnconcerned),
		Older:   slices.DeleteFunc(slices.Clone(v.Older), isUnconcerned),
	}
	return takers
}

// ReadHTTPS returns all certificates and their reports. A previous value saves work, and may be nil.
func (s Source) ReadHTTPS(ctx context.Context, previous *HTTPS) (*HTTPS, error) {
	r := s.newReported()
	if err := s.readOthers(ctx, r, reports.HTTPS.Dir, reports.MemberDir); err != nil {
		return nil, err
	}
	keys, err := s.List(ctx, dirs.HTTPS)
	if err != nil {
		return nil, err
	}
	return r.https(keys, previous), nil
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
	case len(l.files)+len(r.in(reports.HTTPS.Dir)) > 0: // Otherwise nothing suggests that the cluster has HTTPS.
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
	if len(keys)+len(r.in(reports.HTTPS.Dir)) == 0 {
		return nil
	}
	files := slices.Concat(keys, r.in(reports.HTTPS.Dir), r.in(reports.MemberDir))
	if !slices.EqualFunc(files, d.files, isSame) {
		*d = decodedHTTPS{r.https(keys, d.https), files}
	}
	return d.https
}
