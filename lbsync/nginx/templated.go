package nginx

import (
	"net/netip"
	"slices"
	"strings"

	"rollcall/internal/model/pool"
)

const (
	// nextService stands for the services that a wildcard will bring.
	nextService = "rollcall-next"
	// linesMark shows where a template writes [Pool].Lines.
	linesMark = "rollcall_lines"
)

// An upstreamBlock is what a template makes of a service.
type upstreamBlock struct {
	name     string
	hasLines bool
	// method is the template's own line for it, if any.
	method string
}

// templatedUpstreams renders the template with another sample host for each service, and finds their blocks by these.
func (d *Driver) templatedUpstreams() map[string]upstreamBlock {
	view := View{Block: d.marker.block()}
	services := map[netip.Addr]string{}
	ip := netip.MustParseAddr("240.0.0.0")
	for _, name := range slices.Concat(d.conf.Services, []string{nextService}) {
		ip = ip.Next()
		services[ip] = name
		host := pool.Server{Addr: netip.AddrPortFrom(ip, 80), State: pool.Up, Weight: 1}
		sample := newPool(pool.Pool{Name: name, Servers: []pool.Server{host}}, d.options.Services[name])
		sample.Lines = []string{linesMark + ";"}
		view.Pools = append(view.Pools, sample)
	}
	var out strings.Builder
	_ = d.template.Execute(&out, view) // Without its block, a service follows nothing.
	text := comment.ReplaceAllString(out.String(), "")
	blocks := map[string]upstreamBlock{}
	for _, at := range upstreamForm.FindAllStringSubmatchIndex(text, -1) {
		body, _, _ := strings.Cut(text[at[1]:], "}")
		lines := strings.FieldsFunc(body, func(r rune) bool { return r == ';' || r == '{' })
		lines = slices.DeleteFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "" })
		block := upstreamBlock{name: text[at[2]:at[3]], hasLines: hasDirective(lines, linesMark), method: methodAmong(lines)}
		blocks[block.name] = block // The template may select hosts by tags, which the sample lacks.
		for _, addr := range slices.Concat(upstreamsOf([]byte(body))...) {
			blocks[services[addr.Addr()]] = block
		}
	}
	return blocks
}
