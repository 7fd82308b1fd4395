package publish

import (
	"context"
	"net/netip"
	"path"
	"slices"
	"strings"
	"time"

	"rollcall/internal/model/reports"
)

// An Identity keeps the label of a member on its machine, so that a balancer stays the same member when lbsync restarts.
type Identity interface {
	// Label returns what was saved; empty for nothing.
	Label() string
	// SaveLabel replaces it.
	SaveLabel(label string) error
}

// enrol gives each balancer that has reports a member. It returns those to write: new and renamed ones, and what the registry has lost or
// somebody has changed.
func (r *Reporter) enrol(ctx context.Context, list []reports.Report, what scope) (changed []*reports.Member, err error) {
	prefixes := map[string][]string{} // by file
	for _, report := range list {
		prefixes[report.Config] = append(prefixes[report.Config], report.Prefix)
	}
	var enrolled map[string]reports.Member
	for config, served := range prefixes {
		slices.Sort(served)
		served = slices.Compact(served)
		if m := r.members[config]; m != nil && what == changedOnly {
			r.describe(m, served, list)
			if m.Text() == r.stored[config] {
				continue
			}
		}
		if enrolled == nil {
			if enrolled, err = r.readMembers(ctx); err != nil {
				return nil, err
			}
		}
		m := r.enrolOne(config, enrolled)
		r.describe(m, served, list)
		r.stored[config] = enrolled[m.Label()].Text()
		if _, isRenamed := r.renamed[config]; isRenamed || m.Text() != r.stored[config] {
			changed = append(changed, m)
		}
	}
	return changed, nil
}

// describe brings the fields of a member up to date that change while it runs.
func (r *Reporter) describe(m *reports.Member, prefixes []string, list []reports.Report) {
	m.Prefixes = prefixes
	m.Inherited = inheritedOf(list, m.Config)
	m.Routes = r.Routed[m.Config]
	m.HTTPS = r.HTTPS[m.Config]
	m.SettingsFault = r.settingsFault()
	m.Newer, m.MoreNewer = r.newer()
	if rules := r.Rules[m.Config]; rules != nil {
		m.Rules = rules()
	}
}

// writeMember writes one member.
func (r *Reporter) writeMember(ctx context.Context, m *reports.Member) error {
	text := m.Text()
	if err := r.put(ctx, m.Key(r.Root), text, 0); err != nil {
		delete(r.stored, m.Config) // It may have arrived.
		return err
	}
	r.stored[m.Config] = text
	previous, isRenamed := r.renamed[m.Config]
	if !isRenamed {
		return nil
	}
	if err := r.endRenamed(ctx, previous); err == nil { // Access rules may refuse the previous name. Then somebody has to forget it.
		r.finishRename(m)
	}
	return nil
}

// endRenamed ends a member under a previous name, and its reports. If they only expired, nodes would record a [reports.Absence].
func (r *Reporter) endRenamed(ctx context.Context, previous reports.Member) error {
	for _, report := range r.Reports() {
		if report.Config != previous.Config {
			continue
		}
		report.Name = previous.Name
		report.At = time.Now().UTC()
		report.Ended = true
		key := r.identifyAs(&previous, &report)
		if err := r.put(ctx, key, report.Text(), reports.TTL); err != nil {
			return err
		}
	}
	return r.end(ctx, previous)
}

// finishRename saves the new label. Call it when the previous member is gone: until then, the next start needs the previous label.
func (r *Reporter) finishRename(m *reports.Member) {
	delete(r.renamed, m.Config)
	_ = r.Identities[m.Config].SaveLabel(m.Label()) // The next start finds the member by the previous label, too.
}

// maxNewerBytes is the room for [reports.Member].Newer, which is enough for some hundred changes.
const maxNewerBytes = 64 << 10

// newer returns the changes that fit into a member, and the number of the others.
func (r *Reporter) newer() (listed []reports.Change, more int) {
	if r.Newer == nil {
		return nil, 0
	}
	room := maxNewerBytes
	for _, c := range r.Newer() {
		if size := len(c.Key) + len(c.Value) + len(c.Version); size <= room {
			listed = append(listed, c)
			room -= size
		} else {
			more++
		}
	}
	return listed, more
}

// SetSettingsFault sets that field of all members, and reports whether it has changed. It may be called from any goroutine.
func (r *Reporter) SetSettingsFault(fault string) bool {
	previous := r.settingsFault()
	r.fault.Store(&fault)
	return fault != previous
}

func (r *Reporter) settingsFault() string {
	if fault := r.fault.Load(); fault != nil {
		return *fault
	}
	return ""
}

// A member has to fit into one request, so it names at most maxInherited hosts, and the keys of maxInheritedKeys.
const (
	maxInherited     = 10_000
	maxInheritedKeys = 500
)

// inheritedOf returns [reports.Member].Inherited for the balancer with a file.
func inheritedOf(list []reports.Report, config string) map[string]map[netip.AddrPort]string {
	all := map[string]map[netip.AddrPort]string{}
	count := 0
	for i := range list {
		r := &list[i]
		if r.Config != config || len(r.Inherited) == 0 || count+len(r.Inherited) > maxInherited {
			continue
		}
		count += len(r.Inherited)
		prefix := path.Clean("/" + r.Prefix)
		if all[prefix] == nil {
			all[prefix] = map[netip.AddrPort]string{}
		}
		for addr, key := range r.Inherited {
			if count > maxInheritedKeys {
				key = ""
			}
			all[prefix][addr] = key
		}
	}
	return all
}

