package issuer

import (
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/https"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
)

func onDay(n int) time.Time { return newYear.AddDate(0, 0, n) }

func lasting(days int) current {
	return current{id: "1", ca: testCA, leaf: &x509.Certificate{NotBefore: newYear, NotAfter: onDay(days)}}
}

func TestRenewal(t *testing.T) {
	window := func(start, end, given int) advice {
		return advice{start: onDay(start), end: onDay(end), given: onDay(given)}
	}
	for name, tc := range map[string]struct {
		lifetime  int
		advice    advice
		from, to  int
		isRevoked bool
	}{
		"two thirds":           {90, advice{}, 60, 60, false},
		"half":                 {6, advice{}, 3, 3, false},
		"early window":         {90, window(10, 12, 1), 10, 12, false},
		"window after overdue": {90, window(85, 89, 1), 60, 68, false},
		"whole lifetime":       {6, window(0, 6, 0), 2, 3, false},
		"missed window":        {90, window(59, 61, 70), 59, 61, false},
		"revoked":              {90, window(8, 9, 10), 8, 9, true},
	} {
		c := lasting(tc.lifetime)
		c.advice = tc.advice
		if got := c.renewal(); got.Before(onDay(tc.from)) || got.After(onDay(tc.to)) || c.isRevoked() != tc.isRevoked {
			t.Errorf("%s: got %v, revoked: %v", name, got, c.isRevoked())
		}
	}
}

func TestNextStep(t *testing.T) {
	fail := func(f *facts, times int, why failure) {
		for range times {
			f.now = later(f.now, f.stored.RetryAt)
			f.login.at = f.now
			f.stored = f.failed(f.begun(), why)
		}
	}
	refusal := failure{words: "no"}
	limit := failure{words: "no", status: 429, retryAt: onDay(62), heldUntil: onDay(62)}
	fault := failure{words: "no", isTransient: true}
	issue := func(f *facts, times int) {
		for range times {
			f.stored = succeeded(finalizing(f.begun(), f.now), f.current.id, f.now)
		}
	}
	pause := func(f *facts) {
		issue(f, 3)
		f.now = f.now.Add(time.Hour)
		f.stored = f.next().order
		if !strings.Contains(f.stored.Cause, "https renew") {
			t.Errorf("the pause is not explained: %s", f.stored.Text())
		}
	}
	for name, tc := range map[string]struct {
		change func(*facts)
		action action
		after  time.Duration
	}{
		"due":                  {func(*facts) {}, attempt, 0},
		"old login":            {func(f *facts) { f.login.at = newYear }, logIn, 0},
		"closed gate":          {func(f *facts) { f.gate.state = closed }, attempt, 0},
		"limit of others":      {func(f *facts) { f.held.History.HeldUntil = onDay(70) }, attempt, 0},
		"one failure":          {func(f *facts) { fail(f, 1, refusal) }, wait, time.Minute},
		"two":                  {func(f *facts) { fail(f, 2, refusal) }, wait, 10 * time.Minute},
		"three":                {func(f *facts) { fail(f, 3, refusal) }, wait, 100 * time.Minute},
		"many":                 {func(f *facts) { fail(f, 9, refusal) }, wait, day},
		"near expiry":          {func(f *facts) { fail(f, 9, refusal); f.now = onDay(89); fail(f, 1, refusal) }, wait, 3 * time.Hour},
		"request":              {func(f *facts) { fail(f, 9, refusal); f.request.ID = "1" }, attempt, 0},
		"Retry-After":          {func(f *facts) { fail(f, 1, limit) }, wait, 2 * day},
		"request in it":        {func(f *facts) { fail(f, 1, limit); f.request.ID = "1" }, record, 0},
		"fault":                {func(f *facts) { fail(f, 1, fault) }, wait, 5 * time.Second},
		"long fault":           {func(f *facts) { fail(f, 99, fault) }, wait, time.Hour},
		"two certificates":     {func(f *facts) { issue(f, 2) }, attempt, 0},
		"three certificates":   {pause, wait, 33 * time.Hour},
		"fault after refusals": {func(f *facts) { fail(f, 9, refusal); fail(f, 1, fault) }, wait, 5 * time.Second},
		"refusal after faults": {func(f *facts) { fail(f, 99, fault); fail(f, 1, refusal) }, wait, time.Minute},
		"request after faults": {func(f *facts) { fail(f, 99, fault); f.request.ID = "1"; fail(f, 1, fault) }, wait, 5 * time.Second},
		"refused request":      {func(f *facts) { fail(f, 9, refusal); f.request.ID = "1"; fail(f, 1, refusal) }, wait, 10 * time.Minute},
		"fetching":             {func(f *facts) { f.stored = finalizing(f.begun(), f.now) }, wait, 90 * time.Second},
		"request after them":   {func(f *facts) { issue(f, 3); f.request.ID = "1" }, attempt, 0},
		"fault after them":     {func(f *facts) { issue(f, 3); f.now = f.now.Add(time.Hour); fail(f, 1, fault) }, wait, 5 * time.Second},
		"running":              {func(f *facts) { f.stored = f.begun() }, wait, 25 * time.Second},
		"wrong clock":          {func(f *facts) { f.now = onDay(80); fail(f, 9, refusal); f.now = onDay(60); f.login.at = f.now }, attempt, 0},
	} {
		now := onDay(60)
		f := facts{now: now, since: now, name: shop, ca: testCA, node: "a", current: lasting(90), login: login{at: now}}
		tc.change(&f)
		if got := f.next(); got.action != tc.action || max(got.at.Sub(f.now), 0) != tc.after {
			t.Errorf("%s: got action %d after %v", name, got.action, got.at.Sub(f.now))
		}
	}
}

