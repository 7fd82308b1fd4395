package certs

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/security/sitekeys"
)

// A store has a machine's files. All its load balancers share it, and it outlasts reloads of lbsync. One goroutine uses it.
type store struct {
	dir    Dir
	memory memory
	trust  trust
	// files should be served. Those that are leaving are their names' own, and are deleted when no load balancer has them any more.
	files, leaving files
	failures       map[https.Name]failure
	// hasDir is true if the latest round had the directory. isLockedOut is true if that was deleted, and its parent is read-only.
	hasDir, isLockedOut bool
}

func openStore(dir Dir) *store {
	return &store{
		dir: dir, memory: loadMemory(dir), trust: trust{load: sitekeys.SystemRoots, byID: map[string]bool{}},
		files: files{}, leaving: files{}, failures: map[https.Name]failure{},
	}
}

// A round brings the store up to date once.
type round struct {
	*store
	registry  Registry
	balancers []*Balancer
	log       *slog.Logger

	now     time.Time
	token   sitekeys.Token
	isOff   bool
	isKnown bool // whether the registry has answered
	state   *https.State
	sites   https.Sites

	faults  map[https.Name]string
	diskErr error
	users   []Users // nil until the round needs them
}

func (r *round) run(ctx context.Context) *plan {
	r.createDir()
	r.deleteLeft()
	r.installDue(ctx)
	r.dropObsolete()
	r.assignPaths()
	r.writeMissing()
	r.setAsideDamaged()
	p := r.newPlan()
	r.noteDisk(r.memory.save(r.dir))
	p.err = r.diskErr
	return p
}

func (r *round) createDir() {
	err := r.dir.create()
	r.noteDisk(err)
	r.isLockedOut = r.hasDir && errors.Is(err, syscall.EROFS)
	r.hasDir = err == nil
}

func (r *round) noteDisk(err error) { r.diskErr = cmp.Or(r.diskErr, err) }

// scan adopts the files of an earlier run and of rollcall-https, and finds those that were deleted or damaged.
func (s *store) scan() {
	names := slices.AppendSeq(s.dir.names(), maps.Keys(s.files))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		known := s.files[name]
		isUnchanged := known != nil && known.stamp == stampOf(known.Path)
		if isUnchanged || s.leaving[name] != nil {
			continue
		}
		found, err := s.dir.read(name)
		if err == nil {
			found.upload = s.memory.Notes[name].Upload
			s.files[name] = found
		} else if known != nil {
			known.stamp = stamp{}
		}
	}
	s.recallShares()
}

// adoptRedirects continues the work of rollcall-https, which has redirected each name with a file.
func (s *store) adoptRedirects() {
	s.memory.Notes = map[https.Name]note{}
	for name := range s.files {
		s.memory.Notes[name] = note{IsConfirmed: true, IsExpected: true, Redirects: true}
	}
}

// writeMissing writes the files that are damaged, or that a name has begun to need. The load balancer would not start without them.
func (r *round) writeMissing() {
	for _, f := range r.files {
		if f.shares != "" || f.stamp != (stamp{}) {
			continue
		}
		_, err := r.dir.draft(f)
		if err == nil {
			err = r.dir.put(f)
		}
		r.noteDisk(err)
		r.noteDisk(r.dir.endDrafts())
	}
}

// setAsideDamaged moves away the damaged files that nothing has replaced. HAProxy would accept no configuration, and so no new host.
func (r *round) setAsideDamaged() {
	for _, name := range r.dir.names() {
		_, isOwn := r.memory.Notes[name]
		path := r.dir.File(name)
		isInUse := r.files[name] != nil && r.files[name].shares == ""
		if isInUse || !isDamaged(path, isOwn) || r.namedIn(name) != "" {
			continue
		}
		aside := filepath.Join(string(r.dir), filepath.Base(path)+".damaged")
		r.log.Warn("moving a damaged certificate file", "file", path, "to", aside)
		r.noteDisk(r.dir.write("rename", func() error { return os.Rename(path, aside) }))
	}
}

// dropObsolete takes files out of service, unless the load balancer would not start without them.
func (r *round) dropObsolete() {
	for name, f := range r.files {
		reason := r.whyObsolete(f)
		if reason == "" {
			continue
		}
		user := r.namedIn(name)
		if user == "" {
			r.log.Info("certificate removed", "name", name, "reason", reason)
			r.retire(f)
			delete(r.files, name)
		} else if reason != reasonCovered {
			r.faults[name] = "the certificate " + reason + ", but is still in use; delete " + r.dir.File(name) + " from " + user
		}
	}
}

