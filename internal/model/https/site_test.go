package https_test

import (
	"maps"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/route"
)

const (
	shop     https.Name = "shop.example.com"
	wildcard https.Name = "*.example.com"
	day                 = 24 * time.Hour
)

var (
	today  = time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	testCA = httpstest.NewCA("test")
)

type keys = map[string]string

func stored(origin https.Origin, daysLeft int, names ...string) string {
	return testCA.Issue(today.Add(-60*day), today.AddDate(0, 0, daysLeft), names...).Stored(origin).Text()
}

// describe returns the key of a site's certificate, and a word for each decision.
func describe(site https.Site) string {
	words := []string{strings.TrimPrefix(site.Key, dirs.HTTPS+"/")}
	for i, isSo := range []bool{site.IsManaged, site.IsExpected, site.Redirects, site.Err != nil} {
		if isSo {
			words = append(words, []string{"managed", "expected", "redirects", "invalid"}[i])
		}
	}
	return strings.TrimSpace(strings.Join(words, " "))
}

// shopOf returns the site that some keys make of the shop.
func shopOf(parts []keys) https.Site {
	values := keys{}
	for _, part := range parts {
		maps.Copy(values, part)
	}
	var routes route.Entries
	for key, value := range values {
		if relative, isRoute := strings.CutPrefix(key, dirs.Routes+"/"); isRoute {
			routes = routes.Set(route.ParseEntry(relative, value))
		}
	}
	site, _ := https.NewState(values, nil).Sites(routes, today).Find(shop)
	return site
}

