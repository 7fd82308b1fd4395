package child

import (
	"os"
	"os/signal"
	"syscall"
)

// RunInit does the work of a container's first process: it runs this program again with the same arguments, passes signals on to it,
// and waits for orphans, which would stay as zombies. It returns the exit code of that program; 128 and the signal's number if a signal
// has ended it. An error means that the program could not be started.
//
// The program itself cannot wait for orphans: it would take the exit codes of the commands that it runs.
func RunInit() (code int, err error) {
	path, err := os.Executable()
	if err != nil {
		return 0, err
	}
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH)
	defer signal.Stop(signals)
	program, err := os.StartProcess(path, os.Args, &os.ProcAttr{Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}})
	if err != nil {
		return 0, err
	}
	go func() {
		for s := range signals {
			_ = program.Signal(s) // It may have ended.
		}
	}()
	return waitAll(program.Pid)
}

// waitAll waits for all children and orphans until the one with the given process id ends, and returns its exit code.
func waitAll(pid int) (code int, err error) {
	for {
		var status syscall.WaitStatus
		ended, err := syscall.Wait4(-1, &status, 0, nil)
		switch {
		case err != nil && err != syscall.EINTR:
			return 0, err
		case err == nil && ended == pid:
			return ExitCode(status), nil
		}
	}
}

// ExitCode returns the exit code of a process that has ended; 128 and the signal's number if a signal has ended it.
func ExitCode(status syscall.WaitStatus) int {
	if status.Signaled() {
		return 128 + int(status.Signal())
	}
	return status.ExitStatus()
}
