package snapshot

import (
	"context"
	"slices"
	"strings"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
)

// Settings are what a registry has about the settings of services.
type Settings struct {
	Entries setting.Entries
	// The lbsync of its Others is too old for settings.
	reports.Roll[setting.Report]
}

// NewSettings takes the files of the topic's keys, of its reports, and of the members.
func NewSettings(settings, settingReports, members []File) *Settings {
	all := parseAll(settingReports, setting.ParseReport)
	v := &Settings{Roll: reports.NewRoll(reports.Settings, all, parseAll(members, reports.ParseMember))}
	for _, f := range settings {
		key := strings.TrimPrefix(f.Key, dirs.Settings+"/")
		if _, _, isQuestion := setting.ParseQuestion(key); !isQuestion {
			v.Entries = append(v.Entries, setting.ParseEntry(key, f.Value))
		}
	}
	return v
}

func (r *reported) settings(files []File) *Settings {
	v := NewSettings(files, r.in(reports.Settings.Dir), r.in(reports.MemberDir))
	if !r.hasFullNames {
		v.ShortenNames()
	}
	return v
}

// ReadSettings returns the entries of some services, and all reports.
func (s Source) ReadSettings(ctx context.Context, services ...string) (*Settings, error) {
	r := s.newReported()
	if err := s.readOthers(ctx, r, reports.Settings.Dir, reports.MemberDir); err != nil {
		return nil, err
	}
	var files []File
	for _, service := range services {
		found, err := s.List(ctx, setting.ServiceDir(service))
		if err != nil {
			return nil, err
		}
		files = append(files, found...)
	}
	return r.settings(files), nil
}

func (s Source) addSettings(ctx context.Context, snap *Snapshot, r *reported) error {
	l, err := s.treeIfAllowed(ctx, dirs.Settings)
	snap.Denied = append(snap.Denied, l.denied...)
	if s.Store != nil {
		snap.Settings = s.Store.settings.update(l.files, r, s.Store.secret)
	} else {
		snap.Settings = new(decodedSettings).update(l.files, r, snap.Denied)
	}
	return err
}

// decodedSettings are settings with what they were made of.
type decodedSettings struct {
	settings       *Settings
	files          []File
	secretServices []string
}

// update returns the same value until its input changes. It leaves out each service whose hosts or settings are in a hidden directory.
func (d *decodedSettings) update(entries []File, r *reported, hidden []string) *Settings {
	secret := r.servicesIn(hidden)
	files := slices.Concat(entries, r.in(reports.Settings.Dir), r.in(reports.MemberDir))
	if d.settings != nil && slices.EqualFunc(files, d.files, isSame) && slices.Equal(secret, d.secretServices) {
		return d.settings
	}
	v := r.settings(entries)
	v.remove(func(service string) bool {
		dir := setting.ServiceDir(service)
		overlaps := func(other string) bool { return IsAtOrBelow(dir, other) || IsAtOrBelow(other, dir) }
		_, isSecret := slices.BinarySearch(secret, service)
		return isSecret || slices.ContainsFunc(hidden, overlaps) || isInAny(dirs.Services+"/"+service, hidden)
	})
	*d = decodedSettings{v, files, secret}
	return v
}

// remove drops all that may be about some services. An answer does not name its service.
func (v *Settings) remove(isHidden func(service string) bool) {
	v.Entries = slices.DeleteFunc(v.Entries, func(e setting.Entry) bool { return isHidden(e.Service) })
	for i := range v.Reports {
		report := &v.Reports[i]
		report.Answers = nil
		for j, g := range report.Groups {
			report.Groups[j].Services = slices.DeleteFunc(g.Services, isHidden)
		}
		report.Groups = slices.DeleteFunc(report.Groups, func(g setting.Group) bool { return len(g.Services) == 0 })
	}
}
