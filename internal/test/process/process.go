// Package process runs programs for tests and benchmarks.
package process

import (
	"cmp"
	"fmt"
	"io"
	"os/exec"
	"sync"
	"syscall"
	"time"

	"rollcall/internal/base/child"
)

// A Process is a program that can be started, and again when it has ended. Its methods may run at the same time.
type Process struct {
	Args   []string
	Env    []string  // nil for that of this process
	Output io.Writer // for all that it says; nil for nowhere

	Patience time.Duration // how long it may take to end after a signal, before it is killed; 0 is ten seconds

	mu    sync.Mutex    // guards what follows
	cmd   *exec.Cmd     // nil before the first start
	ended chan struct{} // closed when cmd has its state
}

// Start starts the program. It ends with this process at the latest.
func (p *Process) Start() error {
	cmd := exec.Command(p.Args[0], p.Args[1:]...) //nolint:noctx // A signal ends it, see End.
	cmd.Env, cmd.Stdout, cmd.Stderr = p.Env, p.Output, p.Output
	cmd.SysProcAttr = child.Attributes()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan struct{})
	p.cmd, p.ended = cmd, ended
	go func() {
		defer close(ended)
		_ = cmd.Wait() // Its outcome is in the state.
	}()
	return nil
}

func (p *Process) run() (*exec.Cmd, <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.cmd, p.ended
}

// PID is its number in the system.
func (p *Process) PID() int {
	cmd, _ := p.run()
	return cmd.Process.Pid
}

// Ended is closed when the program has ended.
func (p *Process) Ended() <-chan struct{} {
	_, ended := p.run()
	return ended
}

// HasEnded tells whether it has.
func (p *Process) HasEnded() bool {
	select {
	case <-p.Ended():
		return true
	default:
		return false
	}
}

// Signal sends a signal. It fails when the program has ended.
func (p *Process) Signal(signal syscall.Signal) error {
	cmd, _ := p.run()
	return cmd.Process.Signal(signal)
}

// Wait waits for the end of the program, and returns its exit code: -1 if a signal has ended it.
func (p *Process) Wait() (code int) {
	cmd, ended := p.run()
	<-ended
	return cmd.ProcessState.ExitCode()
}

// End ends the program with a signal, unless it has ended before or never ran, and returns its exit code as Wait does. It fails when the
// program takes too long, and is killed.
func (p *Process) End(signal syscall.Signal) (code int, err error) {
	cmd, ended := p.run()
	if cmd == nil {
		return 0, nil
	}
	_ = cmd.Process.Signal(signal) // It may have ended.
	patience := cmp.Or(p.Patience, 10*time.Second)
	select {
	case <-ended:
	case <-time.After(patience):
		err = fmt.Errorf("%v: still running %v after %v", p.Args, patience, signal)
		_ = cmd.Process.Kill() // It may have ended just now.
		<-ended
	}
	return cmd.ProcessState.ExitCode(), err
}
