package setup_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/model/realip"
	"rollcall/internal/model/route/haproxyrules"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/internal/haproxycerts"
)

const (
	chartFile = "../../charts/rollcall/templates/_joined.tpl"
	chartHead = `{{/*
What "registry join" writes for HAProxy, generated from lbsync/setup/fresh.tmpl. Do not edit it, but run:
UPDATE_GOLDEN=1 go test ./lbsync/setup -run TestChartHasTheLinesOfJoin
*/}}
`
	podDir = "/run/rollcall"
)

// The chart takes join's files whole, so a new line reaches it without a change here.
func TestChartHasTheLinesOfJoin(t *testing.T) {
	t.Parallel()
	f, dir := newFresh(t, "EXTRAOPTS=\"-S DIR/master.sock\"\n")
	f.Bind = "127.0.0.1:80"
	write(t, f.File, "global\n stats socket "+dir+"/admin.sock level admin\n")
	carryOut(t, f)
	inPod := func(name string) string {
		return withoutComments(strings.ReplaceAll(read(t, dir+"/"+name), dir, podDir))
	}
	frontend := inPod("frontend.cfg")
	if !strings.Contains(frontend, "routes.map") {
		t.Skip("this HAProxy is too old for routes")
	}
	// These keys depend on the machine. The last one is only for new set-ups, which a chart cannot tell from upgrades.
	omitted := regexp.MustCompile(`(?m)^ *(endpoints:\n|state_dir:|check:|strict_probation:).*\n?`)
	settings := omitted.ReplaceAllString(inPod("lbsync.yaml"), "")
	want := chartHead + define("lbsync", settings) + frontendTemplates(t, frontend) + httpsTemplates() + realIPTemplates(t)
	if os.Getenv("UPDATE_GOLDEN") != "" {
		write(t, chartFile, want)
	}
	if diff := cmp.Diff(read(t, chartFile), want); diff != "" {
		t.Errorf("the chart differs from join; see the head of %s:\n%s", chartFile, diff)
	}
}

func withoutComments(text string) string {
	return regexp.MustCompile(`(?m)^ *(#.*)?\n`).ReplaceAllString(text, "")
}

func define(name string, lines ...string) string {
	return "\n{{- define \"rollcall.joined." + name + "\" -}}\n" + strings.TrimSpace(strings.Join(lines, "\n")) + "\n{{- end -}}\n"
}

// frontendTemplates cuts out the parts that depend on the chart's values. The frontend takes them as its argument.
func frontendTemplates(t *testing.T, file string) string {
	t.Helper()
	global, rest, _ := strings.Cut(file, "frontend rollcall.http\n")
	frontend, backends, _ := strings.Cut(rest, "\nbackend ")
	frontend = strings.ReplaceAll("\n"+frontend, "\n    ", "\n")
	cut := func(name string, lines ...string) string {
		part := strings.Join(lines, "\n")
		if strings.Count(frontend, part) != 1 {
			t.Fatalf("join's frontend does not have the part %q once:\n%s", name, frontend)
		}
		frontend = strings.Replace(frontend, part, "{{ ."+name+" }}", 1)
		return define(name, part)
	}
	cut("binds", "bind 127.0.0.1:80")
	cut("backends", "default_backend web")
	lookups, choices := haproxy.RouteRules(podDir + "/routes.map")
	parts := cut("distrust", regexp.MustCompile(`http-request del-header .*`).FindString(frontend))
	parts += cut("forward", regexp.MustCompile(`option forwardfor.*`).FindString(frontend))
	parts += cut("names", haproxyrules.Open(podDir+"/routes.map")...)
	parts += cut("lookups", slices.Concat([]string{haproxyrules.Close}, lookups)...)
	parts += cut("choices", choices...)
	return define("global", global) + define("frontend", frontend) + parts + define("unavailable", "backend "+backends)
}

// httpsTemplates has the lines that lbsync adds to join's frontend, and the files that they need.
func httpsTemplates() string {
	lines := withoutComments(strings.Join(haproxycerts.Lines(podDir+"/https"), "\n"))
	maps := slices.Compact(regexp.MustCompile(`[\w/]+\.map`).FindAllString(lines, -1))
	global := withoutComments(strings.Join(haproxycerts.GlobalLines(), "\n"))
	frontend := strings.Replace(lines, "bind :443", "bind {{ . }}", 1)
	return define("httpsGlobal", global) + define("https", frontend) + define("httpsMaps", maps...)
}

// realIPTemplates has the lines of --real-ip. They take the header and the networks as their argument.
func realIPTemplates(t *testing.T) string {
	t.Helper()
	const network = "192.0.2.0/24"
	aclLine := regexp.MustCompile(`(?m)^(acl .*)` + network + `$`)
	lines := func(kind string) string {
		source, err := realip.Parse(kind + "=" + network)
		if err != nil {
			t.Fatal(err)
		}
		text := withoutComments(strings.Join(source.HAProxyLines(), "\n"))
		return aclLine.ReplaceAllString(text, "{{- range .networks }}\n${1}{{ trim . }}\n{{- end }}")
	}
	header := strings.ReplaceAll(lines("X-Header"), "X-Header", "{{ .header }}")
	return define("ring", realip.RingSection) + define("proxyProtocol", lines("proxy-protocol")) + define("realIPHeader", header)
}
