package compare

import (
	"fmt"
	"os"
	"path/filepath"
)

// A cgroup controls the CPU time of processes, with cgroup v1 or v2.
type cgroup struct {
	dir  string
	isV2 bool
}

// newCgroup makes one with many times the usual weight, so that other work on the machine does not decide a result.
func newCgroup() (g cgroup, err error) {
	const root = "/sys/fs/cgroup"
	_, err = os.Stat(root + "/cgroup.controllers")
	g.isV2 = err == nil
	parent := root + "/cpu"
	if g.isV2 {
		parent = root
	}
	g.dir, err = os.MkdirTemp(parent, "rollcall-bench-")
	if err != nil {
		return g, fmt.Errorf("make a cgroup, which needs root: %w", err)
	}
	if g.isV2 {
		return g, g.write("cpu.weight", 8*100)
	}
	return g, g.write("cpu.shares", 8*1024)
}

func (g cgroup) write(file string, value any) error {
	return os.WriteFile(filepath.Join(g.dir, file), fmt.Append(nil, value), 0o644)
}

func (g cgroup) add(pid int) error { return g.write("cgroup.procs", pid) }

// wrap returns a command that runs another one in the cgroup from its start.
func (g cgroup) wrap(command []string) []string {
	return append([]string{"sh", "-c", `echo $$ >"$0/cgroup.procs" && exec "$@"`, g.dir}, command...)
}

// limit caps the processes at a number of cores.
func (g cgroup) limit(cores float64) error {
	const minQuota, usualPeriod = 1000, 100_000 // in microseconds
	quota := max(minQuota, int(cores*usualPeriod))
	period := int(float64(quota) / cores)
	if g.isV2 {
		return g.write("cpu.max", fmt.Sprint(quota, period))
	}
	if err := g.write("cpu.cfs_period_us", period); err != nil {
		return err
	}
	return g.write("cpu.cfs_quota_us", quota)
}
