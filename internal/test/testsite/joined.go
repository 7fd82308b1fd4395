package testsite

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"rollcall/lbsync/lbtest/ports"
	"rollcall/registry/client"
)

// MonitoringFile has the monitoring ports of a joined host or load balancer.
const MonitoringFile = "etc/rollcall/monitoring.yaml"

// joined is the set-up of the quick start.
type joined struct {
	site *Site

	mu     sync.Mutex
	tokens map[string]string // by role; guarded by mu
}

func (*joined) prefix(service string) string { return "/services/" + service }

func (j *joined) node(ctx context.Context, n *Node) (err error) {
	n.URL = "https://" + n.listen
	flags := []string{"--listen", n.listen, "--gossip-listen", n.gossip}
	var commands [][]string
	if len(j.site.Nodes) > 0 {
		commands, err = j.join(ctx, n.Machine, "node", flags...)
	} else if commands, err = setUp(ctx, n.Machine, append([]string{"init"}, flags...)); err == nil {
		files := client.TLSFiles{CACert: n.Path("etc/rollcall/ca.pem"), Cert: n.Path("var/lib/rollcall/node/cert.pem"), Key: n.Path("var/lib/rollcall/node/key.pem")}
		j.site.TLS, err = files.Config()
	}
	if err == nil {
		n.Service, err = n.newService("node", commands[0]...)
	}
	return err
}

// haproxy leaves all but the package's files to the join.
func (j *joined) haproxy(ctx context.Context, b *Balancer) error {
	if err := b.Write("etc/default/haproxy", `EXTRAOPTS="-S `+b.MasterSocket+"\"\n"); err != nil {
		return err
	}
	return j.freshBalancer(ctx, b)
}

func (j *joined) freshBalancer(ctx context.Context, b *Balancer) error {
	flags := append([]string{"--service", j.site.Services[0], "--bind", b.bind}, b.joinFlags...)
	commands, err := j.join(ctx, b.Machine, "balancer", flags...)
	if err != nil {
		return err
	}
	if len(commands) != 2 {
		return errors.New("join has not set the load balancer up: is it installed?")
	}
	var errs [2]error
	b.Proxy, errs[0] = b.newProxy(commands[0]...)
	b.Lbsync, errs[1] = b.newService("lbsync", commands[1]...)
	return errors.Join(errs[:]...)
}

// systemStateDir matches a state_dir outside the machine: "lbsync init" has no --root.
var systemStateDir = regexp.MustCompile(`(?m)^state_dir: "?(/var/lib/rollcall[^"\n]*)`)

// nginx follows the steps of "lbsync init". The operator's only server is at a closed port, and never registers.
func (j *joined) nginx(ctx context.Context, b *Balancer) error {
	server, err := ports.FreeAddr(ctx)
	upstream := "upstream " + j.site.Services[0] + " {\n        server " + server + ";\n    }"
	if err := errors.Join(err, b.Write(NginxFile, b.fill(ownNginx, "UPSTREAM", upstream))); err != nil {
		return err
	}
	if _, err := j.join(ctx, b.Machine, "balancer"); err != nil {
		return err
	}
	if _, err := output(b.Command(ctx, "lbsync", "init", "--yes", "--routes", "--config", b.Path(LbsyncFile), b.Frontend)); err != nil {
		return err
	}
	settings, err := os.ReadFile(b.Path(LbsyncFile))
	if found := systemStateDir.FindSubmatch(settings); found != nil {
		err = b.Configure("state_dir: " + b.Path(string(found[1])))
	}
	if err := errors.Join(err, os.Rename(b.Path("etc/nginx/.nginx.conf.with-lbsync"), b.Frontend)); err != nil {
		return err
	}
	b.Lbsync, err = b.newService("lbsync", j.site.options.Program, "lbsync", "--config", b.Path(LbsyncFile))
	return err
}