func TestFailedConnectionOfTheCA(t *testing.T) {
	ask := func(f *facts) { f.request = https.Request{ID: "1", Replaces: f.current.id} }
	for name, tc := range map[string]struct {
		change     func(*facts)
		kind       string
		isReported bool
		retry      time.Duration
	}{
		"due":                   {func(*facts) {}, "connection", false, time.Minute},
		"requested":             {func(f *facts) { f.current = lasting(365); ask(f) }, "connection", false, restartTime},
		"due and requested":     {ask, "connection", false, restartTime},
		"wrong answer":          {ask, "unauthorized", true, time.Minute},
		"second failure":        {func(f *facts) { f.stored = f.begun() }, "connection", true, 10 * time.Minute},
		"new name":              {func(f *facts) { f.current = current{} }, "connection", true, time.Minute},
		"expired":               {func(f *facts) { f.current = lasting(59) }, "connection", true, time.Minute},
		"revoked":               {func(f *facts) { f.stored.Revoked = f.current.id }, "connection", true, time.Minute},
		"stopped load balancer": {func(f *facts) { f.gate.state = partlyOpen }, "connection", true, time.Minute},
	} {
		f := facts{now: onDay(60), name: shop, ca: testCA, node: "a", current: lasting(90)}
		tc.change(&f)
		problem := acme.Problem{Type: acme.ProblemTypeNamespace + tc.kind, Detail: "no"}
		o := f.failed(f.begun(), explain(caError{Problem: problem, isValidation: true}, f.node))
		hasError := o.Error != ""
		isCounted := o.History.Failures > 0
		if hasError != tc.isReported || o.IsRefused != tc.isReported || o.RetryAt.Sub(f.now) != tc.retry || !isCounted {
			t.Errorf("%s: got %s", name, o.Text())
		}
	}
}

func TestLoadBalancers(t *testing.T) {
	report := func(thumbprint string, s https.Served) https.Report {
		s.ID = "1"
		s.Answers = true
		s.Expires = onDay(1).Unix()
		return https.Report{Thumbprint: thumbprint, Sites: map[https.Name]https.Served{shop: s}}
	}
	kinds := map[string]https.Report{
		"good": report("ours", https.Served{}), "mistaken": report("other", https.Served{}),
		"foreign": report("ours", https.Served{IsForeign: true}), "untrusted": report("ours", https.Served{IsUntrusted: true}),
		"unconfigured": {Lines: []string{"bind"}}, "stopped": {IsStopped: true}, "exempt": {IsExempt: true},
		"shadowed": {Thumbprint: "ours", Sites: map[https.Name]https.Served{
			shop: {Answers: true}, shop.Wildcard(): {ID: "1", Expires: onDay(1).Unix()},
		}},
	}
	for cluster, want := range map[string]struct {
		gate                  gateState
		isConfirmed, isExempt bool
	}{
		"":                         {closed, false, false},
		"good exempt":              {open, true, false},
		"good untrusted":           {open, false, false},
		"good stopped":             {partlyOpen, false, false},
		"good silent":              {partlyOpen, false, false},
		"good unconfigured":        {partlyOpen, false, false},
		"good older":               {open, false, false},
		"good older feed":          {open, true, false},
		"good older limited":       {open, true, false},
		"good silent limited":      {open, true, false},
		"good shadowed":            {open, false, false},
		"good foreign":             {open, true, false},
		"foreign":                  {open, true, true},
		"foreign added":            {open, true, false},
		"unconfigured":             {closed, false, false},
		"older":                    {closed, false, false},
		"script":                   {open, false, false},
		"script older":             {open, true, false},
		"script silent":            {partlyOpen, false, false},
		"script mistaken":          {closed, true, false},
		"script good unconfigured": {open, true, false},
	} {
		v := &view{HTTPS: &snapshot.HTTPS{State: &https.State{IsEnabled: true}}, routes: &snapshot.Routes{}, now: newYear, thumbprint: "ours"}
		site := https.Site{Name: shop, IsManaged: true, Certificate: &https.Certificate{Key: &pem.Block{Type: https.SealedKey}}}
		for word := range strings.FieldsSeq(cluster) {
			switch word {
			case "script":
				v.IsEnabled = false
				v.account.Token = "token"
				site.Certificate.Key.Type = https.ScriptKey
			case "added":
				site.IsAdded = true
			case "feed":
				v.routes.Reports = []route.Report{{Kind: reports.KindFeed}}
			case "limited":
				site.Routes = []route.Route{{Name: route.Name(shop), Target: route.To("web")}}
				v.routes.Reports = []route.Report{{Limits: route.Limits{{Domains: []string{"other.test"}}}}}
			case "silent":
				v.Silent = []reports.Member{{}}
			case "older":
				v.Older = []reports.Member{{}}
			default:
				v.Reports = append(v.Reports, kinds[word])
			}
		}
		if g := v.gateOf(site); g.state != want.gate || g.state != open && g.why == "" {
			t.Errorf("%q: got the gate %v", cluster, g)
		}
		if v.isServedByAll(site, scriptSyncTime) != want.isConfirmed || v.exemption(site) != "" != want.isExempt {
			t.Errorf("%q: want %+v", cluster, want)
		}
		if len(v.takers(site).Older) > 0 && v.isServedByAll(site, time.Minute) {
			t.Errorf("%q: confirmed before the script has run", cluster)
		}
	}
}
