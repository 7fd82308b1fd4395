package certs

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/route"
	"rollcall/lbsync/timing"
	"rollcall/registry/client"
)

const day = 24 * time.Hour

var (
	trusted    = httpstest.NewCA("trusted")
	staging    = httpstest.NewCA("staging")
	thumbprint = strings.Repeat("t", 43)
)

type fakeRegistry struct {
	values map[string]string
	keys   map[string]client.SiteKey
	routes route.Entries
	isAway bool
	state  *https.State
	asked  [][]string
}

func (*fakeRegistry) Watch(chan<- struct{})           {}
func (f *fakeRegistry) Routes() (route.Entries, bool) { return f.routes, true }

func (f *fakeRegistry) State() (state *https.State, _ error) {
	f.state = https.NewState(f.values, f.state)
	if !f.isAway {
		state = f.state
	}
	return state, nil
}

func (f *fakeRegistry) OpenKeys(_ context.Context, keys []string) (all []client.SiteKey, _ error) {
	f.asked = append(f.asked, keys)
	for _, key := range keys {
		all = append(all, f.keys[key])
	}
	return all, nil
}

// A fakeOutlet fails the test if a file is missing that it still uses, or leaves together with its redirect.
type fakeOutlet struct {
	t       *testing.T
	goal    Goal
	outcome Outcome
	err     error
	rejects map[https.Name]string
	named   string
	checked int // how many drafts
}

func (f *fakeOutlet) Check(_ context.Context, drafts []File) (map[https.Name]string, error) {
	f.checked += len(drafts)
	return f.rejects, nil
}

func (f *fakeOutlet) ReadUsers(Dir) Users { return f.namedIn }

func (f *fakeOutlet) namedIn(path string) string {
	if filepath.Base(path) == f.named {
		return "site.conf"
	}
	return ""
}

func (f *fakeOutlet) Sync(_ context.Context, goal Goal) (Outcome, error) {
	for _, used := range f.goal.Files {
		must(f.t, errorOf(os.Stat(used.Path)))
		if f.err == nil && f.goal.Redirects[used.Name] && !goal.has(used.Name) && !goal.has(used.Name.Wildcard()) {
			f.t.Errorf("%s is removed while it is redirected", used.Name)
		}
	}
	if f.err != nil {
		return Outcome{}, f.err
	}
	f.goal = goal
	outcome := f.outcome
	outcome.Redirects = goal.Redirects
	outcome.Loaded = map[https.Name]bool{}
	for _, file := range goal.Files {
		outcome.Loaded[file.Name] = outcome.Refused[file.Name] == "" && outcome.ReloadReason == ""
	}
	return outcome, nil
}

func errorOf(_ os.FileInfo, err error) error { return err }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A rig runs the rounds of a Manager one by one.
type rig struct {
	fakeRegistry
	t        *testing.T
	options  Options
	limits   route.Limits
	outlet   *fakeOutlet
	manager  *Manager
	balancer *Balancer
	labels   map[string]string // by ID
}

func newRig(t *testing.T) *rig {
	t.Helper()
	r := &rig{t: t, labels: map[string]string{}, outlet: &fakeOutlet{t: t, outcome: Outcome{Process: "1", IsConfigured: true}}}
	r.keys = map[string]client.SiteKey{}
	r.values = map[string]string{
		https.EnabledKey: https.Yes, https.EmailKey: "ops@a.test", https.CAKey: "https://127.0.0.1/", https.ThumbprintKey: thumbprint,
	}
	r.options = Options{
		Dir: Dir(t.TempDir() + "/https"), Registry: r, Delays: timing.Delays{}.WithDefaults(), Log: slog.New(slog.DiscardHandler),
	}
	r.restart()
	return r
}

func (r *rig) restart() {
	r.manager = NewManager(r.options)
	r.manager.store = openStore(r.options.Dir)
	r.trust(trusted)
	r.balancer = r.add(r.outlet)
}

func (r *rig) add(outlet Outlet) *Balancer {
	return r.manager.Add(BalancerOptions{
		Outlet: outlet, Report: https.Report{Limits: r.limits}, Log: r.options.Log, OnReloadDue: func() {},
		IsStopped: func() bool { return false }, OpenPorts: func(context.Context) []netip.AddrPort { return nil },
	})
}

func (r *rig) trust(ca httpstest.Pair) {
	roots := x509.NewCertPool()
	roots.AddCert(ca.Cert)
	r.manager.store.trust.load = func() *x509.CertPool { return roots }
}

func (r *rig) pair(label string, ca httpstest.Pair, left time.Duration, names ...string) httpstest.Pair {
	pair := ca.Issue(time.Now().Add(-9*day), time.Now().Add(left), names...)
	r.labels[https.IDOf(pair.Chain())] = label
	return pair
}

func (r *rig) store(dir string, pair httpstest.Pair) {
	key := dir + "/" + pair.Cert.DNSNames[0]
	r.values[key] = pair.Stored(https.Origin{Stored: time.Now(), IsUploaded: dir == https.UploadedDir, IsForRoute: true}).Text()
	r.keys[key] = keyOf(pair)
}

func keyOf(pair httpstest.Pair) client.SiteKey {
	return client.SiteKey{PEM: string(pair.KeyPEM()), Chain: string(pair.ChainPEM())}
}

// issue stores a certificate for a day, and publishes its name.
func (r *rig) issue(label, name string) httpstest.Pair {
	pair := r.pair(label, trusted, day, name)
	r.store(https.IssuedDir, pair)
	r.publish(name)
	return pair
}

func (r *rig) publish(name string) {
	r.routes = r.routes.Set(route.ParseEntry(name, "web"))
	r.values[https.ConfirmedDir+"/"+name] = https.Yes
}

func (r *rig) upload(label string, left time.Duration, names ...string) {
	r.store(https.UploadedDir, r.pair(label, staging, left, names...))
}

func (r *rig) settle() https.Report {
	r.manager.Once(r.t.Context())
	r.balancer.update(r.t.Context()) // A new report wakes it.
	if seen := r.balancer.seen.Load(); seen != nil {
		return seen.report
	}
	return https.Report{}
}

// want takes the report as "NAME=LABEL", with ">" for a redirect.
func (r *rig) want(want string) {
	r.t.Helper()
	sites := r.settle().Sites
	var got []string
	for _, name := range slices.Sorted(maps.Keys(sites)) {
		entry := fmt.Sprint(name, "=", r.labels[sites[name].ID])
		if sites[name].Redirects {
			entry += ">"
		}
		got = append(got, entry)
	}
	if strings.Join(got, " ") != want {
		r.t.Fatalf("it serves %q, want %q: %+v", got, want, sites)
	}
}

func (r *rig) wantFiles(want string) {
	r.t.Helper()
	var got []string
	for _, name := range r.options.Dir.names() {
		f, err := r.options.Dir.read(name)
		must(r.t, err)
		got = append(got, fmt.Sprint(name, "=", r.labels[f.id]))
	}
	if strings.Join(got, " ") != want {
		r.t.Fatalf("the files are %q, want %q", got, want)
	}
}

func (r *rig) wantFault(name https.Name, want string) {
	r.t.Helper()
	if got := r.settle().Sites[name].Fault; !strings.Contains(got, want) || want == "" && got != "" {
		r.t.Fatalf("the fault of %s is %q, want %q", name, got, want)
	}
}
