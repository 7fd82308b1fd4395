package demo

import (
	"io"
	"strings"
	"text/template"
)

// instructions are what the demo prints once everything is up.
type instructions struct {
	node      string // URL
	lbsync    string // URL
	balance   string // IP:PORT
	config    string // the file that HAProxy runs; "" without HAProxy
	preview   string // the configuration that HAProxy would run; "" with HAProxy
	program   string
	hasRoutes bool
	frontends []*frontend
}

func (t *instructions) print(w io.Writer) error {
	return instructionsTemplate.Execute(w, map[string]any{
		"Node": t.node, "Balance": "http://" + t.balance, "Config": t.config, "Preview": t.preview,
		"Frontends": t.frontends, "TTL": ttl, "Prefix": prefix, "Program": t.program, "HasRoutes": t.hasRoutes,
		"Lbsync": t.lbsync, "First": t.frontends[0].URL(), "Second": t.frontends[1].URL(),
		"Site": siteName, "Target": siteTarget, "Rate": meanRate,
	})
}

var instructionsTemplate = template.Must(template.New("demo").Funcs(template.FuncMap{"indent": indent}).Parse(`
Rollcall is up. Open {{.Node}} in a browser to see its status page.

  registry node   {{.Node}}
{{- if .Config}}
  load balancer   {{.Balance}}   HAProxy, with {{.Config}} from lbsync
{{- else}}
  load balancer   none: HAProxy is not installed
{{- end}}
{{- if .HasRoutes}}
  visitors        about {{.Rate}} requests a second for {{.Site}}, whose route is {{.Target}}
{{- else if .Config}}
  visitors        about {{.Rate}} requests a second
{{- end}}
{{- range .Frontends}}
  host            {{.URL}}   registered as {{.Key}} with a TTL of {{$.TTL}}, renewed by heartbeats
{{- end}}
{{if .Preview}}
No load balancer is running. To get one, install HAProxy and restart the demo. On Debian or Ubuntu:
  sudo apt-get install haproxy
lbsync still watches the registry. This is the configuration that HAProxy would validate and load.
It has not been validated, so it is not written to a file:

{{indent .Preview}}
{{end}}
Try these in another terminal, and watch the page:

  List the registered hosts
    curl {{.Node}}/v2/keys{{.Prefix}}/
{{- if .Config}}
  Send requests through the load balancer (round robin)
    for i in 1 2 3 4 5 6; do curl -s {{.Balance}}/; done
  See the state of the cluster, and that of lbsync
    {{.Program}} status --endpoints {{.Node}}
    {{.Program}} lbsync status --status {{.Lbsync}}
{{- end}}
{{- if .HasRoutes}}
  Send all visitors of {{.Site}} to the canary
    {{.Program}} route set {{.Site}} canary --wait 10s --endpoints {{.Node}}
    curl -H 'Host: {{.Site}}' {{.Balance}}/
  Split them evenly between both services. Each client address stays on one side
    {{.Program}} route set {{.Site}} frontends=50 canary=50 --wait 10s --endpoints {{.Node}}
    for i in 1 2 3 4 5 6; do curl -s --interface 127.0.0.$i -H 'Host: {{.Site}}' {{.Balance}}/; done
{{- end}}
{{- if .Config}}
  Take one host after the other out of service, as a rolling deploy does
    for host in fe1 fe2 fe3; do
      {{.Program}} drain $host --wait 10s --endpoints {{.Node}}; sleep 3
      {{.Program}} undrain $host --wait 10s --endpoints {{.Node}}
    done
{{- end}}
  Crash a host: its entry expires within {{.TTL}}{{if .Config}}, and the load balancer continues without it{{end}}
    curl -X POST {{.First}}/crash
  Stop a host gracefully: it drains, and its entry is removed{{if .Config}} when the load balancer stops using it{{end}}
    curl -X POST {{.Second}}/leave
  Register a host of your own
    curl {{.Node}}/v2/keys{{.Prefix}}/mine -XPUT -d value=127.0.0.1:9000 -d ttl=60

Ctrl-C stops everything. Changes under {{.Prefix}}:

`))

func indent(s string) string {
	return "  " + strings.ReplaceAll(strings.TrimSpace(s), "\n", "\n  ")
}