// readMembers returns the members that have not ended, by their labels.
func (r *Reporter) readMembers(ctx context.Context) (map[string]reports.Member, error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	entries, err := r.List(ctx, reports.MemberDir(r.Root))
	all := make(map[string]reports.Member, len(entries))
	for _, e := range entries {
		if m, err := reports.ParseMember(e.Value); err == nil && !m.Ended {
			all[m.Label()] = m
		}
	}
	return all, err
}

func (r *Reporter) enrolOne(config string, enrolled map[string]reports.Member) *reports.Member {
	m := r.members[config]
	switch {
	case m == nil:
		m = r.resume(config, enrolled)
	case enrolled[m.Label()].Started.After(m.Started): // A clone has started with a copy of the label.
		m = r.newMember(config, reports.NewID())
	}
	r.members[config] = m
	r.ids.set(config, m.ID)
	if previous, isRenamed := r.renamed[config]; isRenamed && enrolled[previous.Label()].ID == "" {
		r.finishRename(m)
	}
	known, isEnrolled := enrolled[m.Label()]
	for _, other := range enrolled {
		sharesKeys := other.Name == m.Name && other.Config == m.Config && other.ID != m.ID && !other.Clone
		m.Clone = m.Clone || known.Clone || sharesKeys && (!isEnrolled || other.ID < m.ID)
	}
	return m
}

// MemberID returns the id of the balancer with a file; empty until it has one. It may be called from any goroutine.
func (r *Reporter) MemberID(config string) string { return r.ids.get(config) }

// resume returns the member that a balancer was before this process started, or else a new one. A member under a previous name stays
// until the new one is written: access rules may refuse the new name, and the balancer serves all the same.
func (r *Reporter) resume(config string, enrolled map[string]reports.Member) *reports.Member {
	label := r.Identities[config].Label()
	previous, there := enrolled[label]
	if isCopy := previous.InstanceID != "" && r.InstanceID != "" && previous.InstanceID != r.InstanceID; isCopy {
		return r.newMember(config, reports.NewID()) // The label has come with an image. Its owner may serve on without an lbsync.
	}
	if id, same := strings.CutPrefix(label, r.Name+"."); same && len(id) == len(reports.NewID()) {
		return r.newMember(config, id)
	}
	successor := r.memberWith(config, reports.KeyHash(config, label)) // A rename that was interrupted continues with the same id.
	if there && previous.InstanceID == r.InstanceID {
		r.renamed[config] = previous
		return successor
	}
	if written, isWritten := enrolled[successor.Label()]; isWritten && written.InstanceID == r.InstanceID {
		return r.newMember(config, successor.ID)
	}
	return r.newMember(config, reports.NewID())
}

// newMember saves the label of a member. If that fails, the id follows from the file: each restart would leave a silent member behind.
func (r *Reporter) newMember(config, id string) *reports.Member {
	m := r.memberWith(config, id)
	if identity := r.Identities[config]; identity.Label() != m.Label() {
		if err := identity.SaveLabel(m.Label()); err != nil && r.members[config] == nil {
			r.Log.Warn("failed to save the load balancer's id; set state_dir", "config", config, "error", err)
			m.ID = reports.KeyHash(config, "")
		}
	}
	return m
}

func (r *Reporter) memberWith(config, id string) *reports.Member {
	return &reports.Member{ID: id, Name: r.Name, Config: config, InstanceID: r.InstanceID, Started: time.Now().UTC(), Settings: true}
}

// end tells the registry that nobody has to wait for a member any more.
func (r *Reporter) end(ctx context.Context, m reports.Member) error {
	m.Ended = true
	return r.put(ctx, m.Key(r.Root), m.Text(), reports.TTL)
}

// Leave ends the membership of the balancer with a file. Call it when Run has returned, and only if the balancer ends, too.
func (r *Reporter) Leave(ctx context.Context, config string) {
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	if r.List != nil && !r.findMember(ctx, config) {
		return
	}
	m := r.members[config]
	var err error
	if m != nil {
		err = r.end(ctx, *m)
	}
	if previous, isRenamed := r.renamed[config]; isRenamed {
		_ = r.endRenamed(ctx, previous) // Access rules may refuse either name.
	}
	for key, report := range r.lastReports(config) {
		if report.Ended = true; err == nil {
			err = r.put(ctx, key, report.Text(), reports.TTL)
		}
		delete(r.latest, key)
	}
	delete(r.members, config)
	if err != nil && m != nil {
		r.Log.Warn("failed to deregister load balancer; waits may block on it until it is forgotten",
			"command", "registry balancers --forget "+m.Label(), "error", err)
	}
}

// findMember reports whether the balancer with a file has a member. Before the first report, it can be that of the previous process.
func (r *Reporter) findMember(ctx context.Context, config string) bool {
	if r.members[config] != nil {
		return true
	}
	label := r.Identities[config].Label()
	if label == "" {
		return false
	}
	enrolled, _ := r.readMembers(ctx) // A registry that does not answer cannot be told either.
	previous, there := enrolled[label]
	if !there || previous.InstanceID != r.InstanceID {
		return false
	}
	r.members[config] = &previous
	return true
}

// lastReports returns the reports of a balancer by their keys: the present ones, and those of removed services that have not expired.
func (r *Reporter) lastReports(config string) map[string]reports.Report {
	all := map[string]reports.Report{}
	for key, sent := range r.latest {
		if report := sent.report; report.Config == config && r.identify(&report) == key { // Another key is a clone's now.
			all[key] = report
		}
	}
	for _, report := range r.Reports() {
		if report.Config == config {
			key := r.identify(&report)
			report.At = time.Now().UTC()
			all[key] = report
		}
	}
	return all
}
