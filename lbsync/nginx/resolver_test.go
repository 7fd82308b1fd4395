package nginx

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
)

func ruleFor(name, service string) route.Rule {
	return route.Rule{Name: route.Name(name), Target: route.To(service), To: route.To(service)}
}

// targetAmong returns a target with routes for an nginx that does not run. RULES in its blocks stands for the route rules.
func targetAmong(t *testing.T, blocks, template string, own config.Service) lbsync.Target {
	t.Helper()
	dir := t.TempDir()
	main := filepath.Join(dir, "nginx.conf")
	top := "http"
	if isTCP(own.Balancing) {
		top = "stream"
	}
	writeFile(t, main, top+" {"+strings.ReplaceAll(blocks, "RULES", strings.Join(RouteRules, " "))+"}")
	conf := Settings{Config: filepath.Join(dir, "own"), Services: []string{"web"}, Routes: true, Check: config.Command{"nginx", "-c", main}}
	if template != "" {
		conf.Template = filepath.Join(dir, "template")
		writeFile(t, conf.Template, template)
	}
	target := newTargetFor(t, conf, map[string]config.Service{"web": own})
	target.SetRoutes(route.Table{ruleFor("a.test", "web"), ruleFor("a.test/api", "api"), ruleFor("b.test", "other")})
	return target
}

