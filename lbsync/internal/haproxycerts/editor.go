package haproxycerts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/lbsync/internal/certs"
)

const (
	// checkPause follows an edit that could not be checked or written.
	checkPause = 30 * time.Second
	// reloadPause follows a failed reload. It is long, because HAProxy pauses its listeners while it tries to bind a port.
	reloadPause = 24 * time.Hour

	linesReason = "the frontend has new lines for HTTPS"
)

var errCheck = errors.New(`"haproxy -c" does not accept the configuration with them`)

var errStopped = errors.New("HAProxy is not running")

// An editor adds the lines for HTTPS to the frontend of "registry join", and takes them back if HAProxy cannot run them.
type editor struct {
	haproxy HAProxy
	// asked is when it began to ask for a reload; zero if it does not wait for one.
	asked   time.Time
	failure failure
}

// A failure prevents another attempt for a while, unless HAProxy is reloaded or the frontend is edited.
type failure struct {
	err           error
	until         time.Time
	process, text string
}

// finish notes that HAProxy runs the lines. From now on they are the operator's.
func (e *editor) finish() { e.asked = time.Time{} }

// configure completes the outcome of an HAProxy that is stopped, or runs without the directory.
func (e *editor) configure(ctx context.Context, goal certs.Goal, latest reload, outcome *certs.Outcome) error {
	c := readConfiguration(e.haproxy.Files())
	f := findFrontend(c)
	switch {
	case f.isJoined && strings.Contains(f.file.Text, f.block(goal.Dir)):
		return e.awaitReload(ctx, f, goal, latest, outcome)
	case outcome.IsConfigured && len(outcome.Loaded) == len(goal.Files), outcome.ReloadReason != "":
	case goal.IsOff:
	case c.hasDirectory(goal.Dir):
		outcome.Advice = "HAProxy has not loaded the lines for HTTPS in " + c.fileWith(goal.Dir.Certs()) + "; reload HAProxy"
	case !f.isJoined || slices.ContainsFunc(c.binds, bind.hasHTTPSPort) || c.fileWith(string(goal.Dir)+"/") != "":
		outcome.Advice, outcome.Lines = advise(c, f, goal.Dir, e.haproxy.Generated)
	default:
		if err := e.insert(ctx, c, f, goal, outcome.Process); err != nil {
			explain(c, f, goal.Dir, err, outcome)
			return nil
		}
		e.asked = time.Now()
		outcome.ReloadReason = linesReason
	}
	return nil
}

func (e *editor) insert(ctx context.Context, c configuration, f frontend, goal certs.Goal, process string) error {
	switch {
	case strings.Contains(f.file.Text, strictPromise) && !goal.IsOptedIn:
		return errors.New(`nobody has run "registry https enable"`)
	case process == "": // Only a reload proves that HAProxy can run the lines.
		return errStopped
	case process == e.failure.process && f.file.Text == e.failure.text && time.Now().Before(e.failure.until):
		return e.failure.err
	}
	if err := tryHTTPSPort(ctx, f.binds); err != nil {
		return err
	}
	err := f.replace(f.withLines(c, goal.Dir), func(draft string) error { return e.check(ctx, f.file.Path, draft) })
	if err != nil {
		e.failure = failure{err: err, until: time.Now().Add(checkPause), process: process, text: f.file.Text}
	}
	return err
}

// check leaves out HAProxy's words, which may quote a secret: every reader of the registry sees the advice.
func (e *editor) check(ctx context.Context, path, draft string) error {
	if e.haproxy.CheckWith(ctx, path, draft) != nil {
		return errCheck
	}
	return nil
}

// awaitReload handles lines that are as lbsync has written them, and that HAProxy does not run.
func (e *editor) awaitReload(ctx context.Context, f frontend, goal certs.Goal, latest reload, outcome *certs.Outcome) error {
	cause := e.findObstacle(ctx, f, goal, latest, outcome)
	if cause == nil {
		if outcome.Process != "" {
			e.asked = cmp.Or(e.asked, time.Now())
			outcome.ReloadReason = linesReason
		}
		return nil
	}
	text := f.withoutLines(goal.Dir)
	if err := f.replace(text, func(string) error { return nil }); err != nil {
		return fmt.Errorf("delete the lines for HTTPS from %s, or HAProxy may not start: %w; %w", f.file.Path, cause, err)
	}
	e.asked = time.Time{}
	isVisible := errors.Is(cause, errCheck) || tryHTTPSPort(ctx, f.binds) != nil // Then insert notices when the cause has ended.
	if !isVisible {
		e.failure = failure{err: cause, until: time.Now().Add(reloadPause), process: outcome.Process, text: text}
	}
	*outcome = certs.Outcome{Process: outcome.Process}
	explain(readConfiguration(e.haproxy.Files()), f, goal.Dir, cause, outcome)
	return nil
}

// findObstacle returns why HAProxy cannot run the lines that wait for a reload, or nil.
func (e *editor) findObstacle(ctx context.Context, f frontend, goal certs.Goal, latest reload, outcome *certs.Outcome) error {
	wasReloaded := latest.began.After(e.asked)
	switch {
	case e.asked.IsZero():
		return nil
	case wasReloaded && latest.err != nil:
		return errors.New("HAProxy failed to reload with them (see its log)")
	case goal.ReloadErr != nil:
		return errCheck
	case !wasReloaded && outcome.Process == "":
		return tryHTTPSPort(ctx, f.binds)
	case wasReloaded && outcome.Process != "" && outcome.ReloadReason == "":
		return errors.New("HAProxy does not run that frontend after a reload")
	}
	return nil
}
