// Package nginxcerts gives nginx the certificates for visitors, by files that the operator includes once.
//
// A variable selects the certificate, so the operator's own server block serves all names. A block for each name would need a copy of the
// operator's rules, and with 1,000 names it would add seconds to each check and reload, and so to each change of hosts.
//
// With a variable, nginx's unprivileged workers load the certificate at each handshake. They read copies whose keys are encrypted, and
// inherit the password from the master, which reads it as root. A worker opens a copy twice, for the chain and for the key, so a copy never
// changes: a renewal writes another one, and needs a reload.
//
// Directives that can conflict with the operator's or depend on nginx's version, such as listen, are advice. Only the server block of
// "registry join" leaves its listen lines to lbsync.
package nginxcerts

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"rollcall/internal/model/https"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/paths"
)

// Nginx is what an outlet needs from the driver.
type Nginx struct {
	// Main is nginx's main file. Upstreams is a file without server blocks for visitors, which need not be read.
	Main, Upstreams string
	// Test runs "nginx -t" on a file for the http block. It is nil if lbsync cannot run nginx.
	Test func(ctx context.Context, path string) error
	// Process returns [certs.Outcome].Process.
	Process func(context.Context) string
}

// An Outlet is nginx as a [certs.Outlet].
type Outlet struct {
	nginx  Nginx
	record *record
	// unusedSince has the copies that only old workers may still need.
	unusedSince map[string]time.Time
	// hasHTTP2Directive is nil until nginx has been asked.
	hasHTTP2Directive *bool
}

// New returns an outlet. It writes nothing before the first Sync.
func New(nginx Nginx) *Outlet { return &Outlet{nginx: nginx, record: recordOf(nginx.Main)} }

// BeginReload must precede each reload. The driver calls confirm if the reload has worked.
func (o *Outlet) BeginReload() (confirm func()) { return o.record.beginReload() }

// Sync implements [certs.Outlet].
func (o *Outlet) Sync(ctx context.Context, goal certs.Goal) (certs.Outcome, error) {
	o.record.writing.Lock()
	defer o.record.writing.Unlock()
	dir := dirOf(goal.Dir, o.nginx.Main)
	copies, err := dir.writeCopies(goal.Files)
	if err != nil {
		return certs.Outcome{}, fmt.Errorf("copy the certificates for nginx: %w", err)
	}
	placeholders, err := dir.writePlaceholders(goal.Placeholders)
	if err != nil {
		return certs.Outcome{}, fmt.Errorf("write a placeholder certificate for nginx: %w", err)
	}
	l, obstacle, err := o.readLayout(ctx, dir, goal.IsOff)
	if err != nil {
		return certs.Outcome{}, fmt.Errorf("write nginx's lines for port 443: %w", err)
	}
	p := newPlan(goal, copies, placeholders, l)
	if err := dir.writeIncludes(p); err != nil {
		return certs.Outcome{}, fmt.Errorf("write nginx's files for HTTPS: %w", err)
	}
	running, isCurrent, err := o.record.compare(dir.file(recordFile), p.facts())
	if err != nil {
		return certs.Outcome{}, fmt.Errorf("record what nginx has loaded: %w", err)
	}
	outcome := p.outcome(running)
	outcome.Process = o.nginx.Process(ctx)
	outcome.Advice = obstacle
	if obstacle == "" {
		outcome.Advice, outcome.Lines = advise(p, func() bool { return o.knowsHTTP2Directive(ctx) })
	}
	if isCurrent || !outcome.IsConfigured {
		o.removeUnusedCopies(dir, p.allCopies())
		return outcome, nil
	}
	o.unusedSince = nil
	if outcome.Process != "" {
		outcome.ReloadReason = "the certificates or names for HTTPS have changed"
	}
	return outcome, nil
}

// ReadUsers implements [certs.Outlet].
func (o *Outlet) ReadUsers(dir certs.Dir) certs.Users {
	l := layout{config: o.read(dirOf(dir, o.nginx.Main))}
	byBase := map[string]string{}
	for _, d := range l.config.Main.All() {
		if !namesCertificate(d) {
			continue
		}
		for _, path := range []string{l.writtenPathOf(d), l.pathOf(d)} {
			base := filepath.Base(path)
			if byBase[base] == "" && paths.AreSame(filepath.Dir(path), dir.Certs()) {
				byBase[base] = d.File.Path
			}
		}
	}
	return func(path string) string { return byBase[filepath.Base(path)] }
}

// readLayout first opens port 443, if the configuration leaves that to lbsync. Obstacle says why it cannot.
func (o *Outlet) readLayout(ctx context.Context, dir ownDir, isOff bool) (l *layout, obstacle string, err error) {
	l = newLayout(o.read(dir), dir)
	hasChanged, obstacle, err := l.openPort(ctx, isOff)
	if hasChanged {
		l = newLayout(o.read(dir), dir)
	}
	return l, obstacle, err
}

// read leaves lbsync's files empty, except for the listen lines.
func (o *Outlet) read(dir ownDir) *nginxconf.Config {
	own := paths.Resolve(string(dir))
	isWanted := func(path string) bool {
		return path != o.nginx.Upstreams && (filepath.Dir(paths.Resolve(path)) != own || filepath.Base(path) == listenFile)
	}
	return nginxconf.ReadSome(o.nginx.Main, isWanted)
}

// copyNames has the file name of each name's copy. Equal certificates share one.
type copyNames map[https.Name]string
