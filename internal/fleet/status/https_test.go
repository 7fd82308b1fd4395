package status_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/registry"
)

const (
	shop   https.Name = "shop.x.test"
	oneDay            = 24 * time.Hour
)

var siteCA = httpstest.NewCA("Test CA")

// A tlsCluster begins with a route for shop, whose certificate lb1 and lb2 serve and redirect to.
type tlsCluster struct {
	*snapshot.Snapshot
	*https.State
	lb1, lb2 *https.Report
}

func newTLSCluster() tlsCluster {
	state := https.NewState(map[string]string{https.EnabledKey: https.Yes, https.EmailKey: "a@x.test", https.CAKey: "ca"}, nil)
	snap := &snapshot.Snapshot{At: time.Unix(2e9, 0), Routes: &snapshot.Routes{}, HTTPS: &snapshot.HTTPS{State: state}}
	limits := route.Limits{{Domains: []string{"*"}, Services: []string{"*"}}}
	for _, name := range []string{"lb1", "lb2"} {
		snap.Balancers = append(snap.Balancers, snapshot.Balancer{Name: name, Config: "f", Keys: []string{name}})
		snap.Routes.Reports = append(snap.Routes.Reports,
			route.Report{Name: name, Config: "f", Limits: limits, Services: []string{"web"}})
		snap.HTTPS.Reports = append(snap.HTTPS.Reports,
			https.Report{Name: name, Config: "f", Sites: map[https.Name]https.Served{}})
	}
	c := tlsCluster{snap, state, &snap.HTTPS.Reports[0], &snap.HTTPS.Reports[1]}
	c.route(shop)
	c.issue(60)
	c.Confirmed[shop] = true
	return c
}

func (c tlsCluster) route(name https.Name) {
	c.Routes.Entries = append(c.Routes.Entries, route.ParseEntry(string(name), "web"))
	c.Routes.Entries.Sort()
}

// certificate returns one that lasts 90 days.
func (c tlsCluster) certificate(name https.Name, daysLeft int) *https.Certificate {
	end := c.At.Add(time.Duration(daysLeft) * oneDay)
	start := end.Add(-90 * oneDay)
	return siteCA.Issue(start, end, string(name)).Stored(https.Origin{Stored: start, IsForRoute: true})
}

func servedOf(c *https.Certificate) https.Served {
	return https.Served{ID: c.ID(), Expires: c.Validity().End.Unix(), Overdue: c.Validity().OverdueAt().Unix()}
}

func (c tlsCluster) serve(name https.Name, served https.Served) {
	c.lb1.Sites[name] = served
	c.lb2.Sites[name] = served
}

func (c tlsCluster) issue(daysLeft int) {
	c.Issued[shop] = https.Stored{Certificate: c.certificate(shop, daysLeft)}
	c.serve(shop, servedOf(c.Issued[shop].Certificate))
}

func (c tlsCluster) upload(name https.Name, daysLeft int) {
	uploaded := c.certificate(name, daysLeft)
	uploaded.IsUploaded = true
	c.Uploaded[name] = https.Stored{Certificate: uploaded}
	c.serve(name, servedOf(uploaded))
}

// issueBelow stores a new certificate whose intermediate has only some days left.
func (c tlsCluster) issueBelow(daysLeft int) {
	issuer := siteCA.Certify(httpstest.NewCA("Issuer"), c.At.AddDate(0, 0, daysLeft))
	pair := issuer.Issue(c.At.Add(-30*oneDay), c.At.Add(60*oneDay), string(shop))
	c.Issued[shop] = https.Stored{Certificate: pair.Stored(https.Origin{Stored: c.At, IsForRoute: true})}
	c.serve(shop, servedOf(c.Issued[shop].Certificate))
}

func (c tlsCluster) fail(name https.Name) {
	c.Orders[name] = https.Order{CA: c.CA, Started: c.At.Add(-time.Hour), Error: "NXDOMAIN", Cause: string(name) + " has no address"}
}

// keep has lb2 serve another certificate.
func (c tlsCluster) keep(daysLeft int) {
	c.lb2.Sites[shop] = servedOf(c.certificate(shop, daysLeft))
}

func (c tlsCluster) foreign(daysLeft int) {
	served := servedOf(c.certificate(shop, daysLeft))
	served.IsForeign = true
	c.serve(shop, served)
}

