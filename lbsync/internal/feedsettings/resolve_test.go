package feedsettings

import (
	"regexp"
	"testing"

	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
)

func serviceWith(t *testing.T, keys string) config.Service {
	t.Helper()
	text := "endpoints: [http://127.0.0.1:1]\nlisten: 127.0.0.1:2\nservices:\n  web:\n    prefix: /web\n    " + keys
	cfg, err := config.Parse("lbsync.yaml", []byte(text), nil)
	if err != nil {
		t.Fatal(err)
	}
	return cfg.Services["web"]
}

func TestAtTraefik(t *testing.T) {
	for _, c := range []struct {
		keys         string
		name         setting.Name
		wanted, runs string
		isIgnored    bool
	}{
		{"cookie: rollcall_web", setting.Sticky, "", "none", false},
		{"cookie: rollcall_web", setting.Sticky, "cookie", "cookie", false},
		{"cookie: SRV", setting.Sticky, "cookie", "none", true},
		{"verbatim: true", setting.Protocol, "h2c", "h2c", false},
		{"response_timeout: 90s", setting.ResponseTimeout, "5m", "90s", true},
		{"", setting.IdleTimeout, "1h", unlimited, false},
		{"", setting.Balance, "source", "roundrobin", true},
		{"protocol: h2c", setting.RetryOn, "connect", "none", true},
		{"protocol: h2c", setting.RetryOn, "", "none", false},
		{"", setting.RetryOn, "unavailable", "connect", true},
		{"", setting.HTTPCheck, "/up status=200", "/up", true},
		{"", setting.HTTPCheck, "/up status=401", "none", true},
		{"", setting.HTTPCheck, "//up", "none", true},
		{"", setting.OutlierDetection, "true", "false", true},
		{"", setting.OutlierDetection, "false", "false", false},
		{"outlier_detection: true", setting.OutlierDetection, "true", "false", false},
		{"outlier_detection: true", setting.OutlierDetection, "false", "false", false},
	} {
		got := readers{traefik: true, hasRouters: true}.Resolve("web", serviceWith(t, c.keys), setting.Values{c.name: c.wanted})[c.name]
		if got.Value != c.runs || (got.Ignored != "") != c.isIgnored {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}

func TestEachAcknowledgementWorks(t *testing.T) {
	advice := regexp.MustCompile(`add "([^"]+)" to an entry`)
	wanted := setting.Values{
		setting.ResponseTimeout: "5m", setting.IdleTimeout: "1h", setting.Protocol: "h2c", setting.Sticky: "cookie",
		setting.Balance: "leastconn", setting.RetryOn: "unavailable", setting.HTTPCheck: "/up?a=1,2 host=a.test status=200",
	}
	both := readers{traefik: true, envoy: true}
	for name := range wanted {
		before := both.Resolve("web", config.Service{}, wanted)[name]
		line := advice.FindStringSubmatch(before.Help)
		if before.Ignored == "" || line == nil {
			t.Fatalf("%s: %+v", name, before)
		}
		if after := both.Resolve("web", serviceWith(t, line[1]), wanted)[name]; after.Ignored != "" {
			t.Errorf("with %s: %+v", line[1], after)
		}
	}
}
