package lbsync

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"regexp"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/configfile"
	"rollcall/lbsync/internal/live"
)

// A targetFile is the file of a target, with the candidate that may replace it.
type targetFile struct {
	*configfile.File
	conf      *Target
	routes    routeRenderer
	candidate configfile.Candidate
	stagedFor string // the generation of the goal for which the candidate was made
	// isInterrupted is true from a stalled write to the next one that works. The text in place may lack its last check and its saved state.
	isInterrupted bool
	// inherited is the text of an earlier run, if that has not saved it as the last good one.
	inherited []byte
}

func openTargetFile(conf *Target, routes routeRenderer, o Options, log *slog.Logger) *targetFile {
	f := &targetFile{conf: conf, routes: routes}
	f.File = configfile.Open(configfile.Options{
		Path: conf.Config, StateDir: o.StateDir, Adopt: o.Adopt, Signature: conf.Signature,
		Check: conf.Driver.CheckCandidate, Render: f.renderSaved, Log: log,
	})
	return f
}

// renderSaved renders the pools of an earlier run.
func (f *targetFile) renderSaved(saved map[string]configfile.SavedPool) []byte {
	var pools []pool.Pool
	for _, name := range f.conf.Services {
		p := pool.Pool{Name: name}
		for _, host := range saved[name].Hosts {
			p.Servers = append(p.Servers, host.Server)
		}
		pools = append(pools, p.InZone(f.conf.Zone))
	}
	text, err := f.conf.Driver.Render(pools)
	if err != nil {
		return nil
	}
	return text
}

// checkOwner returns an error that says what to do if the file may not be replaced.
func (f *targetFile) checkOwner() error {
	err := f.CheckOwner()
	if errors.Is(err, ErrForeign) {
		return fmt.Errorf("%s: %w, and leaves it and the load balancer unchanged. To keep it, set a different file in lbsync.yaml and %s. "+
			"To replace it, run \"registry lbsync\" with --adopt, which keeps a backup copy", f.conf.Config, err, f.conf.IncludeHint)
	}
	return err
}

// start is [configfile.File.Start].
func (f *targetFile) start() (saved map[string]configfile.SavedPool, release func(), err error) {
	if saved, release, err = f.Start(); !f.Has(f.LastGood()) {
		f.inherited = f.Text()
	}
	return saved, release, err
}

// acceptInherited makes that text the last good one if the balancer runs it, as when lbsync was killed during the reload. A rollback to the
// saved text would remove services that are in use.
func (f *targetFile) acceptInherited(ctx context.Context) {
	text := f.inherited
	if len(text) == 0 || !f.Has(text) || f.Has(f.LastGood()) {
		f.inherited = nil
		return
	}
	if plan, err := f.conf.Driver.Plan(ctx, text); err != nil || !plan.Running || plan.ReloadReason != "" {
		return
	}
	if c, err := f.Stage(text); err == nil {
		defer c.Remove()
		if c.Check(ctx) == nil { // Somebody may have edited it since the reload.
			f.Accept()
		}
	}
}

// stage writes the candidate for a goal. If the balancer loads it as soon as it is in place, its text is that of [Target].ForReload.
func (f *targetFile) stage(goal live.Goal, reloadFollows bool) (err error) {
	if err := f.Err(); err != nil {
		return err
	}
	text := goal.Text
	if f.conf.ForReload != nil && reloadFollows {
		text = f.conf.ForReload(text)
	}
	f.stagedFor = goal.Generation
	if f.candidate, err = f.Stage(text); err == nil {
		f.Remember(text, goal.Pools)
	}
	return err
}

// install checks a text and puts it in place. It returns the step that has failed.
func (f *targetFile) install(ctx context.Context, text []byte) (Step, error) {
	if f.Has(text) {
		return "", nil
	}
	c, err := f.Stage(text)
	if err != nil {
		return StepWrite, err
	}
	if err := c.Check(ctx); err != nil {
		c.Remove()
		return StepCheck, err
	}
	return StepWrite, f.Put(&c)
}

// takeBack puts the last good file back by a function of [configfile.File]. If that file is from before the routes, it gets what the route
// rules need: the operator may have added them as soon as lbsync's file had the routes.
func (f *targetFile) takeBack(restore func() error) error {
	good := f.LastGood()
	text := f.routes.ForRouteRules(good)
	if good == nil || bytes.Equal(text, good) {
		return restore()
	}
	c, err := f.Stage(text)
	if err == nil {
		err = f.Put(&c)
	}
	if err != nil {
		return errors.Join(err, restore())
	}
	if pools, known := f.PoolsOf(good); known {
		f.Remember(text, pools)
	}
	f.Accept()
	return nil
}

// onDisk returns what the balancer may load.
func (f *targetFile) onDisk() (disk live.Disk) {
	version := func(text []byte) live.File {
		pools, known := f.PoolsOf(text)
		return live.File{Text: text, Pools: pools, Known: known}
	}
	if f.Err() == nil {
		disk.Installed = version(f.Text())
	}
	if f.candidate.IsChecked() {
		disk.Next = new(version(f.candidate.Text))
	}
	return disk
}

// placeholderServer fills an empty upstream.
const placeholderServer = "127.0.0.1:1"

// serverAddress matches an address in the line of a server, for both load balancers and in most templates.
var serverAddress = regexp.MustCompile(`(?m)^\s*server\s+(?:\S+\s+)?((?:[\d.]+|\[[\da-f:.]+\]):\d+)`)

// serversOf returns the hosts in a file of lbsync.
func serversOf(file []byte) (all []netip.AddrPort) {
	for _, match := range serverAddress.FindAllSubmatch(file, -1) {
		address, err := netip.ParseAddrPort(string(match[1]))
		if err == nil && address.String() != placeholderServer {
			all = append(all, address)
		}
	}
	return all
}
