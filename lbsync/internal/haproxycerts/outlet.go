// Package haproxycerts gives HAProxy the certificates for visitors, and the names whose challenges it answers and that it redirects.
//
// All of that is on the disk for the next start, and reaches the running worker by its socket (worker.go, store.go, tables.go). Only the
// lines that open port 443 need a reload (lines.go, editor.go). Without a runtime socket, each change needs one (reloads.go).
// Placeholders are the exception: only the running worker has them (placeholders.go).
package haproxycerts

import (
	"context"
	"errors"
	"fmt"
	"os"

	"rollcall/internal/base/text"
	"rollcall/internal/model/https"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/haproxyapi"
)

// HAProxy is what the driver knows about its load balancer.
type HAProxy struct {
	// Runtime is nil without a runtime socket.
	Runtime *haproxyapi.Client
	// Program runs HAProxy, and has none of its arguments.
	Program config.Command
	// Files returns the paths of the whole configuration. Generated is the one that lbsync writes.
	Files     func() []string
	Generated string
	// CheckWith checks the whole configuration with a draft in the place of one file.
	CheckWith func(ctx context.Context, path, draft string) error
	// Process identifies the running HAProxy without the socket. It returns "" if none is visible.
	Process func() string
	Reloads *Reloads
}

// An Outlet implements [certs.Outlet].
type Outlet struct {
	haproxy  HAProxy
	editor   editor
	reloader reloader
	// worker is the one that the previous Sync has seen; nil for none.
	worker *worker
}

// New reads and writes nothing.
func New(h HAProxy) *Outlet { return &Outlet{haproxy: h, editor: editor{haproxy: h}} }

// A view is what one HAProxy runs, or will run when it starts.
type view struct {
	content
	process      string
	config       configuration
	refused      map[https.Name]string
	reloadReason string
	// awaitsPlaceholder has the names whose handshakes fail until a later Sync.
	awaitsPlaceholder map[https.Name]bool
}

// content is what HAProxy has read from the directory.
type content struct {
	// HasDirectory is true if a bind line takes all certificates.
	HasDirectory bool `json:"directory"`
	// IDs has [https.IDOf] each chain.
	IDs map[https.Name]string `json:"ids"`
	// Tables has those that a rule uses.
	Tables map[table]entries `json:"tables"`
}

func newContent(hasDirectory bool) content {
	return content{HasDirectory: hasDirectory, IDs: map[https.Name]string{}, Tables: map[table]entries{}}
}

// Sync implements [certs.Outlet].
func (o *Outlet) Sync(ctx context.Context, goal certs.Goal) (certs.Outcome, error) {
	if !text.ConsistsOf(string(goal.Dir), "/._-") {
		return certs.Outcome{}, fmt.Errorf("HAProxy's rules cannot name %q; use a path of letters, digits and /._- for tls.cacert", goal.Dir)
	}
	if err := os.MkdirAll(goal.Dir.Certs(), 0o700); err != nil {
		return certs.Outcome{}, err
	}
	if err := writeTables(goal); err != nil {
		return certs.Outcome{}, err
	}
	o.haproxy.Reloads.certificates.Store(int64(len(goal.Files)))
	latest := o.haproxy.Reloads.latest() // The view must not be older than this reload.
	v, err := o.apply(ctx, goal, latest)
	if err != nil {
		return certs.Outcome{}, err
	}
	outcome := v.outcome(goal)
	if v.HasDirectory && v.process != "" {
		o.editor.finish()
		return outcome, nil
	}
	err = o.editor.configure(ctx, goal, latest, &outcome)
	if err == nil && o.haproxy.Runtime == nil && outcome.ReloadReason == linesReason {
		_, err = o.reloader.apply(o.haproxy, goal, latest) // The reload for the lines loads the files, too.
	}
	return outcome, err
}

func (o *Outlet) apply(ctx context.Context, goal certs.Goal, latest reload) (view, error) {
	if o.haproxy.Runtime == nil {
		return o.reloader.apply(o.haproxy, goal, latest)
	}
	var v view
	err := o.haproxy.Runtime.Run(ctx, func(r *haproxyapi.Round) (err error) {
		process := fmt.Sprintf("%d@%s", r.PID, r.Started)
		if o.worker == nil || o.worker.process != process {
			o.worker = newWorker(process, readConfiguration(o.haproxy.Files()))
		}
		v, err = o.worker.apply(ctx, r, goal)
		return err
	})
	if errors.Is(err, haproxyapi.ErrNotRunning) {
		c := readConfiguration(o.haproxy.Files())
		return view{content: c.contentAtStart(goal), config: c}, nil
	}
	return v, err
}

// ReadUsers implements [certs.Outlet].
func (o *Outlet) ReadUsers(dir certs.Dir) certs.Users {
	return readConfiguration(o.haproxy.Files()).users(dir)
}
