// Package model is a load balancer in memory, for simulations. As nginx does, it loads a whole file at each reload and checks no hosts.
package model

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"sync"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/settings"
	"rollcall/lbsync/serving"
)

// A Balancer outlasts the runs of its lbsync.
type Balancer struct {
	// Path is that of its file.
	Path string
	// ReloadTime passes before it runs a new file.
	ReloadTime time.Duration
	// OnLoad is called after each change of [Balancer.Loaded].
	OnLoad func()

	mu           sync.Mutex // guards what follows
	file         map[string]string
	certificates map[string]string
}

// Loaded returns all that it runs. The keys are "host ADDRESS" with a state, "route NAME" with a target, "balance SERVICE" with a method,
// and "certificate NAME" with a serial number.
func (b *Balancer) Loaded() map[string]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := map[string]string{}
	maps.Copy(all, b.file)
	maps.Copy(all, b.certificates)
	return all
}

// Target returns the target for one run of lbsync.
func (b *Balancer) Target(names []string, options map[string]config.Service) lbsync.Target {
	d := &driver{balancer: b, options: options}
	return lbsync.Target{
		Config: b.Path, Services: names, Driver: d, Settings: resolver{}, Certificates: outlet{b},
		SetRoutes:       func(t route.Table) { d.routes = t },
		CheckRouteRules: func() error { return nil },
		SetServices: func(_ []string, options map[string]config.Service) error {
			d.options = options
			return nil
		},
	}
}

func (b *Balancer) load(part *map[string]string, next map[string]string) {
	b.mu.Lock()
	isSame := maps.Equal(*part, next)
	*part = next
	b.mu.Unlock()
	if !isSame {
		b.OnLoad()
	}
}

type driver struct {
	balancer *Balancer
	routes   route.Table
	options  map[string]config.Service
}

func (d *driver) Kind() string                                      { return "model" }
func (d *driver) Plan(context.Context, []byte) (lbsync.Plan, error) { return lbsync.Plan{}, nil }
func (d *driver) CheckCandidate(context.Context, string) error      { return nil }
func (d *driver) CheckInstalled(context.Context) error              { return nil }

func (d *driver) Sync(context.Context, []byte) (lbsync.SyncResult, error) {
	return lbsync.SyncResult{FileUnknown: true, RunsFile: true, OldTraffic: &serving.OldTraffic{}}, nil
}

// Render writes one line of JSON, and the comments from which lbsync reads its routes back.
func (d *driver) Render(pools []pool.Pool) ([]byte, error) {
	content := map[string]string{}
	for _, p := range pools {
		if balance := d.options[p.Name].Balance; balance != "" {
			content["balance "+p.Name] = balance
		}
		for _, s := range p.Servers {
			content["host "+s.Addr.String()] = string(s.State)
		}
	}
	for _, rule := range d.routes {
		content["route "+string(rule.Name)] = rule.Target.String()
	}
	line, err := json.Marshal(content)
	return d.routes.AppendComments(append(line, '\n')), err
}

func (d *driver) Reload(context.Context) (lbsync.Verify, error) {
	f, err := os.Open(d.balancer.Path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var content map[string]string
	if err := json.NewDecoder(f).Decode(&content); err != nil {
		return nil, err
	}
	time.Sleep(d.balancer.ReloadTime)
	d.balancer.load(&d.balancer.file, content)
	return func(context.Context) error { return nil }, nil
}

// A resolver follows all settings.
type resolver struct{}

func (resolver) Revision() uint64 { return 0 }

func (resolver) Resolve(service string, own config.Service, wanted setting.Values) setting.States {
	return settings.Resolve(service, own, wanted)
}

// An outlet takes certificates without a reload. It has no port, so lbsync takes its word for what it serves.
type outlet struct{ balancer *Balancer }

func (outlet) ReadUsers(certs.Dir) certs.Users { return func(string) string { return "" } }

func (outlet) Check(context.Context, []certs.File) (map[https.Name]string, error) {
	return map[https.Name]string{}, nil
}

func (o outlet) Sync(_ context.Context, goal certs.Goal) (certs.Outcome, error) {
	outcome := certs.Outcome{Process: "model", IsConfigured: true, Loaded: map[https.Name]bool{}, Redirects: goal.Redirects}
	serials := map[string]string{}
	for _, f := range goal.Files {
		outcome.Loaded[f.Name] = true
		serials["certificate "+string(f.Name)] = f.Chain[0].SerialNumber.String()
	}
	o.balancer.load(&o.balancer.certificates, serials)
	return outcome, nil
}