// withoutReport removes the report of lb2, and returns its member.
func (c tlsCluster) withoutReport(age time.Duration) []reports.Member {
	c.HTTPS.Reports = c.HTTPS.Reports[:1]
	return []reports.Member{{Name: "lb2", Config: "f", Started: c.At.Add(-age)}}
}

// tlsEvents change the cluster. Those about one load balancer happen to lb2.
var tlsEvents = map[string]func(c tlsCluster){
	"due":      func(c tlsCluster) { c.issue(29) },
	"overdue":  func(c tlsCluster) { c.issue(20) },
	"expired":  func(c tlsCluster) { c.issue(-1) },
	"renewed":  func(c tlsCluster) { c.Issued[shop] = https.Stored{Certificate: c.certificate(shop, 90)} },
	"restored": func(c tlsCluster) { c.Issued[shop] = https.Stored{Certificate: c.certificate(shop, -1)} },
	"garbled":  func(c tlsCluster) { c.Issued[shop] = https.Stored{Err: errors.New("bad")} },
	"new": func(c tlsCluster) {
		clear(c.Issued)
		clear(c.Confirmed)
		clear(c.lb1.Sites)
		clear(c.lb2.Sites)
	},
	"lost": func(c tlsCluster) {
		served := c.lb1.Sites[shop]
		served.Redirects = true
		c.serve(shop, served)
		clear(c.Issued)
	},
	"ordered":   func(c tlsCluster) { c.Orders[shop] = https.Order{CA: c.CA, Started: c.At} },
	"abandoned": func(c tlsCluster) { c.Orders[shop] = https.Order{CA: c.CA, Node: "n1", Started: c.At.Add(-time.Hour)} },
	"refused":   func(c tlsCluster) { c.fail(shop) },
	"others-refused": func(c tlsCluster) {
		for i := range 9 {
			name := https.Name(fmt.Sprint("n", i, ".test"))
			c.route(name)
			c.fail(name)
		}
	},
	"other-ca": func(c tlsCluster) { c.CA = "other" },
	"revoked":  func(c tlsCluster) { c.Orders[shop] = https.Order{Revoked: c.Issued[shop].Certificate.ID()} },
	"staging": func(c tlsCluster) {
		c.serve(shop, https.Served{ID: c.Issued[shop].Certificate.ID(), IsUntrusted: true})
	},
	"off":              func(c tlsCluster) { c.Modes[shop] = https.Off },
	"no-redirect":      func(c tlsCluster) { c.Modes[shop] = https.NoRedirect },
	"disabled":         func(c tlsCluster) { c.IsEnabled = false },
	"unrouted":         func(c tlsCluster) { c.Routes.Entries = nil },
	"added":            func(c tlsCluster) { c.Added[shop] = true },
	"wildcard-route":   func(c tlsCluster) { c.route(shop.Wildcard()) },
	"wildcard":         func(c tlsCluster) { c.upload(shop.Wildcard(), 60) },
	"expired-wildcard": func(c tlsCluster) { c.upload(shop.Wildcard(), -1) },
	"expired-upload":   func(c tlsCluster) { c.upload(shop, -1) },
	"foreign":          func(c tlsCluster) { c.foreign(5) },
	"expired-foreign":  func(c tlsCluster) { c.foreign(-1) },
	"overdue-issuer":   func(c tlsCluster) { c.issueBelow(5) },
	"expired-issuer":   func(c tlsCluster) { c.issueBelow(-1) },
	"suspect": func(c tlsCluster) {
		c.upload(shop, 60)
		c.Uploaded[shop].Certificate.IsSuspect = true
	},
	"overdue-upload": func(c tlsCluster) { c.upload(shop, 20) },
	"script": func(c tlsCluster) {
		c.Account = "account"
		c.Issued[shop].Certificate.Key.Type = https.ScriptKey
	},

	"empty": func(c tlsCluster) { clear(c.lb2.Sites) },
	"fault": func(c tlsCluster) { c.lb2.Sites[shop] = https.Served{Fault: "no key"} },
	"cut-faults": func(c tlsCluster) {
		const fault = "the load balancer does not serve /etc/rollcall/https/certs/"
		c.route("blog.test")
		c.lb2.Sites["blog.test"] = https.Served{Fault: fault + "blo"}
		c.lb2.Sites[shop] = https.Served{Fault: fault + "sho"}
	},
	"error":         func(c tlsCluster) { c.lb2.Error = "disk full" },
	"keeps-overdue": func(c tlsCluster) { c.keep(20) },
	"keeps-expired": func(c tlsCluster) { c.keep(-1) },
	"exempt":        func(c tlsCluster) { c.lb2.IsExempt = true },
	"limited": func(c tlsCluster) {
		c.lb2.Limits = route.Limits{{Domains: []string{"y.test"}, Services: []string{"*"}}}
	},
	"stopped":        func(c tlsCluster) { c.lb2.IsStopped = true },
	"listed-stopped": func(c tlsCluster) { c.Balancers[1].Stopped = true },
	"listed-silent":  func(c tlsCluster) { c.Balancers[1].Silent = true },
	"older":          func(c tlsCluster) { c.HTTPS.Older = c.withoutReport(time.Hour) },
	"unreported":     func(c tlsCluster) { c.HTTPS.Silent = c.withoutReport(time.Hour) },
	"starting":       func(c tlsCluster) { c.HTTPS.Silent = c.withoutReport(time.Second) },
}

