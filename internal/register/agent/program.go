package agent

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"rollcall/internal/base/child"
)

// groupTimeout is how long a program has to stop the processes that it has started, and how long they may outlive it before they are killed.
const groupTimeout = 30 * time.Second

// winchTimeout is how long a program has to end by SIGWINCH, which most ignore. It is well within the ten seconds of "docker stop".
const winchTimeout = 3 * time.Second

// A Program is a service that the agent runs.
type Program struct {
	Cmd *exec.Cmd
	// Signals go to the program. One of Stops does so when no balancer uses the program any more.
	Signals <-chan os.Signal
	Stops   []syscall.Signal
	// Stop is the signal that it gets when the context ends.
	Stop syscall.Signal
	Log  *slog.Logger
}

// Run runs the program, and serve beside it, which keeps its services in the registry. When ctx ends, all processes of the program are stopped
// after serve has returned. When the program ends by itself, both contexts of serve end. Run returns the exit code as a shell does, also
// with the error that the program cannot be started. To die of the signal that stops it is a good end.
func (p *Program) Run(ctx, patience context.Context, serve func(ctx, patience context.Context) error) (code int, err error) {
	p.Cmd.SysProcAttr = child.Attributes()
	if err := p.Cmd.Start(); errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return 127, err
	} else if err != nil {
		return 126, err
	}
	interrupted := ctx.Done()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	patience, hurry := context.WithCancel(patience)
	defer hurry()
	byItself := make(chan bool, 1)
	go func() {
		_ = p.Cmd.Wait() // Its outcome is in ProcessState.
		byItself <- ctx.Err() == nil
		hurry()
		stop()
	}()
	served := make(chan error, 1)
	go func() { served <- serve(ctx, patience) }()
	signal, err := p.forwardSignals(served, stop)
	stop()

	child.AdoptOrphans()
	wasStopped := !p.end(signal, interrupted, byItself)
	p.awaitGroup()
	status, _ := p.Cmd.ProcessState.Sys().(syscall.WaitStatus)
	switch code = child.ExitCode(status); {
	case err != nil, wasStopped && (code == 128+int(signal) || code == 128+int(p.Stop)):
		return 0, err
	case !wasStopped && code == 0:
		p.Log.WarnContext(ctx, "the command exited, so its entry was removed; if it daemonizes, run it in the foreground")
	}
	return code, nil
}

// forwardSignals passes signals on until serve has returned, and returns the signal to stop with and serve's error.
func (p *Program) forwardSignals(served <-chan error, stop func()) (syscall.Signal, error) {
	for signal := p.Stop; ; {
		select {
		case s := <-p.Signals:
			if number, _ := s.(syscall.Signal); slices.Contains(p.Stops, number) {
				signal = number
				stop()
			} else {
				_ = p.Cmd.Process.Signal(s) // It may have ended.
			}
		case err := <-served:
			return signal, err
		}
	}
}

// end stops the program with a signal, and returns what byItself says then. SIGTERM would kill workers that their master wants to wait for, so
// they get it later. Another signal may mean nothing to the program, so its own follows.
func (p *Program) end(signal syscall.Signal, interrupted <-chan struct{}, byItself <-chan bool) bool {
	if signal == p.Stop {
		interrupted = nil
	}
	if signal == syscall.SIGTERM {
		_ = p.Cmd.Process.Signal(signal) // It may have ended.
		defer p.signalGroup(signal)
	} else {
		p.signalGroup(signal)
	}
	late := time.After(groupTimeout)
	if signal == syscall.SIGWINCH {
		late = time.After(winchTimeout)
	}
	for {
		select {
		case s := <-p.Signals:
			_ = p.Cmd.Process.Signal(s) // It may have ended.
		case <-interrupted:
			return p.end(p.Stop, nil, byItself)
		case <-late:
			if signal != p.Stop {
				return p.end(p.Stop, nil, byItself)
			}
			p.signalGroup(p.Stop)
		case itself := <-byItself:
			return itself
		}
	}
}

func (p *Program) signalGroup(signal syscall.Signal) {
	if syscall.Kill(-p.Cmd.Process.Pid, signal) != nil {
		_ = p.Cmd.Process.Signal(signal) // It has no group of its own, or has ended.
	}
}

// awaitGroup waits for the processes that the program has started, as a shell does with the service. They may have its port.
func (p *Program) awaitGroup() {
	group := -p.Cmd.Process.Pid
	for limit := time.Now().Add(groupTimeout); syscall.Kill(group, 0) == nil; time.Sleep(10 * time.Millisecond) {
		_, _ = syscall.Wait4(group, nil, syscall.WNOHANG, nil) // None may have ended yet.
		if time.Now().After(limit) {
			p.Log.Warn("processes of the command did not exit in time; killing them", "after", groupTimeout.String())
			_ = syscall.Kill(group, syscall.SIGKILL) // They may have ended just now.
			return
		}
	}
}
