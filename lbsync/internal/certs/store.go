package certs

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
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
	// files should be served. Those that are leaving are deleted when no load balancer has them any more.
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
}

func (r *round) run(ctx context.Context) *plan {
	r.createDir()
	r.deleteLeft()
	for batch := range slices.Chunk(r.due(), batchSize) {
		if ctx.Err() == nil {
			r.install(ctx, batch)
		}
	}
	r.dropObsolete()
	r.repair()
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
}

// adoptRedirects continues the work of rollcall-https, which has redirected each name with a file.
func (s *store) adoptRedirects() {
	s.memory.Notes = map[https.Name]note{}
	for name := range s.files {
		s.memory.Notes[name] = note{IsConfirmed: true, IsExpected: true, Redirects: true}
	}
}

// repair writes damaged files again. The load balancer would not start with one.
func (r *round) repair() {
	for _, f := range r.files {
		if f.stamp != (stamp{}) {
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
		f := &file{File: File{Path: r.dir.File(name)}}
		if r.files[name] != nil || !isDamaged(f.Path, isOwn) || r.namedIn(f) != "" {
			continue
		}
		aside := filepath.Join(string(r.dir), filepath.Base(f.Path)+".damaged")
		r.log.Warn("moving a damaged certificate file", "file", f.Path, "to", aside)
		r.noteDisk(r.dir.write("rename", func() error { return os.Rename(f.Path, aside) }))
	}
}

// dropObsolete takes files out of service, unless the load balancer would not start without them.
func (r *round) dropObsolete() {
	for name, f := range r.files {
		reason := r.whyObsolete(f)
		if reason == "" {
			continue
		}
		user := r.namedIn(f)
		if user == "" {
			r.log.Info("certificate removed", "name", name, "reason", reason)
			r.leaving[name] = f
			delete(r.files, name)
		} else if reason != reasonCovered {
			r.faults[name] = "the certificate " + reason + ", but is still in use; delete " + f.Path + " from " + user
		}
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
	return slices.ContainsFunc(https.NamesOf(f.leaf()), func(name https.Name) bool {
		return isValid(r.files[name]) || isValid(r.files[name.Wildcard()])
	})
}

// deleteLeft deletes the files that no load balancer has any more.
func (r *round) deleteLeft() {
	for name, f := range r.leaving {
		if slices.ContainsFunc(r.balancers, func(b *Balancer) bool { return b.mayUse(name) }) {
			continue
		}
		if r.namedIn(f) != "" { // The operator has added it meanwhile.
			r.files[name] = f
		} else if err := r.dir.remove(f); err != nil {
			r.noteDisk(err)
			continue
		}
		delete(r.leaving, name)
	}
}

func (r *round) namedIn(f *file) (user string) {
	for _, b := range r.balancers {
		user = cmp.Or(user, b.outlet.NamedIn(f.Path))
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
