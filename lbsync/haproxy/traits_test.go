package haproxy

import (
	"maps"
	"strings"
	"testing"

	"rollcall/lbsync/internal/haproxyconf"
)

func TestTraits(t *testing.T) {
	fallback, strict := traits{Fallback: true}, traits{Strict: true}
	for text, want := range map[string]traits{
		"errorfile 503 /etc/haproxy/errors/503.http\nbackend web\n option httpchk":           {},
		"errorfiles shop 404\nbackend web":                                                   {},
		"frontend f\n errorloc 503 /sorry\n default_backend other\nbackend web":              {},
		"errorfile 503 /sorry.http\nbackend web":                                             strict,
		"errorfiles shop\nbackend web":                                                       strict,
		"backend web\nfrontend f\n errorloc 503 /sorry\n default_backend web":                strict,
		"frontend f\n errorfile 503 /sorry.http\n use_backend %[req.hdr(host)]\nbackend web": strict,
		"frontend f\n use_backend x if { nbsrv(other) eq 0 }\nbackend web":                   {},
		"frontend f\n monitor-uri /up # nbsrv(web)\nbackend web":                             {},
		"option external-check\ndefaults\n mode http\nbackend web":                           {},
		"frontend f\n monitor fail if { nbsrv(web) lt 1 }\nbackend web":                      fallback,
		"backend web\nfrontend f\n acl dead srv_is_up(web/a) -m int 0":                       fallback,
		"frontend f\n acl dead var(txn.backend),nbsrv eq 0\nbackend web":                     fallback,
		"backend web\n http-request return status 200 if { nbsrv eq 0 }":                     fallback,
		"backend web\n errorfile 503 /sorry.http":                                            fallback,
		"backend web\n errorfiles shop":                                                      fallback,
		"http-check disable-on-404\nbackend web":                                             strict,
		"backend web\n mode tcp": {
			Backend: strict.Backend, barsLowering: true, barsProbation: true,
		},
		"balance leastconn\nbackend web":                                         {barsLowering: true},
		"balance leastconn\nbackend web\n balance random(2)":                     {},
		"option external-check\nbackend web":                                     {unsafe: "option external-check"},
		"option external-check\ndefaults b from a\ndefaults\nbackend web from b": {unsafe: "option external-check"},
		"backend web\n option httpchk GET /primary":                              {checksRole: byAnswer},
		"backend web\n tcp-check expect string role:master":                      {checksRole: byText},
		"backend web\n http-check send hdr Host master.example.com uri /mastery": {},
		"backend web\n http-check send uri /up hdr Host web-primary":             {},
		"backend web\n external-check command /opt/master/check.sh":              {},
		"backend web\n external-check command /opt/check-master.sh":              {checksRole: byAnswer},
		"backend web\n future-keyword":                                           {unsafe: "future-keyword"},
	} {
		if got := traitsOf(haproxyconf.Parse(&haproxyconf.File{Text: "defaults a\n mode http\n" + text}).Sections)["web"]; got != want {
			t.Errorf("%q: %+v, want %+v", text, got, want)
		}
	}
}

func TestRouteRulesChangeNoTraits(t *testing.T) {
	lookups, choices := RouteRules("routes.map")
	rules := strings.Join(append(lookups, choices...), "\n")
	for _, own := range []string{"", "errorfile 503 /sorry.http", "monitor fail if { nbsrv(web) eq 0 }", "use_backend x if { var(txn.rc_route),nbsrv eq 0 }"} {
		with := func(rules string) map[string]traits {
			return traitsOf(haproxyconf.Parse(&haproxyconf.File{Text: "defaults\n mode http\nfrontend f\n" + own + "\n" + rules + "\n default_backend web\nbackend web\nbackend api"}).Sections)
		}
		if on, off := with(rules), with(""); !maps.Equal(on, off) {
			t.Errorf("%q: %+v with routes, %+v without", own, on, off)
		}
	}
}