func TestResolve(t *testing.T) {
	const (
		slow   = "response-timeout=5m"
		routed = "server { location / { RULES } }\n"
		grpc   = "server { listen 81 http2; location / { grpc_pass grpc://$rollcall_route; grpc_read_timeout 1h; } }"
		byPath = "server { location / { RULES }\nlocation /api { RULES proxy_next_upstream off; } }"
	)
	direct := func(lines string) string { return "server { location / { proxy_pass http://Web/x;\n" + lines + " } }" }
	extra := func(line string) config.Balancing { return config.Balancing{Extra: map[string]string{extraKey: line}} }
	template := func(lines string) string {
		return "{{range .Pools}}upstream my_{{.Name}} { " + lines + "{{range .Servers}}" + templateHints.ServerLine + "{{end}} }\n{{end}}"
	}
	for name, c := range map[string]struct {
		blocks, template, service string
		own                       config.Balancing
		// The first of the wanted settings is judged. It is ignored if there is advice.
		wanted, state, advice string
	}{
		"default timeout": {blocks: direct(""), wanted: slow, state: "1m default", advice: `add "proxy_read_timeout 5m;" to the location`},
		"both timeouts":   {blocks: direct(""), wanted: slow + " idle-timeout=1h", state: "1m default", advice: "proxy_read_timeout 1h;"},
		"shorter":         {blocks: direct("proxy_read_timeout 90;"), wanted: slow, state: "90s balancer", advice: "instead of the proxy_read"},
		"longer":          {blocks: "proxy_read_timeout '1d 1h';" + routed, wanted: slow, state: "25h balancer"},
		"one of two":      {blocks: routed + direct("proxy_read_timeout 5m;"), wanted: slow, state: "1m default", advice: "nginx.conf:1,"},
		"FastCGI": {
			blocks: "server { location / { fastcgi_pass web; } }", wanted: slow, state: "1m default", advice: "fastcgi_read_timeout",
		},
		"own server": {
			blocks: routed + "server { server_name a.test; proxy_read_timeout 5m; location / { RULES } }", wanted: slow, state: "5m balancer",
		},
		"another's server": {
			blocks: routed + "server { server_name b.test; proxy_read_timeout 5m; location / { RULES } }",
			wanted: slow, state: "1m default", advice: "nginx.conf:1,",
		},
		"before its route": {blocks: routed, service: "green", wanted: slow, state: "1m default", advice: "proxy_read_timeout"},
		"unused":           {blocks: direct(""), service: "green", wanted: slow, state: " default"},
		"unreadable":       {blocks: "include missing;", wanted: slow, state: " default", advice: "let lbsync read"},
		"stream": {
			blocks: "server { proxy_pass web; }", own: config.Balancing{Mode: config.ModeTCP},
			wanted: "idle-timeout=1h", state: "10m default", advice: `"proxy_timeout 1h;" to the server`,
		},
		"h2c":            {blocks: direct(""), wanted: "protocol=h2c", state: "http1 default", advice: `"grpc_pass grpc://Web;"`},
		"port for gRPC":  {blocks: routed + grpc, wanted: slow + " protocol=h2c", state: "1h balancer"},
		"beside gRPC":    {blocks: routed + grpc, wanted: "protocol=http1", state: "http1 default"},
		"own path":       {blocks: byPath, service: "api", wanted: "retry-on=none", state: "none balancer"},
		"another's path": {blocks: byPath, wanted: "retry-on=connect", state: "connect default"},
		"one try": {
			blocks: direct("proxy_next_upstream_tries 1;"), wanted: "retry-on=connect", state: "none balancer", advice: "_tries 3;",
		},
		"exempt requests": {
			blocks: direct("proxy_next_upstream error http_503; } location @once { proxy_pass http://web; proxy_next_upstream off;"),
			wanted: "retry-on=unavailable", state: "unavailable balancer",
		},
		"fail open":     {wanted: "fail-open=false", state: "false registry"},
		"outliers":      {wanted: "outlier-detection=true", state: "false default", advice: "only for HAProxy"},
		"no outliers":   {wanted: "outlier-detection=false", state: "false registry"},
		"balance":       {wanted: "balance=leastconn", state: "leastconn registry"},
		"own method":    {own: extra("ip_hash;"), wanted: "balance=leastconn", state: "source lbsync.yaml", advice: "remove the line ip_hash"},
		"verbatim":      {own: config.Balancing{Verbatim: true}, wanted: "balance=source", state: "roundrobin default", advice: "$remote_addr"},
		"with lines":    {template: template("{{range .Lines}}{{.}}{{end}}"), service: "new", wanted: "balance=source", state: "source registry"},
		"without lines": {template: template("least_conn;"), wanted: "balance=source", state: "leastconn balancer", advice: ".Lines"},
		"template's name": {
			template: template(""), blocks: "server { location / { grpc_pass my_web; } }", wanted: "protocol=h2c", state: "h2c balancer",
		},
		"cookie":     {wanted: "sticky=cookie", state: "none default", advice: "web --balance source"},
		"by address": {wanted: "sticky=cookie balance=source", state: "by address balancer"},
		"other hash": {own: extra("hash $uri;"), wanted: "sticky=cookie balance=source", state: "none default", advice: "no cookie"},
		"check":      {wanted: "http-check=/up", state: "none default", advice: "fail_timeout: 1s"},
		"passive": {
			own: config.Balancing{FailTimeout: new(config.Duration(time.Second))}, wanted: "http-check=/up", state: "passive lbsync.yaml",
		},
	} {
		t.Run(name, func(t *testing.T) {
			wanted := setting.Values{}
			for pair := range strings.FieldsSeq(c.wanted) {
				key, value, _ := strings.Cut(pair, "=")
				wanted[setting.Name(key)] = value
			}
			judged, _, _ := strings.Cut(c.wanted, "=")
			own := config.Service{Balancing: c.own}
			got := targetAmong(t, c.blocks, c.template, own).Settings.Resolve(cmp.Or(c.service, "web"), own, wanted)[setting.Name(judged)]
			if got.Value+" "+string(got.Source) != c.state || (got.Ignored != "") != (c.advice != "") || !strings.Contains(got.Help, c.advice) {
				t.Errorf("got %+v, want %q and %q", got, c.state, c.advice)
			}
		})
	}
}

func TestResolveFollowsManyRoutes(t *testing.T) {
	target := targetAmong(t, "server { location / { RULES } }", "", config.Service{})
	before := target.Settings.Revision()
	if target.Settings.Revision() != before {
		t.Error("the revision has changed without a cause")
	}
	var table route.Table
	for i := range 5000 {
		table = append(table, ruleFor(fmt.Sprintf("s%04d.test", i), fmt.Sprint("s", i)))
	}
	target.SetRoutes(table)
	began := time.Now()
	if target.Settings.Revision() == before {
		t.Error("the revision is the same with other routes")
	}
	for _, rule := range table {
		if got := target.Settings.Resolve(rule.To.First, config.Service{}, nil)[setting.IdleTimeout]; got.Value != "1m" {
			t.Fatalf("%s: %+v", rule.Name, got)
		}
	}
	t.Log(time.Since(began))
}
