package haproxy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/base/smallfile"
	"rollcall/lbsync"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/internal/procs"
)

// verifyTimeout is longer than HAProxy tries to bind an address that is taken, which is 2 s, with time to spare for a
// busy machine.
const verifyTimeout = 10 * time.Second

// Reload has the master load the file if its socket is configured; otherwise it runs the reload command. The returned
// function waits for a new worker with the file's generation, or for any new worker if the generation cannot be seen.
func (d *Driver) Reload(ctx context.Context) (lbsync.Verify, error) {
	began := time.Now()
	verify, err := d.startReload(ctx)
	if err != nil {
		d.reloads.Record(began, err)
		return nil, err
	}
	return func(ctx context.Context) error {
		err := verify(ctx)
		d.reloads.Record(began, err)
		return err
	}, nil
}

func (d *Driver) startReload(ctx context.Context) (lbsync.Verify, error) {
	d.lastSeen = observation{}
	d.cache.reloadWait.end()
	cleanUp := d.saveStates(ctx)
	if d.master != nil {
		defer cleanUp() // The master has read all files.
		return d.byMaster(ctx)
	}
	verify := d.verifyCommand(ctx)
	variables, _ := d.loading().variables(d.conf.Config) // The check has named those that are not known.
	err := d.conf.Reload.WithFile(d.conf.Config).Run(ctx, d.options.ReloadTimeout+d.reloads.ExtraTime(), variables...)
	if d.reloadFailed = err != nil; d.reloadFailed {
		cleanUp()
		return nil, err
	}
	stop := time.AfterFunc(verifyTimeout+d.reloads.ExtraTime(), cleanUp).Stop // The caller may not verify.
	return func(ctx context.Context) error {
		stop()
		defer cleanUp()
		return verify(ctx)
	}, nil
}

// forReload returns a file in which the servers are disabled that are down or new: after a reload HAProxy would take them for healthy. The
// next Sync enables them by their checks. New servers are left as they are if they are a backend's first, or replace all that serve.
// It also adds the stand-ins of standins.go.
func (d *Driver) forReload(file []byte) []byte {
	if d.lastSeen.worker == nil {
		return file
	}
	rows, parsed, first := slices.Collect(bytes.Lines(file)), parseFile(file), 0
	needsStandIns := d.needingStandIns(parsed)
	for _, b := range parsed.backends {
		running := d.lastSeen.worker.backends[b.name]
		canWait := b.continues(running) || len(running) > 0 && !running.anyTakesTraffic(nil) || d.cache.reloadWait.backends[b.name]
		replacesAll := running.anyTakesTraffic(nil) && !b.continues(running) && d.allowsStandIns(b.name)
		for i, s := range d.cache.complete(b) {
			got := running[s.name]
			at := parsed.rows[first+i]
			isKept := d.health.keeps(ref{b.name, s.name})
			if s.check && s.takesTraffic() && !isKept && (got == nil && canWait || got != nil && got.health == "down") {
				line, _, _ := bytes.Cut(rows[at], []byte("#"))
				rows[at] = fmt.Appendf(nil, "%s disabled\n", bytes.TrimRight(line, space))
			}
			getsStandIn := replacesAll || needsStandIns[b.name] && (got.takesTraffic() || isKept)
			if getsStandIn && s.takesTraffic() && !s.backup {
				rows[at] = slices.Concat(rows[at], []byte(d.standInLine(b, s)))
			}
		}
		first += len(b.servers)
	}
	return bytes.Join(rows, nil)
}

func (d *Driver) byMaster(ctx context.Context) (lbsync.Verify, error) {
	generation, err := d.installedGeneration()
	if err != nil {
		return nil, err
	}
	if err := checkNotStopping(ctx, d.master); err != nil {
		return nil, err
	}
	previousPID, err := haproxyapi.ReloadByMaster(ctx, d.conf.MasterSocket, haproxyapi.MasterTimeout+d.reloads.ExtraTime())
	if err != nil {
		return nil, err
	}
	return d.verifyGeneration(&haproxyapi.Client{Master: d.master}, generation, previousPID), nil // The stats socket may be broken.
}

