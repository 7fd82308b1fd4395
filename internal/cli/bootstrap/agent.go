package bootstrap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/ownaddr"
	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/register/agent"
	"rollcall/internal/register/cloud"
	"rollcall/internal/security/enroll"
)

// ErrNotUp means that a host has joined, and that one of its entries was not up in time.
var ErrNotUp = errors.New("is not up")

// agentRole is what hosts with and without Docker have in common: the agent, and the wait for its entries.
type agentRole struct {
	*joiner
	seenAt   netip.Addr // by a node
	isShared bool       // whether it reaches the nodes at a shared URL
	// upBy is when the wait for the entries ends; zero before it begins.
	upBy time.Time
	// isOutdated, unless nil, reports whether the entry's settings no longer fit its application. That ends the wait with [errOutdated].
	isOutdated func() bool
}

var errOutdated = errors.New("the application listens at another address")

func (a *agentRole) prepare(_ context.Context, view *enroll.Answer) error { //nolint:unparam // It implements role.
	a.seenAt = view.From
	a.isShared = view.IsShared
	return nil
}

func (a *agentRole) service() service {
	s := ownService("rollcall-host", reload, "register", "--dir="+a.etc("register.d"))
	s.followsApplications = true
	s.reloadsPartly = true
	if a.isNew { // systemd gives the service access to the state directory when it starts it.
		s.onChange = restart
	}
	return s
}

// clusterSettings returns the lines of a file in register.d that lead to the cluster.
func (a *agentRole) clusterSettings(answer *enroll.Answer) string {
	tls := a.tls()
	return list("endpoints", a.preferred(answer)) + setting("cacert", tls.CACert) + setting("cert", tls.Cert) + setting("cert_key", tls.Key)
}

func (a *agentRole) withCluster(s agent.Settings) agent.Settings {
	s.Endpoints, s.TLS = a.endpoints(), a.tls()
	return s
}

// joinedServices returns those whose files use the host's certificate. A new certificate should cover them too.
func (m *machine) joinedServices() (services []string) {
	entries, _ := os.ReadDir(m.etc("register.d")) // Without the directory there are none.
	for _, e := range entries {
		service, isYAML := strings.CutSuffix(e.Name(), ".yaml")
		content, _ := smallfile.Read(m.etc("register.d/" + e.Name()))
		if isYAML && enroll.CheckService(service) == nil && strings.Contains(string(content), m.tls().Key) {
			services = append(services, service)
		}
	}
	return services
}

// warnOfLostServices names those that the certificate does not cover.
func (a *agentRole) warnOfLostServices() {
	id, _ := enroll.Joined(a.tls().Cert)
	for _, service := range a.joinedServices() {
		if !slices.Contains(id.Services, service) {
			a.say("Warning: this host can no longer register in %s. Join again with a token for that service.", service)
		}
	}
}

// awaitEntry waits until the registry has a service's own entry, and that is up. The adviser must observe the service's check.
func (a *agentRole) awaitEntry(ctx context.Context, settings agent.Settings, advice *adviser) error {
	if a.opts.EntryWait == 0 {
		a.say("The agent registers %s when its check passes.%s", dirs.HostName(settings.Key), advice.forFailure())
		a.warnOfCheck(settings.Key, advice)
		return nil
	}
	s, err := agent.New(settings, nil)
	if err != nil {
		return err
	}
	a.upBy = cmp.Or(a.upBy, time.Now().Add(a.opts.EntryWait))
	var address netip.AddrPort
	var isTold, isWarm, isOutdated bool
	err = await(ctx, time.Until(a.upBy), func() (err error) {
		advice.forget()
		address, err = s.Verify(ctx)
		isWarm = errors.Is(err, agent.ErrNoEntry) && a.waitsInWarmPool(ctx, address)
		isOutdated = a.isOutdated != nil && a.isOutdated()
		if isWarm || isOutdated {
			return nil
		}
		if err != nil && !errors.Is(err, agent.ErrNoEntry) && !isTold {
			isTold = true
			a.say("Waiting up to %v for %s: %v%s", time.Until(a.upBy).Round(time.Second), dirs.HostName(s.Key), err, advice.forFailure())
		}
		return cmp.Or(a.checkRunning(ctx, a.service()), err)
	})
	switch {
	case isOutdated:
		return errOutdated
	case isWarm:
		a.say("%s passes its check. It gets traffic once this machine leaves the warm pool.", dirs.HostName(s.Key))
		a.warnOfCheck(s.Key, advice)
		return nil
	case err == nil:
		a.say("Registered %s as %s.", dirs.HostName(s.Key), address)
		a.warnOfDrain(ctx, s.Key)
		a.warnOfCheck(s.Key, advice)
		return nil
	case errors.Is(err, errExited) || ctx.Err() != nil:
		return a.failed(ctx, a.service(), err)
	case errors.Is(err, agent.ErrNoEntry):
		err = a.whyNoEntry(ctx)
	}
	return fmt.Errorf("%s %w: %w%s\nThe agent keeps trying; read %s. To correct a flag, repeat this command",
		s.Key, ErrNotUp, err, advice.forFailure(), a.logOf(ctx, a.service()))
}

// whyNoEntry returns why a service that passes its check is not up.
func (a *agentRole) whyNoEntry(ctx context.Context) error {
	if notice := a.cloudNotice(ctx); notice != "" && !cloud.IsWarmPool(notice) {
		return fmt.Errorf("the cloud is taking this machine out of service (%s)", notice)
	}
	if a.isShared && !ownaddr.IsLocal(a.seenAt) {
		return fmt.Errorf("the nodes know this host as %s; to change that, repeat this command with a new token", a.seenAt)
	}
	if !a.seenAt.IsLoopback() && !ownaddr.IsLocal(a.seenAt) {
		return fmt.Errorf("the nodes see this host as %s (NAT or a proxy), so own_address in their access.yaml refuses it", a.seenAt)
	}
	return agent.ErrNoEntry
}

// cloudNotice returns the notice that the agent obeys, or "". Only its unit can give it ROLLCALL_CLOUD.
func (a *agentRole) cloudNotice(ctx context.Context) string {
	if !a.hasUnit(ctx, a.service()) {
		return ""
	}
	return agent.NoticeIn(a.service().property(ctx, "StatusText"))
}

// waitsInWarmPool reports whether the agent has done all that it does in a warm pool: it has written an entry, whose address is given.
// The cloud hooks may already have replaced that entry with a drain of the machine.
func (a *agentRole) waitsInWarmPool(ctx context.Context, entry netip.AddrPort) bool {
	if !cloud.IsWarmPool(a.cloudNotice(ctx)) {
		return false
	}
	if entry.IsValid() {
		return true
	}
	c, err := a.client(a.endpoints())
	if err != nil {
		return false
	}
	defer c.Close()
	_, drained, _ := drain.Get(ctx, c, a.Name) // After an error, the caller asks again.
	return drained
}

func (a *agentRole) warnOfCheck(key string, advice *adviser) {
	for _, warning := range advice.warnings(key) {
		a.say("Warning: %s", warning)
	}
}

// warnOfDrain says that an entry gets no traffic although it is up.
func (a *agentRole) warnOfDrain(ctx context.Context, key string) {
	c, err := a.client(a.endpoints())
	if err != nil {
		return
	}
	defer c.Close()
	for _, name := range []string{key, a.Name} {
		if mark, drained, _ := drain.Get(ctx, c, name); drained {
			a.say(`Warning: it is %s. To give it traffic, run "registry undrain %s" on a node.`, mark, name)
		}
	}
}