// Each case has the state of shop, the health of the cluster, and a part of the only problem.
var tlsCases = []struct{ events, verdict, problem string }{
	{"", "valid ok", ""},
	{"new", "ordering ok", ""},
	{"new ordered", "ordering ok", ""},
	{"new renewed", "installing ok", ""},
	{"due renewed", "installing ok", ""},
	{"empty", "installing ok", ""},
	{"starting", "valid ok", ""},
	{"new renewed unreported", "installing ok", ""},

	{"new refused", "failed degraded", `NXDOMAIN. Likely cause: shop.x.test has no address -> Unless the cause lies with the CA, fix it`},
	{"new refused others-refused", "failed degraded", "for n0.test, n1.test and 8 more: NXDOMAIN"},
	{"new refused other-ca", "ordering ok", ""},
	{"new abandoned", "failed degraded", "node n1 has not finished"},
	{"garbled", "failed degraded", "unusable: bad"},
	{"due refused", "valid ok", "which is still valid: NXDOMAIN"},
	{"due refused renewed", "installing ok", ""},
	{"overdue refused", "overdue degraded", "it is valid until 2033-06-07T03:33:20Z; NXDOMAIN"},
	{"overdue disabled", "overdue degraded", "The nodes do not renew it"},
	{"revoked", "revoked degraded", "has revoked"},
	{"revoked renewed", "installing ok", ""},
	{"staging", "untrusted degraded", "untrusted CA: Test CA"},
	{"restored", "overdue degraded", "overdue"},

	{"lost", "ordering ok", ""},
	{"lost disabled", "none ok", ""},
	{"overdue lost disabled", "none degraded", "has lost the HTTPS certificate for shop.x.test"},
	{"expired lost disabled", "none outage", "nothing renews it"},
	{"expired lost disabled off", "off ok", ""},

	{"expired refused", "expired outage", "has expired: NXDOMAIN"},
	{"overdue-issuer", "overdue degraded", "until 2033-05-23T03:33:20Z; an intermediate certificate of its chain ends first"},
	{"expired-issuer", "expired outage", "has expired: an intermediate certificate"},
	{"expired off", "off ok", ""},
	{"expired unrouted", "unused ok", ""},
	{"expired unrouted added", "expired outage", "has expired"},
	{"expired-upload due", "valid ok", ""},
	{"new expired-upload unrouted", "expired degraded", "registry https rm shop.x.test"},
	{"new expired-upload unrouted wildcard-route", "expired outage", "registry https set"},
	{"new suspect", "valid ok", "Plain HTTP is not redirected for shop.x.test: the uploaded certificate is self-signed"},
	{"new suspect no-redirect", "valid ok", ""},
	{"suspect", "valid ok", ""},
	{"overdue-upload", "overdue degraded", "another certificate is ready, and takes over before then -> Upload a new one"},
	{"new overdue-upload refused", "overdue degraded", "it is valid until 2033-06-07T03:33:20Z; NXDOMAIN"},
	{"new wildcard", "valid ok", ""},
	{"expired-wildcard", "valid degraded", "for *.x.test has expired"},
	{"new expired-wildcard", "expired outage", "for shop.x.test, *.x.test has expired"},
	{"new refused foreign", "foreign ok", ""},
	{"expired foreign error", "foreign ok", ""},
	{"expired-foreign", "expired outage", "on lb1 f, lb2 f: its own configuration"},

	{"fault", "missing outage", "HTTPS requests to shop.x.test fail on lb2 f: no key"},
	{"empty error", "missing outage", "fail on lb2 f: disk full"},
	{"fault no-redirect", "missing degraded", "cannot be installed on lb2 f: no key"},
	{"new renewed fault", "missing degraded", "cannot be installed"},
	{"cut-faults no-redirect", "missing degraded", "for blog.test, shop.x.test cannot be installed"},
	{"renewed error", "missing degraded", "cannot be installed"},
	{"error", "valid degraded", "lb2 f has a problem with HTTPS: disk full"},
	{"keeps-overdue", "overdue degraded", "expires soon on lb2"},
	{"keeps-expired", "expired outage", "expired HTTPS certificate on lb2"},
	{"fault error exempt", "valid ok", ""},
	{"fault error limited", "valid ok", ""},
	{"fault error stopped", "valid ok", ""},
	{"fault error listed-stopped", "missing ok", ""},
	{"unreported", "valid unknown", "lb2 f does not report its HTTPS certificates"},
	{"unreported listed-silent", "valid unknown", "which hosts it serves"},

	{"older", "missing degraded", "Upgrade Rollcall there"},
	{"older listed-silent", "missing unknown", "which hosts it serves"},
	{"script older", "valid ok", ""},
	{"script older new", "ordering ok", ""},
	{"expired script older", "expired outage", "has expired"},
}