// host writes the address in place of {ip}, which is never one of the loopback.
func (j *joined) host(ctx context.Context, h *Host) error {
	_, port, _ := strings.Cut(h.options.Address, ":")
	services := j.site.Services
	if !slices.Contains(services, h.options.Service) {
		services = []string{h.options.Service}
	}
	commands, err := j.join(ctx, h.Machine, "host --service "+strings.Join(services, ","), "--service", h.options.Service, "--port", port, "--check", h.options.Check)
	if err != nil {
		return err
	}
	if h.Agent, err = h.newService("agent", commands[0]...); err != nil {
		return err
	}
	return h.Configure(h.addressSettings())
}

func (j *joined) join(ctx context.Context, m *Machine, role string, flags ...string) ([][]string, error) {
	token, err := j.token(ctx, role)
	if err != nil {
		return nil, err
	}
	if role != "node" { // The machines share one network, so each takes a free port. The join keeps this file.
		if err := m.Write(MonitoringFile, "agent: 127.0.0.1:0\nlbsync: 127.0.0.1:0\n"); err != nil {
			return nil, err
		}
	}
	return setUp(ctx, m, append([]string{"join", strings.Join(j.site.Endpoints(), ","), "--token", token}, flags...))
}

// RunJoin runs a host's join with the caller's arguments, and returns its output. This join also tries the check, starts the agent and
// waits for the entry. The agent outlives the site, so the caller needs a PID namespace. The machine is returned even if the join fails.
func (s *Site) RunJoin(ctx context.Context, name, service string, args ...string) (*Machine, string, error) {
	j, ok := s.setup.(*joined)
	if !ok {
		return nil, "", errors.New("a site that is set up by hand has no join")
	}
	token, err := j.token(ctx, "host --service "+service)
	if err != nil {
		return nil, "", err
	}
	m := &Machine{Name: name, root: filepath.Join(s.dir, name), site: s}
	if err := os.MkdirAll(m.Path("run"), 0o755); err != nil { // The join may be repeated.
		return nil, "", err
	}
	cmd := m.Command(ctx, slices.Concat([]string{"join"}, args, []string{"--token", token, "--service", service, "--root", m.root, "--name", name})...)
	cmd.Env = append(cmd.Env, "ROLLCALL_CLIENT_CONFIG=") // The file does not exist yet.
	out, err := output(cmd)
	return m, out, err
}

// token returns a token for a role. That of a host is followed by the flag with its services.
func (j *joined) token(ctx context.Context, role string) (string, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	isReusable := !j.site.options.Static
	if isReusable && j.tokens[role] != "" {
		return j.tokens[role], nil
	}
	args := []string{"token", "create", "--json", fmt.Sprint("--reusable=", isReusable), "--ttl=24h", "--role"}
	args = append(args, strings.Fields(role)...)
	var out string
	// A new node serves before it has announced its CA, for which "init" waits too. And a test may be restarting the node.
	isHopeless := func() bool { return false }
	err := repeat(ctx, isHopeless, func() (err error) {
		out, err = j.site.Run(ctx, args...)
		return err
	})
	if err != nil {
		return "", err
	}
	var invitation struct{ Token string }
	if err := json.Unmarshal([]byte(out), &invitation); err != nil {
		return "", fmt.Errorf("%w in %s", err, out)
	}
	if j.tokens == nil {
		j.tokens = map[string]string{}
	}
	j.tokens[role] = invitation.Token
	return invitation.Token, nil
}

// setUp runs init or join, and returns the commands that start the machine's services.
func setUp(ctx context.Context, m *Machine, args []string) (commands [][]string, err error) {
	cmd := m.command(ctx, slices.Concat(m.enter, []string{m.site.options.Program}, args, []string{"--root", m.root, "--name", m.Name, "--no-start"}))
	cmd.Env = append(cmd.Env, "ROLLCALL_CLIENT_CONFIG=") // The file does not exist yet.
	out, err := output(cmd)
	for line := range strings.Lines(out) {
		if command, ok := strings.CutPrefix(line, "To start it: "); ok {
			commands = append(commands, strings.Fields(command))
		}
	}
	return commands, err
}
