package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/agent"
	"rollcall/internal/enroll"
	"rollcall/internal/ownaddr"
	"rollcall/registry/client"
)

// registerTimeout is how long a join waits for a host's entry. Its service may start later.
const registerTimeout = 8 * time.Second

// hostRole joins a host, for one service.
type hostRole struct {
	*joiner
	settings agent.Settings
	seenAt   netip.Addr // by a node
}

func (h *hostRole) file() string { return h.etc("register.d/" + h.opts.Service + ".yaml") }

func (h *hostRole) check(context.Context) error {
	if h.opts.Service == "" || h.opts.Port == 0 {
		return errors.New("a host needs --service and --port, such as --service web --port 8080")
	}
	if err := enroll.CheckService(h.opts.Service); err != nil {
		return err
	}
	port := strconv.Itoa(int(h.opts.Port))
	s := agent.Defaults()
	s.Endpoints, s.Key, s.Value, s.Check.Target = h.nodes, string(enroll.EntryKey(h.opts.Service, h.Name)), "{ip}:"+port, h.opts.Check
	switch {
	case s.Check.Target == "":
		s.Check.Target = "tcp://127.0.0.1:" + port
	case isURLPath(s.Check.Target):
		s.Check.Target = "http://127.0.0.1:" + port + s.Check.Target
	}
	s.Routes = h.opts.RouteNames
	h.settings = s
	if _, err := agent.New(s, nil); err != nil {
		return err
	}
	old, err := os.ReadFile(h.file())
	if err == nil && !strings.Contains(string(old), h.entrySettings()) {
		return fmt.Errorf("refusing to overwrite %s, which has other settings; edit it, or remove it and repeat this command", h.file())
	}
	return nil
}

// isURLPath reports whether a check is a path such as /health, and not a command such as /usr/local/bin/healthy.
func isURLPath(check string) bool {
	program, _, hasArgs := strings.Cut(check, " ")
	info, err := os.Stat(program)
	return strings.HasPrefix(check, "/") && !hasArgs && (err != nil || info.IsDir() || info.Mode()&0o111 == 0)
}

func (h *hostRole) entrySettings() string {
	return setting("key", h.settings.Key) + setting("value", h.settings.Value) + setting("check", h.settings.Check.Target) + list("route", h.settings.Routes)
}

func (h *hostRole) prepare(_ context.Context, view *enroll.Answer) error {
	h.seenAt = view.From
	return nil
}

// joinedServices returns those whose files use the host's certificate. A new certificate should cover them too.
func (m *machine) joinedServices() (services []string) {
	entries, _ := os.ReadDir(m.etc("register.d")) // Without the directory there are none.
	for _, e := range entries {
		service, isYAML := strings.CutSuffix(e.Name(), ".yaml")
		if content, _ := os.ReadFile(m.etc("register.d/" + e.Name())); isYAML && strings.Contains(string(content), m.tls().Key) {
			services = append(services, service)
		}
	}
	return services
}

// warnOfLostServices names those that the certificate does not cover.
func (h *hostRole) warnOfLostServices() {
	id, _ := enroll.Joined(h.tls().Cert)
	for _, service := range h.joinedServices() {
		if !slices.Contains(id.Services, service) {
			h.say("Warning: this host can no longer register in %s. Join again with a token for that service.", service)
		}
	}
}

func (h *hostRole) files(answer *enroll.Answer) []file {
	tls := h.tls()
	return []file{{path: h.file(), mode: publicMode, content: "# A service of this host. After a change: systemctl reload rollcall-host. See docs/deploy.md.\n" +
		h.entrySettings() + "\n" + list("endpoints", h.preferred(answer)) + setting("cacert", tls.CACert) + setting("cert", tls.Cert) + setting("cert_key", tls.Key)}}
}

func (h *hostRole) start(ctx context.Context) error {
	h.warnOfLostServices()
	s := ownService("rollcall-host", reload, "register", "--dir="+h.etc("register.d"))
	if h.isNew { // systemd gives the service access to the state directory when it starts it.
		s.onChange = restart
	}
	if err := h.machine.start(ctx, s); err != nil || h.NoStart {
		return err
	}
	c, err := h.client(h.endpoints())
	if err != nil {
		return err
	}
	defer c.Close()
	var entry *client.Response
	err = await(ctx, registerTimeout, func() (err error) {
		entry, err = c.Get(ctx, h.settings.Key, client.GetOptions{})
		return cmp.Or(h.checkRunning(ctx, s), err)
	})
	switch {
	case client.IsNotFound(err) && !h.seenAt.IsLoopback() && !ownaddr.IsLocal(h.seenAt):
		h.say("Not registered yet. The nodes see this host as %s (NAT or a proxy), so own_address in their access.yaml refuses it. Read %s.",
			h.seenAt, h.logOf(ctx, s))
	case client.IsNotFound(err):
		h.say("Not registered yet: that happens when the check %s passes. Read %s.", h.settings.Check.Target, h.logOf(ctx, s))
	case err != nil:
		return h.failed(ctx, s, err)
	default:
		h.say("Registered %s as %s.", h.settings.Key, entry.Node.Value)
	}
	return nil
}
