package snapshot

import (
	"context"
	"slices"
	"strings"

	"rollcall/internal/fleet/setting"
	"rollcall/lbsync/reports"
)

// Settings are what a registry has about the settings of services.
type Settings struct {
	Entries setting.Entries
	Reports []setting.Report
	// Members are all load balancers that have not ended. Silent are those whose report is missing, and Older those whose lbsync does not
	// know settings.
	Members, Silent, Older []reports.Member
}

// NewSettings takes the files of [setting.Dir], of [setting.ReportDir], and of [reports.MemberDir].
func NewSettings(settings, settingReports, members []File) *Settings {
	v := &Settings{}
	for _, f := range settings {
		key := strings.TrimPrefix(f.Key, setting.Dir+"/")
		if _, _, isQuestion := setting.ParseQuestion(key); !isQuestion {
			v.Entries = append(v.Entries, setting.ParseEntry(key, f.Value))
		}
	}
	for _, f := range settingReports {
		if r, err := setting.ParseReport(f.Value); err == nil {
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

func (v *Settings) addMember(m reports.Member) {
	wrote := func(r setting.Report) bool {
		return m.Wrote(reports.Report{Name: r.Name, Config: r.Config, Member: r.Member})
	}
	if m.Ended || !m.Settings { // Its last report lasts until its TTL is over.
		v.Reports = slices.DeleteFunc(v.Reports, func(r setting.Report) bool { return r.Member != "" && wrote(r) })
	}
	if m.Ended {
		return
	}
	v.Members = append(v.Members, m)
	switch {
	case slices.ContainsFunc(v.Reports, wrote):
	case m.Settings:
		v.Silent = append(v.Silent, m)
	default:
		v.Older = append(v.Older, m)
	}
}

// ReadSettings returns the entries of some services, and all reports.
func (s Source) ReadSettings(ctx context.Context, services ...string) (*Settings, error) {
	r := newReported()
	if err := s.readOthers(ctx, r, setting.ReportDir, reports.MemberDir); err != nil {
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
	return NewSettings(files, r.in(setting.ReportDir), r.in(reports.MemberDir)), nil
}
