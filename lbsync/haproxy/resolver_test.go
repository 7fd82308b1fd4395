package haproxy

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/setting"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/settings"
	"rollcall/lbsync/lbtest"
)

// A resolveCase is a load balancer with Debian's timeouts and the service web.
type resolveCase struct {
	defaults, extra, retryOn string
	// backend is the body of the backends in a template; empty for the built-in one.
	backend                    string
	generated, verbatim        bool
	hasSocket, detectsOutliers bool
}

const (
	templateLines   = "{{range .Lines}}\n {{.}}{{end}}\n"
	templateServers = "{{range .Servers}}\n server {{.Line}} check{{end}}"
	templateAgents  = "{{range .Servers}}\n server {{.Line}} agent-check agent-port 1{{end}}"
	skippedTimeout  = ".if defined(NOT_SET)\ntimeout server 2m\n.endif"
)

func (c resolveCase) open(tb testing.TB) (lbsync.Target, config.Service) {
	tb.Helper()
	dir := tb.TempDir()
	main := filepath.Join(dir, "own.cfg")
	writeFile(tb, main, "defaults\n mode http\n timeout connect 5000\n timeout client 50000\n timeout server 50000\n"+c.defaults+
		"\nfrontend www\n bind 127.0.0.1:8080\n")
	conf := Settings{
		Config: filepath.Join(dir, "pools.cfg"), Services: []string{"web"}, RetryOn: c.retryOn, OutlierDetection: c.detectsOutliers,
		Check: config.Command{"haproxy", "-c", "-f", main, "-f", "{file}"},
	}
	if c.hasSocket {
		conf.RuntimeSocket = "/nonexistent/admin.sock"
	}
	if c.backend != "" {
		conf.Template = filepath.Join(dir, "pools.tmpl")
		writeFile(tb, conf.Template, "{{range .Pools}}\nbackend be_{{.Name}}\n"+c.backend+"\n{{end}}\n")
	}
	own := config.Service{Generated: c.generated, Balancing: withExtraLines(c.extra)}
	own.Verbatim = c.verbatim
	target, err := NewTarget(conf, Options{Services: map[string]config.Service{"web": own}})
	if err != nil {
		tb.Fatal(err)
	}
	return target, own
}

// resolve returns the states and the file, which HAProxy has accepted.
func (c resolveCase) resolve(t *testing.T, wanted setting.Values) (setting.States, string) {
	t.Helper()
	target, own := c.open(t)
	states := target.Settings.Resolve("web", own, wanted)
	options := map[string]config.Service{"web": settings.Apply("web", own, states.Followed())}
	if err := target.SetServices([]string{"web", "api"}, options); err != nil {
		t.Fatal(err)
	}
	if target.Settings.Revision() != 0 {
		t.Error("the revision has changed although the operator's files have not")
	}
	text, err := target.Driver.Render([]pool.Pool{poolOf(t, "web", "127.0.0.2:80")})
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, target.Config, string(text))
	main := filepath.Join(filepath.Dir(target.Config), "own.cfg")
	check := config.Command{lbtest.Program(t, "haproxy"), "-c", "-dW", "-f", main, "-f", target.Config}
	if err := check.Run(t.Context(), checkTimeout); err != nil {
		t.Errorf("%v\n%s", err, text)
	}
	return states, string(text)
}

// valuesOf reads "NAME=VALUE,...".
func valuesOf(text string) setting.Values {
	values := setting.Values{}
	for pair := range strings.SplitSeq(text, ",") {
		name, value, _ := strings.Cut(pair, "=")
		values[setting.Name(name)] = value
	}
	return values
}