// verifyCommand records which worker runs before the reload command, and returns the check for a new one.
func (d *Driver) verifyCommand(ctx context.Context) lbsync.Verify {
	generation, err := d.installedGeneration()
	if d.runtime == nil || err != nil || generation == "" {
		return verifyNewWorker(d.conf.Config)
	}
	previousPID, _, _ := d.runtime.Ask(ctx) // 0 if no worker answers: then any worker is new.
	return d.verifyGeneration(d.runtime, generation, previousPID)
}

// installedGeneration returns the generation of the file that a reload would load.
func (d *Driver) installedGeneration() (string, error) {
	text, err := smallfile.ReadBalancer(d.conf.Config)
	if err != nil {
		return "", fmt.Errorf("reload: %w", err)
	}
	return parseFile(text).generation, nil
}

// verifyGeneration returns a function that waits for a new worker with the wanted generation. If want is empty, any new worker is enough.
func (d *Driver) verifyGeneration(api *haproxyapi.Client, want string, previousPID int) lbsync.Verify {
	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, verifyTimeout+d.reloads.ExtraTime())
		defer cancel()
		for {
			err := checkNewWorker(ctx, api, want, previousPID)
			if err == nil {
				if d.runtime != nil {
					d.runtime.BeginHandover(previousPID)
				}
				return nil
			}
			if !sleep.For(ctx, haproxyapi.PollInterval) {
				return errors.Join(haproxyapi.ErrNoWorker, err)
			}
		}
	}
}

func checkNewWorker(ctx context.Context, api *haproxyapi.Client, want string, previousPID int) error {
	pid, reply, err := api.Ask(ctx, haproxyapi.CmdGeneration)
	if err != nil {
		return err
	}
	generation, err := haproxyapi.ParseGeneration(reply)
	switch {
	case err != nil:
		return err
	case pid != previousPID && (want == "" || generation == want):
		return nil
	case generation == "":
		return errors.New("HAProxy has not loaded the file: pass it with -f, after the -f for your own configuration")
	default:
		return fmt.Errorf("HAProxy runs generation %q, but the file has %q", generation, want)
	}
}

// A pidSet has the process ids of the HAProxy processes at one moment. True are those that have bound their addresses.
type pidSet map[int]bool

// pauseSignal is SIGTTOU, by which a new process asks an old one to release its addresses for a moment. HAProxy handles the signal
// as soon as it has bound its own.
const pauseSignal = 1 << (syscall.SIGTTOU - 1)

// findProcesses returns the HAProxy processes that were started with the configuration file or with its directory.
func findProcesses(config string) pidSet {
	seen := pidSet{}
	for _, p := range procs.Named(func(name string) bool { return name == "haproxy" }) {
		if usesConfig(p.Title, config) {
			seen[p.PID] = p.Handled&pauseSignal != 0
		}
	}
	return seen
}

func usesConfig(title, config string) bool {
	dir := filepath.Dir(config)
	for arg := range strings.FieldsSeq(title) {
		if arg == config || arg == dir || arg == dir+"/" {
			return true
		}
	}
	return false
}

// verifyNewWorker returns a function that waits for a new HAProxy process that has bound its addresses. If no HAProxy process that
// has done so is visible now, the function returns nil: HAProxy runs where this process cannot see it.
//
// Up to HAProxy 3.0 the master binds the addresses, and then starts the worker. Since 3.1 the worker binds them. If that fails, the
// worker has been visible for up to 2 seconds, as has a process without a master in all versions.
func verifyNewWorker(config string) lbsync.Verify {
	before := findProcesses(config)
	return func(ctx context.Context) error {
		if !before.serves() {
			return nil
		}
		replaced := func() bool {
			now := findProcesses(config)
			maps.DeleteFunc(now, func(pid int, _ bool) bool { _, isOld := before[pid]; return isOld })
			return now.serves()
		}
		if !procs.Await(ctx, replaced) {
			return haproxyapi.ErrNoWorker
		}
		return nil
	}
}

// serves tells whether a process has bound its addresses.
func (s pidSet) serves() bool { return slices.Contains(slices.Collect(maps.Values(s)), true) }
