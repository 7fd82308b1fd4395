package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"rollcall/internal/cli/overview"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/https"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
	"rollcall/internal/ops/drains"
	"rollcall/registry/client"
)

// reportTime is how long a load balancer may need to list and report again.
const reportTime = 12 * time.Second

// reconcile repairs everything, and runs the commands that the status prints until it is ok.
func (s *site) reconcile() {
	s.heal()
	time.Sleep(reportTime)
	for rounds := 0; !s.t.Failed(); rounds++ {
		problems, wanted := s.readStatus()
		differing := s.differing(wanted)
		switch {
		case len(problems) == 0 && differing == "":
			return
		case len(problems) == 0:
			s.failf("the status is ok, but the registry has %s", differing)
		case differing == "" && !strings.HasPrefix(problems[0].Text, "The registry lacks"): // Two drains may differ in their marks.
			s.failf("the load balancers run what the registry has, but the status says: %s", problems[0].Text)
		case rounds == 10:
			s.failf("the commands of the status do not help")
		default:
			s.repeat(problems[0])
			time.Sleep(reportTime)
		}
	}
}

// repeat runs the command that a problem names first.
func (s *site) repeat(p status.Problem) {
	s.notef("status: %s -> %s", p.Text, p.Action)
	all := []command{
		drainHost(s.drained, "deploy"), undrainHost(s.drained, drains.UndrainOptions{All: true}), removePreview(),
		setBalance(setting.LeastConn), setBalance(setting.SourceIP), unsetBalance(), uploadCertificate(),
	}
	for _, service := range services {
		all = append(all, setRoute(shop, service), setRoute(preview, service))
	}
	_, line, _ := strings.Cut(p.Action, `"registry `)
	at := slices.IndexFunc(all, func(c command) bool { return strings.HasPrefix(line, c.line+`"`) })
	if at < 0 {
		s.failf("the status names no command that helps")
		return
	}
	c := all[at]
	isLoaded := slices.ContainsFunc(s.balancers, func(b *balancer) bool { return b.model.Loaded()[c.subject] == c.value })
	if !isLoaded && c.subject != "certificate "+shop {
		s.failf("no load balancer runs what %q would set", c.line)
	}
	s.do(c, s.nodes[0])
}

// readStatus returns the problems, and what a load balancer should run according to the registry's keys.
func (s *site) readStatus() (problems []status.Problem, wanted map[string]string) {
	ctx := context.Background()
	err := s.asOperator(s.nodes[0], func(from snapshot.Source) error {
		verdict, err := overview.ReadStatus(ctx, from)
		if err != nil {
			return err
		}
		problems = slices.DeleteFunc(verdict.Problems, func(p status.Problem) bool {
			isOfStoppedHost := p.Kind == status.OfMissingHost && p.Subject == s.restarted.key() && !s.restarted.isRunning()
			return p.Severity == status.NoBalancer || isOfStoppedHost && s.mayMissStoppedHost
		})
		wanted, err = s.readKeys(ctx, from.Client)
		return err
	})
	if err != nil {
		s.failf("the status has failed: %v", err)
	}
	return problems, wanted
}

func (s *site) readKeys(ctx context.Context, c *client.Client) (wanted map[string]string, failure error) {
	get := func(key string) string {
		resp, err := c.Get(ctx, key, client.GetOptions{})
		if err == nil {
			return resp.Node.Value
		}
		if !client.IsNotFound(err) {
			failure = err
		}
		return none
	}
	wanted = map[string]string{
		"route " + shop:    get(route.Name(shop).Key()),
		"route " + preview: get(route.Name(preview).Key()),
		"balance " + tuned: strings.TrimPrefix(get(setting.Key(tuned, setting.Balance)), setting.Unset),
	}
	if stored, err := https.ParseCertificate(get(https.Name(shop).Key(https.UploadedDir))); err == nil {
		wanted["certificate "+shop] = stored.Leaf().SerialNumber.String()
	}
	for _, h := range s.hosts {
		switch {
		case get(h.key()) == none:
		case get(drain.Key(h.key())) != none:
			wanted[h.subject()] = string(pool.Drain)
		default:
			wanted[h.subject()] = string(pool.Up)
		}
	}
	return wanted, failure
}

// differing describes where a load balancer runs something else; empty if none does.
func (s *site) differing(wanted map[string]string) string {
	for _, b := range s.balancers {
		if text := differences(b.model.Loaded(), wanted); text != "" {
			return fmt.Sprintf("%s, unlike %v", text, b)
		}
	}
	return ""
}

// checkNewBalancer adds a load balancer, which knows only what the registry has.
func (s *site) checkNewBalancer() {
	want := s.balancers[0].model.Loaded()
	b := s.addBalancer()
	b.model.OnLoad = func() {} // It gets its certificates and its file one after the other.
	b.start()
	time.Sleep(reportTime)
	if text := s.differing(want); text != "" {
		s.failf("the other load balancers have %s", text)
	}
}
