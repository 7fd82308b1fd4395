package measure

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"

	"github.com/prometheus/procfs"
)

const (
	// calmWait bounds the wait for the machine to be quiet.
	calmWait = 15 * time.Second
	// calmLook is how long the machine is watched at a time.
	calmLook = time.Second
	// clockTick is the unit of some times in /proc. The kernel shows user space 100 per second on all architectures that Go
	// knows.
	clockTick = 10 * time.Millisecond
)

// machine says where figures come from, for the head of a report.
func machine(ctx context.Context) []string {
	return []string{
		fmt.Sprintf("machine: %d × %s; %s; %s", runtime.NumCPU(), FirstLine(ctx, "sed", "-n", "s/^model name[^:]*: //p", "/proc/cpuinfo"),
			strings.Join(strings.Fields(FirstLine(ctx, "head", "-n1", "/proc/meminfo")), " "), FirstLine(ctx, "uname", "-sr")),
		"load average at the start: " + FirstLine(ctx, "cat", "/proc/loadavg"),
	}
}

// FileSystem is the kind of file system below dir.
func FileSystem(ctx context.Context, dir string) string {
	return FirstLine(ctx, "stat", "--file-system", "--format=%T", dir)
}

// FirstLine is what a command prints first, on either output: wrk reports its version as an error.
func FirstLine(ctx context.Context, name string, args ...string) string {
	output, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	first, _, _ := strings.Cut(strings.TrimSpace(string(output)), "\n")
	if first == "" && err != nil {
		return err.Error()
	}
	return first
}

// A usage is processor time since the start of the machine, and when it was read.
type usage struct {
	at  time.Time
	all time.Duration // of all processes, and what other machines took from this one
	own time.Duration // of this process and all that it has started
}

func readUsage() (usage, error) {
	u := usage{at: time.Now()}
	fs, err := procfs.NewDefaultFS()
	if err != nil {
		return u, err
	}
	stat, err := fs.Stat()
	if err != nil {
		return u, err
	}
	cpu := stat.CPUTotal
	u.all = seconds(cpu.User + cpu.Nice + cpu.System + cpu.IRQ + cpu.SoftIRQ + cpu.Steal)
	u.own, err = ownTime(fs)
	return u, err
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// ownTime is the processor time of this process, of all that it has started, and of what they have started.
func ownTime(fs procfs.FS) (time.Duration, error) {
	processes, err := fs.AllProcs()
	if err != nil {
		return 0, err
	}
	parents, times := map[int]int{}, map[int]time.Duration{}
	for _, p := range processes {
		stat, err := p.Stat()
		if err != nil {
			continue // It has ended meanwhile; its parent has its time.
		}
		parents[p.PID] = stat.PPID
		times[p.PID] = seconds(stat.CPUTime()) + time.Duration(stat.CUTime+stat.CSTime)*clockTick
	}
	var sum time.Duration
	for pid := range times {
		if descends(pid, os.Getpid(), parents) {
			sum += times[pid]
		}
	}
	return sum, nil
}

func descends(pid, from int, parents map[int]int) bool {
	for steps := 0; pid > 0 && steps <= len(parents); steps++ {
		if pid == from {
			return true
		}
		pid = parents[pid]
	}
	return false
}

// others is the part of all processors that went to what does not belong to the benchmark since then, in percent. Such a
// neighbour makes all figures worse.
func (u usage) others(then usage) float64 {
	available := u.at.Sub(then.at) * time.Duration(runtime.NumCPU())
	return max(0, 100*float64(u.all-then.all-(u.own-then.own))/float64(available))
}

// watched does some work when the machine is quiet, and returns how long it took and what others used meanwhile.
func (b *Bench) watched(ctx context.Context, work func() error) (took time.Duration, others float64, err error) {
	if err := b.waitCalm(ctx); err != nil {
		return 0, 0, err
	}
	before, err := readUsage()
	if err != nil {
		return 0, 0, err
	}
	if err := work(); err != nil {
		return 0, 0, err
	}
	after, err := readUsage()
	return after.at.Sub(before.at), after.others(before), err
}

// waitCalm waits until others leave the machine alone, but not for ever.
func (b *Bench) waitCalm(ctx context.Context) error {
	for end := time.Now().Add(calmWait); b.Others < 100 && time.Now().Before(end); {
		before, err := readUsage()
		if err != nil {
			return err
		}
		if err := Pause(ctx, calmLook); err != nil {
			return err
		}
		after, err := readUsage()
		if err != nil || after.others(before) <= b.Others {
			return err
		}
	}
	return nil
}
