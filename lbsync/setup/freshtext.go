package setup

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff"

	"rollcall/internal/base/text"
	"rollcall/lbsync/haproxy"
)

// A freshProposal is a plan that [Run] shows and writes.
type freshProposal struct {
	Fresh
	*FreshPlan
	// kind is "HAProxy" or "nginx", and lack says what its main file does not have.
	kind, lack string
	// serviceFile has the arguments of HAProxy's service; nil for none.
	serviceFile *ownFile
	// hasUnit is true if the package's unit starts this load balancer.
	hasUnit bool
}

func (o Options) fresh() Fresh {
	f := Fresh{
		File: o.File, ServiceFile: o.ServiceFile, Config: o.Config, Name: o.Name, Service: o.Service, Bind: o.Bind, Endpoints: o.Endpoints,
		TLS: o.TLS,
	}
	if o.Config == usualConfig {
		f.StateDir = usualStateDir
	}
	return f
}

// proposeFresh returns [ErrNotFresh] if HAProxy has a configuration to import.
func proposeFresh(ctx context.Context, o Options) (*freshProposal, error) {
	site, err := readFresh(o.fresh(), o.TokenFile)
	if err != nil {
		return nil, err
	}
	if o.Routes && !haproxy.SupportsRoutes(ctx, site.program) {
		return nil, errOldHAProxy
	}
	plan, err := site.plan(ctx)
	return &freshProposal{site.Fresh, plan, "HAProxy", "frontend or backend", site.service.file, site.service.file != nil}, err
}

// proposeFreshNginx is [proposeFresh] for nginx.
func proposeFreshNginx(ctx context.Context, o Options) (*freshProposal, error) {
	site, err := readFreshNginx(o.fresh(), o.TokenFile)
	if err != nil {
		return nil, err
	}
	plan, err := site.plan(ctx)
	return &freshProposal{Fresh: site.Fresh, FreshPlan: plan, kind: "nginx", lack: "site", hasUnit: site.File == nginxFile}, err
}

func (p *freshProposal) text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s has no %s, and is not changed.\n", p.File, p.lack)
	fmt.Fprintf(&b, "  A new frontend on %s sends requests to the hosts in %s/%s in the registry.\n", p.Bind, servicesDir, p.Service)
	for _, link := range p.Remove {
		fmt.Fprintf(&b, "  The link %s, which enables the welcome page, is removed.\n", link)
	}
	for _, f := range p.Files {
		if now := p.serviceFile; now != nil && now.path == f.Path && now.text != "" {
			fmt.Fprintf(&b, "\nAppended to %s:\n\n%s", f.Path, indent(udiff.Unified(f.Path, f.Path, now.text, string(f.Content))))
		} else {
			fmt.Fprintf(&b, "\nNew file %s:\n\n%s", f.Path, indent(string(f.Content)))
		}
	}
	return b.String() + "\n"
}

func (p *freshProposal) write() error {
	for _, link := range p.Remove {
		if err := os.Remove(link); err != nil {
			return err
		}
	}
	return writeFiles(p.Files)
}

func (p *freshProposal) nextSteps() string {
	words := slices.Clone(p.Command)
	for i, word := range words {
		words[i] = text.ShellWord(word)
	}
	start := commands("", []string{strings.Join(words, " ")})
	if p.hasUnit {
		start = commands("", []string{"systemctl restart " + strings.ToLower(p.kind)}) + "     Without systemd:\n" + start
	}
	register := fmt.Sprintf("registry register --key '%s/%s/{hostname}' --value '{ip}:8080' --endpoints %s",
		servicesDir, p.Service, strings.Join(p.Endpoints, ","))
	steps := "Next steps:\n\n" +
		"  1. Restart " + p.kind + " so that it loads the new files. It answers 503 until a host registers.\n" + start + "\n" +
		"  2. Start lbsync. \"registry lbsync status\" then lists the hosts.\n" + commands("", []string{startCommand(p.Config)}) + "\n" +
		"  3. Run this on each host, with the port of your service and, if the registry needs them, the host's credentials.\n" + commands("", []string{register})
	if p.HasRoutes {
		steps += publishStep
	}
	return steps
}