func TestResolve(t *testing.T) {
	t.Parallel()
	type site = resolveCase
	joined := site{generated: true, extra: joinTunnel, retryOn: retryOnUnavailable}
	const page = "errorloc 503 /sorry"
	for _, tt := range []struct {
		site
		// want has the value and the source of some settings. The file has a text, or lacks it after "!".
		wanted, want, file string
	}{
		{site{}, "", "response-timeout=50s balancer,idle-timeout=50s balancer,retry-on=connect default", "!timeout"},
		{joined, "", "idle-timeout=1h join,retry-on=unavailable join,fail-open=true default", joinTunnel},
		{joined, "response-timeout=2m", "response-timeout=2m registry", "timeout server 2m"},
		{joined, "idle-timeout=1h", "idle-timeout=1h registry,response-timeout=1h default", "timeout server 1h"},
		{joined, "idle-timeout=9s", "response-timeout=50s balancer", "!timeout server"},
		{joined, "idle-timeout=2h", "idle-timeout=2h registry", "!" + joinTunnel},
		{joined, "idle-timeout=2h,response-timeout=5s", "response-timeout=5s registry", "set-timeout server 2h"},
		{joined, "retry-on=none", "retry-on=none registry", "retries 0"},
		{joined, "retry-on=connect", "retry-on=connect registry", "!503"},
		{joined, "protocol=h2c,http-check=/up", "protocol=h2c registry,http-check=/up registry", "hdr Host localhost"},
		{site{}, "retry-on=unavailable", "retry-on=unavailable registry", "disable-l7-retry"},
		{site{retryOn: retryOnUnavailable}, "retry-on=none", "retry-on=unavailable lbsync.yaml", "!retries 0"},
		{site{extra: joinTunnel}, "idle-timeout=2h", "idle-timeout=1h lbsync.yaml", "!2h"},
		{site{extra: "timeout server 120000"}, "idle-timeout=1h", "response-timeout=2m lbsync.yaml", "set-timeout server 1h"},
		{site{extra: "cookie SRV insert"}, "sticky=cookie", "sticky=cookie SRV lbsync.yaml", "!rollcall_web"},
		{site{extra: "balance uri"}, "balance=source", "balance=uri lbsync.yaml", "!source"},
		{site{extra: "default-server proto h2"}, "protocol=http1", "protocol=h2c lbsync.yaml", "!h1"},
		{site{extra: "default-server ssl verify none"}, "protocol=h2c", "protocol=http1 default", "!h2"},
		{site{extra: "retries 2"}, "retry-on=none", "retry-on=connect lbsync.yaml", "!retries 0"},
		{site{extra: "option httpchk GET /a?key=secret"}, "http-check=/up", "http-check=custom check lbsync.yaml", "!/up"},
		{site{extra: "# a comment\n" + page}, "fail-open=true", "fail-open=false balancer", ""},
		{site{defaults: page}, "", "fail-open=false balancer", ""},
		{site{defaults: page}, "fail-open=true", "fail-open=true registry", ""},
		{site{defaults: "default-server proto h2"}, "protocol=http1", "protocol=http1 registry", "proto h1"},
		{site{defaults: "cookie SRV insert"}, "sticky=none", "sticky=cookie SRV balancer", ""},
		{site{defaults: "cookie SRV insert"}, "sticky=cookie", "sticky=cookie registry", "rollcall_web"},
		{site{defaults: "option httpchk GET /a"}, "http-check=none", "http-check=/a balancer", ""},
		{site{defaults: "option httpchk GET /a"}, "http-check=/up", "http-check=/up registry", "uri /up"},
		{site{defaults: "retry-on 502"}, "retry-on=unavailable", "retry-on=502 balancer", "!503"},
		{site{defaults: "retries 0"}, "retry-on=connect", "retry-on=none balancer", ""},
		{site{backend: "balance first" + templateLines + templateServers}, "balance=source", "balance=source registry", "source"},
		{site{backend: templateLines + "timeout server 1d" + templateServers}, "response-timeout=2m", "response-timeout=24h balancer", "!2m"},
		{site{backend: templateLines + "{{range .Servers}}\nserver {{.Line}}{{end}}"}, "http-check=/up", "http-check=none balancer", "!/up"},
		{site{backend: templateServers + templateLines}, "protocol=h2c", "protocol=http1 default", "!h2"},
		{site{defaults: skippedTimeout, verbatim: true}, "response-timeout=2m", "response-timeout= balancer", ""},
		{site{extra: skippedTimeout}, "response-timeout=2m", "response-timeout= lbsync.yaml", ""},
		{site{defaults: skippedTimeout}, "idle-timeout=90s", "idle-timeout=90s registry", "set-timeout server 90s"},
		{site{defaults: `option httpchk GET "/up$PWD"`}, "", "http-check=custom check balancer", ""},
	} {
		t.Run(tt.want, func(t *testing.T) {
			wanted := valuesOf(tt.wanted)
			states, file := tt.resolve(t, wanted)
			for name, want := range valuesOf(tt.want) {
				s := states[name]
				isIgnored := wanted[name] != "" && wanted[name] != s.Value
				if fmt.Sprint(s.Value, " ", s.Source) != want || (s.Ignored != "") != isIgnored || (s.Help != "") != isIgnored {
					t.Errorf("%s is %+v, want %s", name, s, want)
				}
			}
			if text, lacks := strings.CutPrefix(tt.file, "!"); strings.Contains(file, text) == lacks {
				t.Errorf("want %q in:\n%s", tt.file, file)
			}
		})
	}
}