// retire has a name's own file deleted, if there is one.
func (r *round) retire(f *file) {
	if f.shares == "" && stampOf(f.Path) != (stamp{}) {
		r.leaving[f.Name] = f
	}
}

const reasonCovered = "is covered by a wildcard"

// whyObsolete returns an empty text for a file that stays. A key that is merely missing is no reason.
func (r *round) whyObsolete(f *file) string {
	site, _ := r.sites.Find(f.Name)
	source := f.sourceIn(r.state)
	hasValid := site.Certificate != nil && site.Certificate.Validity().Contains(r.now)
	hasSuccessor := hasValid && !r.failures[f.Name].isFinal
	wildcard := r.files[f.Name.Wildcard()]
	switch {
	case !r.isKnown:
		return ""
	case hasValid && !https.Lists(site.Certificate.Leaf(), f.Name) && wildcard != nil && wildcard.id == site.Certificate.ID():
		return reasonCovered
	case f.hasExpired(r.now) && (!r.isExpected(f.Name) || r.shadows(f)):
		return "has expired"
	case hasSuccessor:
		return ""
	case source.IsRemoved:
		return "was removed"
	case source.Certificate != nil && !https.Covers(source.Certificate.Leaf(), f.Name) && !site.IsManaged:
		return "was replaced by one without this name"
	}
	return ""
}

// isExpected also counts a name that was redirected when the registry lost its certificate.
func (r *round) isExpected(name https.Name) bool {
	site, _ := r.sites.Find(name)
	return site.IsExpected || r.isLost(name) && r.memory.Notes[name].Redirects && !r.state.Issued[name].IsRemoved
}

// shadows reports whether HAProxy might prefer a file to a valid one. It takes the names from the certificate, and exact ones win.
func (r *round) shadows(f *file) bool {
	isValid := func(other *file) bool { return other != nil && !other.hasExpired(r.now) }
	return r.outranksRSA(f) || slices.ContainsFunc(f.leaf().DNSNames, func(listed string) bool {
		name := https.Name(strings.ToLower(listed))
		return isValid(r.files[name]) || isValid(r.files[name.Wildcard()])
	})
}

// outranksRSA reports whether a file has ECDSA, and covers a name with a valid RSA certificate. HAProxy then prefers even a wildcard.
func (r *round) outranksRSA(f *file) bool {
	if f.leaf().PublicKeyAlgorithm != x509.ECDSA {
		return false
	}
	for name, other := range r.files {
		if other.leaf().PublicKeyAlgorithm == x509.RSA && !other.hasExpired(r.now) && https.Covers(f.leaf(), name) {
			return true
		}
	}
	return false
}

// deleteLeft deletes the files that no load balancer has any more.
func (r *round) deleteLeft() {
	for name, f := range r.leaving {
		if slices.ContainsFunc(r.balancers, func(b *Balancer) bool { return b.mayUse(name) }) {
			continue
		}
		if r.namedIn(name) != "" { // The operator has added it meanwhile.
			r.files[name] = f
		} else if err := r.dir.remove(f); err != nil {
			r.noteDisk(err)
			continue
		}
		delete(r.leaving, name)
	}
}

// namedIn returns the operator's file that needs a name's own file; empty for none.
func (r *round) namedIn(name https.Name) (user string) {
	if r.users == nil {
		for _, b := range r.balancers {
			r.users = append(r.users, b.outlet.ReadUsers(r.dir))
		}
	}
	for _, userOf := range r.users {
		user = cmp.Or(user, userOf(r.dir.File(name)))
	}
	return user
}

func (r *round) invitation() invitation {
	if r.isOff {
		return invitation{}
	}
	return invitation{isOptedIn: r.memory.IsOptedIn, hasToken: r.token != ""}
}

// takes reports whether some load balancer should get a site's key. A file that exists is renewed in any case, because it has visitors.
func (r *round) takes(site https.Site) bool {
	if r.invitation().hasToken && site.Key == site.Name.Key(https.IssuedDir) { // "rollcall-https sync" expects these whatever the limits.
		return true
	}
	return r.files[site.Name] != nil || slices.ContainsFunc(r.balancers, func(b *Balancer) bool {
		return b.takesPart(r.invitation()) && site.IsFor(b.o.Report.Limits)
	})
}
