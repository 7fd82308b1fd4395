package testsite

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"syscall"
	"time"

	"rollcall/internal/test/process"
)

// A Service is a program of a machine. It can be started again when it has ended.
type Service struct {
	*process.Process
	// LogFile has its output, unless that goes to [Options].Log.
	LogFile string
	log     *os.File
}

// newService prepares a command of Rollcall. With nohup, a SIGHUP before it can handle one does not end it.
func (m *Machine) newService(name string, args ...string) (*Service, error) {
	return m.newProcess(name, m.site.options.Log, slices.Concat([]string{"nohup"}, m.enter, args))
}

// newProxy prepares HAProxy or nginx. It logs to a file, because its workers would keep a pipe open.
func (m *Machine) newProxy(args ...string) (*Service, error) {
	return m.newProcess("proxy", nil, args)
}

func (m *Machine) newProcess(name string, out io.Writer, args []string) (_ *Service, err error) {
	s := &Service{LogFile: m.Path("var/log/" + name + ".log")}
	if out == nil {
		if s.log, err = os.OpenFile(s.LogFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644); err != nil {
			return nil, err
		}
		out = s.log
	}
	// An agent that is stopped waits until the load balancers have let go of its host.
	s.Process = &process.Process{Args: args, Env: m.environment(), Output: out, Patience: time.Minute}
	m.site.mu.Lock()
	defer m.site.mu.Unlock()
	m.site.running = append(m.site.running, s)
	return s, nil
}

func (s *Service) closeLog() {
	if s.log != nil {
		s.log.Close()
	}
}

func (s *Service) isRunning() bool { return s.Ended() != nil && !s.HasEnded() }

// Kill ends it immediately with its workers, if it runs.
func (s *Service) Kill() {
	if s.isRunning() {
		_ = syscall.Kill(-s.PID(), syscall.SIGKILL) // It may have ended.
		s.Wait()
	}
}

// Reload sends SIGHUP, if it runs. While nohup has not started it yet, it will read its files anyway.
func (s *Service) Reload() {
	if !s.isRunning() {
		return
	}
	if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", s.PID())); err == nil && string(name) != "nohup\n" {
		_ = s.Signal(syscall.SIGHUP) // It may have ended.
	}
}

// AwaitListening waits until the service accepts connections at an address.
func (s *Service) AwaitListening(ctx context.Context, addr string) error {
	return await(ctx, s, func() error {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		return conn.Close()
	})
}