func TestSiteDecisions(t *testing.T) {
	upload := https.Origin{Stored: today, IsUploaded: true}
	suspect := https.Origin{Stored: today, IsUploaded: true, IsSuspect: true}
	ending := testCA.Issue(onDay(-60), today.Add(9*time.Minute), string(wildcard))
	var (
		script       = keys{https.EmailKey: "ops@example.com", https.CAKey: https.LetsEncrypt}
		enabled      = keys{https.EmailKey: "ops@example.com", https.CAKey: https.LetsEncrypt, https.EnabledKey: https.Yes}
		routed       = keys{route.Name(shop).Key(): "web"}
		byHost       = keys{route.Name(shop).HostKey(): "web"}
		ownClient    = keys{route.Name(shop + "/.well-known/acme-challenge").Key(): "certbot"}
		added        = keys{shop.Key(https.AddedDir): https.Yes}
		confirmed    = keys{shop.Key(https.ConfirmedDir): https.Yes}
		removed      = keys{shop.Key(https.IssuedDir): https.Removed}
		issued       = keys{shop.Key(https.IssuedDir): stored(https.Origin{Stored: today, IsForRoute: true}, 30, string(shop))}
		byLego       = keys{shop.Key(https.IssuedDir): stored(https.Origin{}, 30, string(shop))}
		misplaced    = keys{shop.Key(https.IssuedDir): stored(https.Origin{}, 30, "other.example.com")}
		uploaded     = keys{shop.Key(https.UploadedDir): stored(upload, 30, string(shop))}
		covered      = keys{wildcard.Key(https.UploadedDir): stored(upload, 30, string(wildcard))}
		coverExpired = keys{wildcard.Key(https.UploadedDir): stored(upload, -1, string(wildcard))}
		coverOverdue = keys{wildcard.Key(https.UploadedDir): stored(upload, 19, string(wildcard))}
		ownOverdue   = keys{shop.Key(https.UploadedDir): stored(upload, 19, string(shop))}
		lastMinutes  = keys{wildcard.Key(https.UploadedDir): ending.Stored(https.Origin{Stored: onDay(-60), IsUploaded: true}).Text()}
		justUploaded = keys{wildcard.Key(https.UploadedDir): ending.Stored(upload).Text()}
		coverSuspect = keys{wildcard.Key(https.UploadedDir): stored(suspect, 30, string(wildcard))}
		domainOff    = keys{wildcard.Key(https.ModesDir): "off"}
	)
	mode := func(mode https.Mode) keys { return keys{shop.Key(https.ModesDir): string(mode)} }
	for _, c := range []struct {
		name string
		keys []keys
		want string
	}{
		{"no HTTPS", []keys{routed}, ""},
		{"a route", []keys{enabled, routed}, "managed expected"},
		{"a host's route", []keys{enabled, byHost}, ""},
		{"an added route of a host", []keys{enabled, byHost, added}, "managed expected"},
		{"a route with its own ACME client", []keys{enabled, routed, ownClient}, ""},
		{"a route before enable", []keys{script, routed}, ""},
		{"the script's name", []keys{script, byLego}, "certs/shop.example.com managed expected redirects"},
		{"not served everywhere", []keys{enabled, routed, issued}, "certs/shop.example.com managed expected"},
		{"served everywhere", []keys{enabled, routed, issued, confirmed}, "certs/shop.example.com managed expected redirects"},
		{"behind a CDN", []keys{enabled, routed, issued, confirmed, mode(https.NoRedirect)}, "certs/shop.example.com managed expected"},
		{"exempt", []keys{enabled, routed, issued, confirmed, mode(https.Off)}, "certs/shop.example.com"},
		{"an exempt domain", []keys{enabled, routed, domainOff}, ""},
		{"an exception in it", []keys{enabled, routed, domainOff, mode(https.On)}, "managed expected"},
		{"a removed route", []keys{enabled, issued, confirmed}, "certs/shop.example.com"},
		{"a removed certificate", []keys{enabled, routed, added, removed, confirmed}, ""},
		{"another name's certificate", []keys{enabled, routed, misplaced}, "managed expected invalid"},
		{"a wildcard", []keys{enabled, routed, issued, covered}, "uploaded/*.example.com expected"},
		{"an exact upload", []keys{routed, covered, uploaded}, "uploaded/shop.example.com expected"},
		{"an overdue wildcard", []keys{enabled, routed, coverOverdue}, "uploaded/*.example.com managed expected"},
		{"before enable", []keys{script, routed, coverOverdue}, "uploaded/*.example.com expected"},
		{"with its own ACME client", []keys{enabled, routed, ownClient, coverOverdue}, "uploaded/*.example.com expected"},
		{"an overdue upload below a wildcard", []keys{enabled, routed, ownOverdue, covered}, "uploaded/shop.example.com expected"},
		{"below a self-signed one", []keys{enabled, routed, ownOverdue, coverSuspect}, "uploaded/shop.example.com managed expected"},
		{"a successor that waits", []keys{enabled, routed, coverOverdue, issued}, "uploaded/*.example.com managed expected"},
		{"the last minutes", []keys{enabled, routed, lastMinutes, issued}, "certs/shop.example.com managed expected"},
		{"without a successor", []keys{enabled, routed, lastMinutes}, "uploaded/*.example.com managed expected"},
		{"an upload for minutes", []keys{enabled, routed, justUploaded, issued}, "uploaded/*.example.com managed expected"},
		{"an expired wildcard", []keys{enabled, routed, coverExpired}, "uploaded/*.example.com managed expected"},
		{"its replacement", []keys{enabled, routed, coverExpired, issued}, "certs/shop.example.com managed expected"},
	} {
		if got := describe(shopOf(c.keys)); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestWhichLoadBalancersHaveASite(t *testing.T) {
	var (
		enabled    = keys{https.EmailKey: "ops@example.com", https.CAKey: https.LetsEncrypt, https.EnabledKey: https.Yes}
		uploaded   = keys{shop.Key(https.UploadedDir): stored(https.Origin{Stored: today, IsUploaded: true}, 30, string(shop))}
		added      = keys{shop.Key(https.AddedDir): https.Yes}
		whole      = keys{route.Name(shop).Key(): "blog"}
		path       = keys{route.Name(shop + "/blog").Key(): "blog"}
		hostsWhole = keys{route.Name(shop).HostKey(): "blog"}
		hostsPath  = keys{route.Name(shop + "/blog").HostKey(): "blog"}
		anyRoute   = route.Limits{{Domains: []string{"*"}, Services: []string{"*"}}}
		onlyWeb    = route.Limits{{Domains: []string{"*"}, Services: []string{"web"}}}
		elsewhere  = route.Limits{{Domains: []string{"other.test"}, Services: []string{"*"}}}
	)
	for name, c := range map[string]struct {
		keys   []keys
		limits route.Limits
		want   bool
	}{
		"an allowed route":              {[]keys{enabled, whole}, anyRoute, true},
		"an upload without a route":     {[]keys{uploaded}, elsewhere, true},
		"a host's path below an upload": {[]keys{uploaded, hostsPath}, anyRoute, true},
		"a host's claim to its name":    {[]keys{uploaded, hostsWhole}, anyRoute, true},
		"an internal path":              {[]keys{uploaded, path}, elsewhere, true},
		"an internal path, added":       {[]keys{enabled, added, path}, onlyWeb, true},
		"an internal name":              {[]keys{enabled, whole}, onlyWeb, false},
		"an internal name with a path":  {[]keys{enabled, path}, elsewhere, false},
		"an internal name with uploads": {[]keys{uploaded, whole, path}, onlyWeb, false},
		"a host's internal name, added": {[]keys{enabled, added, hostsWhole}, elsewhere, false},
	} {
		site := shopOf(c.keys)
		if site.Name != shop || site.IsFor(c.limits) != c.want {
			t.Errorf("%s: got %t for %q", name, !c.want, site.Name)
		}
	}
}

func TestOrderableNames(t *testing.T) {
	const private = "https://ca.internal/directory"
	for _, c := range []struct {
		name https.Name
		ca   string
		want bool
	}{
		{shop, https.LetsEncrypt, true},
		{"admin.internal", https.LetsEncrypt, false},
		{"admin.internal", private, true},
		{wildcard, private, false},
		{"10.0.0.6", private, false},
		{"localhost", private, false},
	} {
		if err := c.name.CheckOrderable(c.ca); (err == nil) != c.want {
			t.Errorf("%s at %s: %v", c.name, c.ca, err)
		}
	}
}

func TestIncompleteValuesAreInvalid(t *testing.T) {
	pair := testCA.Issue(today, today.Add(day), string(shop))
	whole := pair.Stored(https.Origin{Stored: today}).Text()
	for name, value := range map[string]string{
		"empty":       "",
		"no key":      string(pair.CertPEM()),
		"a plain key": string(pair.CertPEM()) + string(pair.KeyPEM()),
		"truncated":   whole[:len(whole)-5],
	} {
		if _, err := https.ParseCertificate(value); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

func TestExampleOfNameIsValid(t *testing.T) {
	_, err := https.ParseName("https://shop.example.com/")
	if err == nil || !strings.HasSuffix(err.Error(), "like shop.example.com") {
		t.Errorf("got %v, want an example without a path", err)
	}
}
