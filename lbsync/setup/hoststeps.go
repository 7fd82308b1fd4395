package setup

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/model/pool"
)

// newHosts returns those that the operator has to register. A second entry without a TTL would outlive a host's own.
func (p *proposal) newHosts() []*host {
	return slices.DeleteFunc(p.hosts(), func(h *host) bool { return h.isRegistered })
}

func (c connection) endpointsFlag() string {
	return " --endpoints " + text.ShellWord(strings.Join(c.Endpoints, ","))
}

// registerStep writes the entries. A drain precedes its entry, because another load balancer may already follow the service.
func (p *proposal) registerStep() string {
	where, flags := "", p.endpointsFlag()+p.credentialFlags()
	if p.joined { // A load balancer's certificate cannot write entries.
		where, flags = ", on a node", ""
	}
	var drains, sets []string
	for _, h := range p.newHosts() {
		sets = append(sets, "registry set "+h.key()+" "+text.ShellWord(h.value())+flags)
		switch h.State {
		case pool.Up:
		case pool.Down:
			drains = append(drains, "registry drain "+h.key()+" --down --reason disabled"+flags)
		case pool.Drain:
			drains = append(drains, "registry drain "+h.key()+" --reason draining"+flags)
		}
	}
	if len(sets) == 0 {
		return "  1. Your servers are already registered.\n"
	}
	step := "  1. Register your servers" + where + ". These entries have no TTL.\n"
	if len(drains) > 0 {
		step += "     Those that are out of service are drained before they are registered. \"registry undrain KEY\" puts one into service.\n"
	}
	return step + commands("", append(drains, sets...))
}

// agentStep has the servers take over their entries in a cluster that was set up by hand.
func (p *proposal) agentStep() string {
	var register []string
	for _, h := range p.newHosts() {
		register = append(register, "registry register --key "+h.key()+" --value "+text.ShellWord(h.value())+p.endpointsFlag())
	}
	if len(register) == 0 {
		return ""
	}
	return "\nLater, run one of these on each server. It takes over the server's entry and sends heartbeats. Keep the full value:\n" +
		"a host with a bare address is active and has a weight of 100. --endpoints must be reachable from the server.\n\n" + indent(strings.Join(register, "\n"))
}

// joinStep has the servers take over their entries in a joined cluster.
func (p *proposal) joinStep() (step string) {
	var services, joins, others []string
	for _, h := range p.newHosts() {
		if h.canJoin {
			services, joins = append(services, path.Base(h.service.Prefix)), append(joins, "# On "+h.ip().String()+":", p.joinCommand(h))
		} else {
			others = append(others, h.key())
		}
	}
	if len(joins) > 0 {
		step = "\nLater, let each server take over its entry and send heartbeats. Create a token on a node:\n\n" +
			indent("registry token create --role host --reusable --service "+strings.Join(slices.Compact(services), ",")) +
			"\nOn each server, set TOKEN to that token, which begins with rc-host-, and run:\n\n" + indent(strings.Join(joins, "\n"))
	}
	if len(others) > 0 {
		step += "\nThese entries stay without heartbeats, because \"registry join\" registers one port for each service, and no loopback address:\n\n" +
			indent(strings.Join(others, "\n"))
	}
	return step
}

// joinCommand joins a host. A weight, a limit or a backup role must be in its file before the agent starts.
func (p *proposal) joinCommand(h *host) string {
	service, nodes := path.Base(h.service.Prefix), strings.ReplaceAll(strings.Join(p.Endpoints, ","), "https://", "")
	join := fmt.Sprintf(`registry join %s --token "$TOKEN" --name %s --service %s --port %d`, text.ShellWord(nodes), h.name, service, h.Addr.Port())
	if h.value() == h.Addr.String() {
		return join
	}
	return join + " --check " + text.ShellWord("tcp://"+h.Addr.String()) + " --no-start &&\n" +
		"  sed -i " + strconv.Quote("/^value:/c value: '"+h.value()+"'") + " /etc/rollcall/register.d/" + service + ".yaml &&\n" +
		"  systemctl enable rollcall-host && systemctl reload-or-restart rollcall-host"
}
