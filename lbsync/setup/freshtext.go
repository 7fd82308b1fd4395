package setup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"rollcall/internal/base/text"
	"rollcall/lbsync/haproxy"
)

// A freshProposal is a plan that [Run] shows and writes.
type freshProposal struct {
	*freshSite
	*FreshPlan
}

// proposeFresh returns [ErrNotFresh] if the configuration is that of another kind of proposal.
func proposeFresh(ctx context.Context, o Options) (*freshProposal, error) {
	f := Fresh{File: o.File, ServiceFile: o.ServiceFile, Config: o.Config, Name: o.Name, Service: o.Service, Bind: o.Bind, Endpoints: o.Endpoints, TLS: o.TLS}
	if o.Config == usualConfig {
		f.StateDir = usualStateDir
	}
	site, err := readFresh(f, o.TokenFile)
	if err != nil {
		return nil, err
	}
	if o.Routes && !haproxy.SupportsRoutes(ctx, site.program) {
		return nil, errOldHAProxy
	}
	plan, err := site.plan(ctx)
	return &freshProposal{site, plan}, err
}

func (p *freshProposal) text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s has no frontend or backend, and is not changed.\n", p.File)
	fmt.Fprintf(&b, "  A new frontend on %s sends requests to the hosts in %s/%s in the registry.\n", p.Bind, servicesDir, p.Service)
	for _, f := range p.Files {
		if now := p.service.file; now != nil && now.path == f.Path && now.text != "" {
			fmt.Fprintf(&b, "\nAppended to %s:\n\n%s", f.Path, indent(udiff.Unified(f.Path, f.Path, now.text, string(f.Content))))
		} else {
			fmt.Fprintf(&b, "\nNew file %s:\n\n%s", f.Path, indent(string(f.Content)))
		}
	}
	return b.String() + "\n"
}

func (p *freshProposal) write() error { return writeFiles(p.Files) }

func (p *freshProposal) nextSteps() string {
	words := slices.Clone(p.Command)
	for i, word := range words {
		words[i] = text.ShellWord(word)
	}
	start := commands("", []string{strings.Join(words, " ")})
	if p.service.file != nil {
		start = commands("", []string{"systemctl restart haproxy"}) + "     Without systemd:\n" + start
	}
	register := fmt.Sprintf("registry register --key '%s/%s/{hostname}' --value '{ip}:8080' --endpoints %s",
		servicesDir, p.Service, strings.Join(p.Endpoints, ","))
	steps := "Next steps:\n\n" +
		"  1. Restart HAProxy so that it loads the new files. It answers 503 until a host registers.\n" + start + "\n" +
		"  2. Start lbsync. \"registry lbsync status\" then lists the hosts.\n" + commands("", []string{startCommand(p.Config)}) + "\n" +
		"  3. Run this on each host, with the port of your service and, if the registry needs them, the host's credentials.\n" + commands("", []string{register})
	if p.HasRoutes {
		steps += publishStep
	}
	return steps
}
