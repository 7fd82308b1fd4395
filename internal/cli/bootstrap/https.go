package bootstrap

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/registry/client"
)

var errInstalling = errors.New("the certificates are not installed yet")

// awaitHTTPS waits until the load balancer serves the cluster's certificates, or says why it does not. It is silent in a cluster without
// HTTPS. It fails only if ctx ends: the machine has joined.
func (b *balancerRole) awaitHTTPS(ctx context.Context, c *client.Client) error {
	waitCtx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	source := snapshot.Source{Client: c, Reports: dirs.Reports}
	first, err := source.ReadHTTPS(waitCtx, nil)
	if err != nil || !first.IsUsed() {
		return ctx.Err()
	}
	var lines []string
	err = await(waitCtx, startTimeout, func() error {
		v, err := source.ReadHTTPS(waitCtx, first)
		if err != nil {
			return err
		}
		routes, err := source.ReadRoutes(waitCtx)
		if err != nil {
			return err
		}
		lines, err = describeHTTPS(b.Name, v, routes)
		return err
	})
	if err != nil && ctx.Err() == nil {
		b.say("lbsync has not confirmed its certificates yet. Check \"registry https ls\" before you send visitors here.")
	}
	for _, line := range lines {
		b.say("%s", text.Printable(line))
	}
	return ctx.Err()
}

// describeHTTPS returns what a machine's report says. It fails while that is missing, or a certificate is still being installed.
func describeHTTPS(machine string, v *snapshot.HTTPS, routes *snapshot.Routes) (lines []string, err error) {
	i := slices.IndexFunc(v.Reports, func(r https.Report) bool { return r.Name == machine })
	if i < 0 {
		return nil, errInstalling
	}
	own := v.Reports[i]
	switch {
	case own.IsExempt && !v.IsOptedIn():
		return []string{`It serves no HTTPS yet. Run "rollcall-https join TOKEN" here, or "registry https enable EMAIL" on a node.`}, nil
	case own.IsExempt:
		return []string{"It serves no HTTPS, because lbsync.yaml has \"https: false\" or no routes."}, nil
	case own.Error != "":
		return append([]string{"HTTPS needs your attention: " + own.Error}, own.Lines...), nil
	}
	alone := &snapshot.HTTPS{State: v.State}
	alone.Reports = []https.Report{own}
	return describeSites(status.Sites(alone, routes, time.Now()))
}

// describeSites takes sites with at most one load balancer.
func describeSites(sites []status.Site) (lines []string, err error) {
	names := map[status.Serving][]string{}
	reason := ""
	for _, site := range sites {
		if len(site.Balancers) == 0 || !site.Wanted.IsExpected {
			continue
		}
		here := site.Balancers[0]
		names[here.State] = append(names[here.State], string(site.Name))
		if here.State == status.FailsToServe {
			reason = here.Reason
		}
	}
	if len(names[status.Installing]) > 0 {
		return nil, errInstalling
	}
	if served := slices.Concat(names[status.Serves], names[status.ServesForeign]); len(served) > 0 {
		lines = append(lines, "It serves HTTPS for "+text.List(served, 3)+". Open port 443 in the firewall.")
	}
	if failed := names[status.FailsToServe]; len(failed) > 0 {
		lines = append(lines, "It serves no HTTPS for "+text.List(failed, 3)+": "+strings.TrimSuffix(reason, ".")+".")
	}
	if len(lines) == 0 {
		lines = append(lines, "It serves HTTPS as soon as a name has a certificate. Open port 443 in the firewall.")
	}
	return lines, nil
}