func TestSiteProblems(t *testing.T) {
	t.Parallel()
	for _, tt := range tlsCases {
		c := newTLSCluster()
		for event := range strings.FieldsSeq(tt.events) {
			tlsEvents[event](c)
		}
		s := new(status.Judge).Status(c.Snapshot, status.Cluster{})
		site := status.FindSite(status.Sites(c.HTTPS, c.Routes, c.At), shop)
		if got := fmt.Sprintf("%s %s", site.State, s.Health); got != tt.verdict {
			t.Errorf("%s: got %s, want %s", tt.events, got, tt.verdict)
		}
		var problems []string
		for _, p := range s.Problems {
			problems = append(problems, p.Text+" -> "+p.Action)
		}
		if len(problems) != min(len(tt.problem), 1) || !strings.Contains(strings.Join(problems, ""), tt.problem) {
			t.Errorf("%s: got %q, want %q", tt.events, problems, tt.problem)
		}
	}
}

// Time alone changes a verdict that the judge has kept.
func TestLossOfAllKeysIsAProblem(t *testing.T) {
	served := https.Served{ID: "1", Redirects: true, Overdue: 4e9, Expires: 5e9}
	report := https.Report{Name: "lb1", Config: "f", Sites: map[https.Name]https.Served{shop: served}}
	store := registry.New(registry.Options{})
	if _, err := store.Put(registry.Key(reports.HTTPS.Key("/_lbsync", report.Header)), registry.PutOptions{Value: report.Text()}); err != nil {
		t.Fatal(err)
	}
	source := snapshot.Source{Store: snapshot.NewStore(store, nil), Reports: "/_lbsync", WithHTTPS: true}
	snap, err := source.Read(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	problems := new(status.Judge).Status(snap, status.Cluster{}).Problems
	if !strings.Contains(fmt.Sprint(problems), "has lost the HTTPS certificate") {
		t.Errorf("the problems are %v", problems)
	}
}

func TestCertificateAges(t *testing.T) {
	t.Parallel()
	c := newTLSCluster()
	c.fail(shop)
	end := c.Issued[shop].Certificate.Leaf().NotAfter
	var judge status.Judge
	var got []string
	for _, left := range []time.Duration{25 * oneDay, time.Second, 0} {
		c.At = end.Add(-left)
		r := judge.Status(c.Snapshot, status.Cluster{}).Routes[0]
		got = append(got, fmt.Sprintf("%s/%s", r.Health, r.Site.State))
	}
	if fmt.Sprint(got) != "[ok/valid degraded/overdue outage/expired]" {
		t.Errorf("the route's health is %s", got)
	}
}
