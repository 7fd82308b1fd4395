package balancers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/test/bench/measure"
	"rollcall/lbsync/config"
	driver "rollcall/lbsync/haproxy"
	"rollcall/lbsync/lbtest/ports"
)

// cliTimeout bounds one exchange with the master; a reload takes its socket away for some 50 ms.
const cliTimeout = 2 * time.Second

// A HAProxy is a running one and its configuration.
type HAProxy struct {
	*measure.Process
	conf driver.Settings
}

// StartHAProxy starts a program with the file that lbsync would write for some hosts, in a directory of its own. Without sockets the file has no
// runtime API.
func StartHAProxy(ctx context.Context, program, dir string, sockets bool, hosts []string) (*HAProxy, error) {
	addr, err := ports.FreeAddr(ctx)
	if err != nil {
		return nil, err
	}
	master := filepath.Join(dir, "master.sock")
	h := &HAProxy{conf: driver.Settings{
		Config: filepath.Join(dir, "haproxy.cfg"), Services: []string{service}, Bind: addr,
		Check: config.Command{program, "-c", "-f", "{file}"},
	}}
	if sockets {
		h.conf.RuntimeSocket, h.conf.MasterSocket = filepath.Join(dir, "admin.sock"), master
	}
	text, err := h.render(hosts)
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(h.conf.Config, text, 0o644); err != nil {
		return nil, err
	}
	h.Process, err = measure.Start(ctx, "HAProxy", filepath.Join(dir, "haproxy.log"), program, "-W", "-S", master, "-f", h.conf.Config)
	if err != nil {
		return nil, err
	}
	h.conf.Reload = config.Command{"kill", "-USR2", strconv.Itoa(h.PID())}
	return h, h.WaitReady(ctx, func() error { _, err := h.reloads(ctx); return err })
}

// render writes the file for some hosts as lbsync would.
func (h *HAProxy) render(hosts []string) ([]byte, error) {
	target, err := driver.NewTarget(h.conf, driver.Options{RunAs: driver.DefaultRunAs()})
	if err != nil {
		return nil, err
	}
	return render(target, hosts)
}

// URL is for clients.
func (h *HAProxy) URL() string { return "http://" + h.conf.Bind }

// YAML is its part of lbsync.yaml.
func (h *HAProxy) YAML() string {
	return fmt.Sprintf("haproxy:\n  - config: %q\n    services: [%s]\n    bind: %q\n    runtime_socket: %q\n    master_socket: %q\n"+
		"    check: %s\n    reload: %s\n",
		h.conf.Config, service, h.conf.Bind, h.conf.RuntimeSocket, h.conf.MasterSocket, list(h.conf.Check), list(h.conf.Reload))
}

// ask sends one command to the master, and tries again while its socket is away.
func (h *HAProxy) ask(ctx context.Context, command string) (answer string, err error) {
	err = measure.Until(ctx, 2*time.Millisecond, cliTimeout, "ask HAProxy", func() error {
		answer, err = h.askOnce(ctx, command)
		if err == nil && strings.TrimSpace(answer) == "" {
			return errors.New("an empty answer")
		}
		return err
	})
	return answer, err
}

func (h *HAProxy) askOnce(ctx context.Context, command string) (string, error) {
	path := filepath.Join(filepath.Dir(h.conf.Config), "master.sock")
	conn, err := (&net.Dialer{Timeout: cliTimeout}).DialContext(ctx, "unix", path)
	if err != nil {
		return "", err
	}
	defer func() { _ = conn.Close() }() // It has been read to its end.
	if err := conn.SetDeadline(time.Now().Add(cliTimeout)); err != nil {
		return "", err
	}
	if _, err := io.WriteString(conn, command+"\n"); err != nil {
		return "", err
	}
	// The master keeps the connection until the client has closed its side.
	if err := conn.(*net.UnixConn).CloseWrite(); err != nil {
		return "", err
	}
	answer, err := io.ReadAll(conn)
	return string(answer), err
}

// reloads counts the reloads since the start.
func (h *HAProxy) reloads(ctx context.Context) (float64, error) {
	answer, err := h.ask(ctx, "show proc")
	if err != nil {
		return 0, err
	}
	return parseReloads(answer)
}

// parseReloads reads the third column of the master's line.
func parseReloads(answer string) (float64, error) {
	for line := range strings.Lines(answer) {
		if fields := strings.Fields(line); len(fields) > 2 && fields[1] == "master" {
			return strconv.ParseFloat(fields[2], 64)
		}
	}
	return 0, fmt.Errorf("show proc: no master in %.200q", answer)
}

// pool returns the addresses that the running worker sends requests to.
func (h *HAProxy) pool(ctx context.Context) (map[string]bool, error) {
	answer, err := h.ask(ctx, "@1 show servers state "+service)
	if err != nil {
		return nil, err
	}
	return parseServers(answer)
}

// parseServers reads the rows of "show servers state" of version 1: the fifth column is the IP address, the seventh what
// keeps the server from its work, the 19th the port.
func parseServers(answer string) (map[string]bool, error) {
	if !strings.HasPrefix(strings.TrimSpace(answer), "1\n#") {
		return nil, fmt.Errorf("show servers state: not version 1: %.200q", answer)
	}
	pool := map[string]bool{}
	for line := range strings.Lines(answer) {
		if f := strings.Fields(line); len(f) > 18 && f[1] == service && f[6] == "0" {
			pool[net.JoinHostPort(f[4], f[18])] = true
		}
	}
	return pool, nil
}

// serves tells whether the running worker has a server with an address. Unlike pool it costs next to nothing, however
// large the pool is: reading all of it again and again would slow down what is measured.
func (h *HAProxy) serves(ctx context.Context, backend, addr string) (bool, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return false, err
	}
	answer, err := h.ask(ctx, "@1 get weight "+backend+"/s_"+host+"_"+port)
	return strings.Contains(answer, "(initial"), err
}
