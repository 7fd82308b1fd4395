package lbsyncd

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/security/enroll"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
)

// announceTimeout limits how long an lbsync that cannot start waits for the registry. systemd soon starts it again.
const announceTimeout = 3 * time.Second

// announce is for a joined machine whose lbsync will not update its load balancer. That has left at the last shutdown and now serves
// again, so announce makes it a silent member, which holds up waits. The next lbsync that updates it resumes that member.
func (s *Supervisor) announce(ctx context.Context, fault string) {
	if err := s.enrolSavedMember(ctx, fault); err != nil {
		s.log.WarnContext(ctx, "failed to tell the registry that the load balancer runs without lbsync", "error", err)
	}
}

// enrolSavedMember uses only what the join and earlier runs have saved.
func (s *Supervisor) enrolSavedMember(ctx context.Context, fault string) error {
	root, isPackaged := strings.CutSuffix(s.options.Path, packageSettings+"lbsync.yaml")
	if !isPackaged {
		return nil
	}
	dir := root + "/var/lib/rollcall/balancer/"
	files := config.TLS{CACert: root + packageSettings + "ca.pem", Cert: dir + "cert.pem", Key: dir + "key.pem"}
	machine, hasJoined := enroll.Joined(files.Cert)
	member := savedMember(root, machine.Name)
	if !hasJoined || member.ID == "" || !balancerRuns() {
		return nil
	}
	source, err := follow.ConfiguredSource(&config.Config{Endpoints: enroll.Endpoints(files.Cert, nil), TLS: files}, s.log)
	if err != nil {
		return err
	}
	member.SettingsFault = fault
	ctx, cancel := context.WithTimeout(ctx, announceTimeout)
	defer cancel()
	return enrolForAll(ctx, source, member)
}

// enrolForAll writes a member that may serve any service and take any topic, unless its machine has a member already.
func enrolForAll(ctx context.Context, source follow.Source, member reports.Member) error {
	members, err := source.List(ctx, reports.MemberDir(dirs.Reports))
	if err != nil {
		return err
	}
	for _, e := range members.Entries {
		other, err := reports.ParseMember(e.Value)
		if err == nil && other.Name == member.Name && !other.Ended {
			return nil
		}
		member.Prefixes = append(member.Prefixes, other.Prefixes...)
	}
	hosts, err := source.List(ctx, dirs.Services)
	if err != nil {
		return err
	}
	for _, name := range namesOf(hosts.Entries) {
		member.Prefixes = append(member.Prefixes, dirs.Services+"/"+name)
	}
	slices.Sort(member.Prefixes)
	member.Prefixes = slices.Compact(member.Prefixes)
	member = reports.WithAllTopics(member)
	return source.Put(ctx, member.Key(dirs.Reports), member.Text(), 0)
}

// memberFiles match the files with the labels of members, in the set-ups of "registry join" and "registry lbsync init".
var memberFiles = []string{
	packageState + "/*/member",
	"/etc/haproxy/.*.rollcall-member", "/etc/haproxy/*/.*.rollcall-member",
	"/etc/nginx/.*.rollcall-member", "/etc/nginx/*/.*.rollcall-member",
}

// savedMember returns the member with a name that has saved its pools last, because no lbsync may ever resume the others. It has no ID if
// there is none.
func savedMember(root, name string) reports.Member {
	member := reports.Member{Name: name}
	var latest time.Time
	for _, pattern := range memberFiles {
		paths, _ := filepath.Glob(root + pattern) // An invalid pattern matches nothing.
		for _, path := range paths {
			label, _ := smallfile.Read(path) // An unreadable one is nobody's.
			id, isOwn := strings.CutPrefix(strings.TrimSpace(string(label)), name+".")
			if saved := poolsSavedAt(path); isOwn && saved.After(latest) {
				member.ID = id
				latest = saved
			}
		}
	}
	return member
}

func poolsSavedAt(memberFile string) time.Time {
	for _, name := range []string{"pools.json", "pools"} {
		if info, err := os.Stat(strings.TrimSuffix(memberFile, "member") + name); err == nil {
			return info.ModTime()
		}
	}
	return time.Time{}
}

// balancerRuns reports whether the machine has a process of HAProxy or nginx.
func balancerRuns() bool {
	paths, _ := filepath.Glob("/proc/[0-9]*/comm") // The pattern is valid.
	return slices.ContainsFunc(paths, func(path string) bool {
		name, _ := os.ReadFile(path) // The process may have ended.
		return string(name) == "haproxy\n" || string(name) == "nginx\n"
	})
}
