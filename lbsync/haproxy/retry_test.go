package haproxy

import (
	"cmp"
	"path/filepath"
	"strings"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

func TestWhichBackendsRetry(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		off, want bool
		defaults  string
		balancing config.Balancing
	}{
		"http":              {want: true},
		"without the key":   {off: true},
		"tcp":               {balancing: config.Balancing{Mode: config.ModeTCP}},
		"verbatim":          {balancing: config.Balancing{Verbatim: true}},
		"retry-on in extra": {balancing: withExtraLines("retry-on conn-failure 503"), want: true},                       // It still needs the rule for POSTs.
		"rules in extra":    {balancing: withExtraLines("tcp-request content accept\nredirect location /"), want: true}, // without a warning
		"default retry-on":  {defaults: "retry-on conn-failure"},
		"default allow":     {defaults: "http-request allow if LOCALHOST"},
	} {
		t.Run(name, func(t *testing.T) {
			own, pools := filepath.Join(t.TempDir(), "own.cfg"), filepath.Join(t.TempDir(), "pools.cfg")
			const common = "\n mode http\n timeout connect 1s\n timeout client 1s\n timeout server 1s\n"
			writeFile(t, own, "defaults"+common+"frontend www\n bind 127.0.0.1:8080\ndefaults backends"+common+tt.defaults+"\n")
			conf := Settings{Config: pools, Services: []string{"a-b_1-"}, Retry: !tt.off, Check: config.Command{"haproxy", "-c", "-f", own, "-f", "{file}"}}
			d := newDriver(t, conf, Options{Services: map[string]config.Service{"a-b_1-": {Balancing: tt.balancing}}})
			text, err := d.Render([]pool.Pool{poolOf(t, "a-b_1-", "127.0.0.2:80")})
			if err != nil || strings.Contains(string(text), "disable-l7-retry") != tt.want || strings.Contains(string(text), "retry-on") != tt.want {
				t.Errorf("want retries %t, got %v:\n%s", tt.want, err, text)
			}
			writeFile(t, pools, string(text))
			if err := (config.Command{lbtest.Program(t, "haproxy"), "-c", "-dW", "-f", own, "-f", pools}).Run(t.Context(), checkTimeout); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestRetryOn(t *testing.T) {
	t.Parallel()
	const debian = "timeout connect  5000\n"
	for name, tt := range map[string]struct {
		retryOn, defaults string
		balancing         config.Balancing
		failOpen          *bool
		has, lacks        string
	}{
		"Debian's defaults":   {defaults: debian, has: quickTimeout, lacks: "empty-response"},
		"the queue's timeout": {defaults: debian, has: "timeout queue 5s", lacks: "status 502"},
		"own queue timeout":   {defaults: debian + "timeout queue 1m", has: quickTimeout, lacks: "timeout queue"},
		"connect":             {retryOn: retryOnConnect, defaults: debian, has: quickTimeout, lacks: "503"},
		"own timeout":         {defaults: "timeout connect 5s", has: "retry-on conn-failure 503", lacks: "timeout"},
		"a later timeout":     {defaults: debian + "timeout connect 9s", lacks: "timeout"},
		"own retries":         {defaults: debian + "retries 1", lacks: "retries"},
		"own check timeout":   {defaults: debian + "timeout check 5s", lacks: "timeout"},
		"timeout in extra":    {defaults: debian, balancing: withExtraLines("timeout connect 9s"), lacks: "retries"},
		"retry-on in extra":   {defaults: debian, balancing: withExtraLines("retry-on 502"), has: "disable-l7-retry", lacks: "retries"},
		"no failing open":     {defaults: debian, failOpen: new(false), lacks: "timeout"},
		"no redispatch":       {defaults: debian, balancing: withExtraLines("no option redispatch"), lacks: "retries"},
		"sticky":              {defaults: debian, balancing: config.Balancing{Cookie: "s"}, lacks: "timeout"},
	} {
		t.Run(name, func(t *testing.T) {
			own := filepath.Join(t.TempDir(), "own.cfg")
			pools := filepath.Join(t.TempDir(), "pools.cfg")
			writeFile(t, own, "defaults\n mode http\n timeout client 1s\n timeout server 1s\n"+tt.defaults+"\nfrontend www\n bind 127.0.0.1:8080\n")
			conf := Settings{
				Config: pools, Services: []string{"a-b"}, RetryOn: cmp.Or(tt.retryOn, retryOnUnavailable),
				Check: config.Command{"haproxy", "-c", "-f", own, "-f", "{file}"},
			}
			d := newDriver(t, conf, Options{Services: map[string]config.Service{"a-b": {Balancing: tt.balancing, FailOpen: tt.failOpen}}})
			text, err := d.Render([]pool.Pool{poolOf(t, "a-b", "127.0.0.2:80")})
			_, backend, _ := strings.Cut(string(text), "backend a-b")
			if err != nil || !strings.Contains(backend, tt.has) || strings.Contains(backend, tt.lacks) {
				t.Errorf("want %q and no %q, got %v:\n%s", tt.has, tt.lacks, err, text)
			}
			if parseFile(text).allStatic {
				t.Error("each new host needs a reload")
			}
			writeFile(t, pools, string(text))
			if err := (config.Command{lbtest.Program(t, "haproxy"), "-c", "-dW", "-f", own, "-f", pools}).Run(t.Context(), checkTimeout); err != nil {
				t.Error(err)
			}
		})
	}
}
