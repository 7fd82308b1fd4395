package measure

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"rollcall/internal/test/process"
)

// startTimeout is generous: etcd elects a leader and syncs its log first, on a disk that others use too.
const startTimeout = time.Minute

// A Process is a program that was started and runs until it is stopped.
type Process struct {
	*process.Process
	name string
	log  string // path of what it says
}

// Start starts a process, whose output goes to a file. It does not wait until it is ready.
func Start(ctx context.Context, name, log string, argv ...string) (*Process, error) {
	p := Adopt(name, log, &process.Process{Args: argv})
	return p, p.Restart(ctx)
}

// Adopt is for a process that someone else has prepared or started.
func Adopt(name, log string, p *process.Process) *Process {
	return &Process{Process: p, name: name, log: log}
}

// Restart starts it again after it has ended.
func (p *Process) Restart(ctx context.Context) error {
	output, err := os.OpenFile(p.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	defer func() { _ = output.Close() }() // The process has its own.
	p.Output = output
	if err := p.Start(); err != nil {
		return fmt.Errorf("start %s: %w", p.name, err)
	}
	context.AfterFunc(ctx, p.Stop)
	return nil
}

// WaitReady asks until ready has no error.
func (p *Process) WaitReady(ctx context.Context, ready func() error) error {
	ended := errors.New("the process has exited")
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	err := Until(ctx, 10*time.Millisecond, startTimeout, "start "+p.name, func() error {
		if p.HasEnded() {
			cancel(ended)
			return ended
		}
		return ready()
	})
	return p.Explain(err)
}

// Explain adds the last lines of its log to an error; nil stays nil.
func (p *Process) Explain(err error) error {
	if err == nil {
		return nil
	}
	text, _ := os.ReadFile(p.log) // Without a log there is nothing to add.
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	return fmt.Errorf("%w; output of %s: %s", err, p.name, strings.Join(lines[max(0, len(lines)-5):], "\n"))
}

// Stop ends the process, kindly first.
func (p *Process) Stop() { _, _ = p.End(syscall.SIGTERM) } // What matters of its end is in its log.

// Kill ends it at once.
func (p *Process) Kill() { _, _ = p.End(syscall.SIGKILL) }

// CPU is the processor time that the process has used so far, its own and the kernel's for it, in seconds.
func (p *Process) CPU() (float64, error) {
	var used unix.Timespec
	err := unix.ClockGettime(int32(^p.PID()<<3|2), &used) // As clock_getcpuclockid on Linux. /proc counts in steps of 10 ms.
	return time.Duration(used.Nano()).Seconds(), err
}

// ChildrenCPU is the CPU time of its child processes that have exited, in seconds.
func (p *Process) ChildrenCPU() (float64, error) {
	const ticksPerSecond = 100
	proc, err := procfs.NewProc(p.PID())
	if err != nil {
		return 0, err
	}
	stat, err := proc.Stat()
	return float64(stat.CUTime+stat.CSTime) / ticksPerSecond, err
}

// Memory is what the process holds of the machine's memory, in bytes: now, and at the most since its start.
func (p *Process) Memory() (now, most float64, err error) {
	status, err := p.status()
	return float64(status.VmRSS), float64(status.VmHWM), err
}

// AnonymousMemory leaves out the pages of the program's file, which the kernel drops and reads as it likes. It is in bytes.
func (p *Process) AnonymousMemory() (float64, error) {
	status, err := p.status()
	return float64(status.RssAnon), err
}

func (p *Process) status() (procfs.ProcStatus, error) {
	proc, err := procfs.NewProc(p.PID())
	if err != nil {
		return procfs.ProcStatus{}, err
	}
	return proc.NewStatus()
}

// PrivateMemory is what the process has for itself, in bytes: without the code that other processes share.
func (p *Process) PrivateMemory() (float64, error) {
	proc, err := procfs.NewProc(p.PID())
	if err != nil {
		return 0, err
	}
	maps, err := proc.ProcSMapsRollup()
	return float64(maps.PrivateClean + maps.PrivateDirty), err
}