func TestResolveOutlierDetection(t *testing.T) {
	t.Parallel()
	type site = resolveCase
	const on = "outlier-detection=true"
	joined := site{generated: true, hasSocket: true, detectsOutliers: true}
	imported := site{verbatim: true, hasSocket: true, detectsOutliers: true}
	for name, tt := range map[string]struct {
		site
		wanted, want, help string
	}{
		"an existing file":   {site{hasSocket: true}, "", "false default", ""},
		"turned on":          {site{hasSocket: true}, on, "true registry", ""},
		"the operator's key": {site{hasSocket: true, detectsOutliers: true}, "", "true default", ""},
		"joined":             {joined, "", "true join", ""},
		"turned off":         {joined, "outlier-detection=false", "false registry", ""},
		"leastconn":          {joined, "balance=leastconn", "false default", "roundrobin"},
		"imported":           {imported, "", "false default", ""},
		"imported and on":    {imported, on, "true registry", ""},
		"random":             {site{hasSocket: true, extra: "balance random(2)"}, on, "true registry", ""},
		"an inherited hash":  {site{hasSocket: true, verbatim: true, defaults: "balance uri"}, on, "false default", "roundrobin"},
		"no socket":          {site{}, on, "false default", "runtime_socket"},
		"tcp":                {site{hasSocket: true, extra: "mode tcp"}, on, "false default", "mode tcp"},
		"an agent":           {site{hasSocket: true, extra: "default-server agent-check agent-port 1"}, on, "false default", "agent-check"},
		"a template's agent": {site{hasSocket: true, backend: templateAgents}, on, "false default", "agent-check"},
		"a renamed backend":  {site{hasSocket: true, backend: templateServers}, on, "false default", "name of its service"},
	} {
		t.Run(name, func(t *testing.T) {
			wanted := valuesOf(tt.wanted)
			states, file := tt.resolve(t, wanted)
			s := states[setting.OutlierDetection]
			isIgnored := tt.wanted == on && tt.help != ""
			hasHelp := strings.Contains(s.Help, tt.help) && (s.Help == "") == (tt.help == "")
			if fmt.Sprint(s.Value, " ", s.Source) != tt.want || (s.Ignored != "") != isIgnored || !hasHelp {
				t.Errorf("got %+v, want %s with the help %q", s, tt.want, tt.help)
			}
			delete(wanted, setting.OutlierDetection)
			if _, without := tt.resolve(t, wanted); file != without {
				t.Errorf("the setting changes the file from\n%s\nto\n%s", without, file)
			}
		})
	}
}

// A backend that lbsync does not touch runs a setting once it has the lines that the help names.
func TestHelpNamesTheLinesToAdd(t *testing.T) {
	t.Parallel()
	wanted := valuesOf("response-timeout=2m,idle-timeout=1h,protocol=h2c,sticky=cookie,balance=source,retry-on=unavailable," +
		"http-check=/up host=shop.example status=200")
	for _, with := range []func(lines string) resolveCase{
		func(lines string) resolveCase { return resolveCase{verbatim: true, extra: lines} },
		func(lines string) resolveCase { return resolveCase{backend: lines + templateServers} },
	} {
		before, _ := with("").resolve(t, wanted)
		var lines []string
		for _, s := range before {
			for _, quoted := range regexp.MustCompile(`"(.*?)"`).FindAllStringSubmatch(s.Help, -1) {
				lines = append(lines, quoted[1])
			}
		}
		after, _ := with(strings.Join(lines, "\n")).resolve(t, wanted)
		for name, value := range wanted {
			if before[name].Ignored != value || after[name].Value != value || after[name].Ignored != "" {
				t.Errorf("%s was %+v, and is %+v", name, before[name], after[name])
			}
		}
	}
}

func BenchmarkResolve(b *testing.B) {
	target, own := resolveCase{generated: true, extra: joinTunnel, retryOn: retryOnUnavailable}.open(b)
	wanted := valuesOf("sticky=cookie,idle-timeout=2h")
	for b.Loop() {
		target.Settings.Resolve("web", own, wanted)
	}
}

func TestResolveHidesTheQueryOfAnOwnCheck(t *testing.T) {
	t.Parallel()
	target, own := resolveCase{}.open(t)
	own.HTTPCheck = &config.HTTPCheck{Path: "/up?token=secret"}
	if states := target.Settings.Resolve("web", own, nil); strings.Contains(fmt.Sprint(states), "secret") {
		t.Errorf("states: %v", states)
	}
}

func TestTimeoutsAreUnknownWithoutTheOperatorsFiles(t *testing.T) {
	t.Parallel()
	conf := Settings{Config: filepath.Join(t.TempDir(), "pools.cfg"), Services: []string{"web"}, Check: config.Command{"wrapper", "{file}"}}
	target, err := NewTarget(conf, Options{})
	if err != nil {
		t.Fatal(err)
	}
	states := target.Settings.Resolve("web", config.Service{}, nil)
	if states[setting.ResponseTimeout].Value != "" || states[setting.IdleTimeout].Value != "" {
		t.Errorf("states: %v", states)
	}
}
