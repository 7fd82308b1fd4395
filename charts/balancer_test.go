package charts_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/google/go-cmp/cmp"
)

func TestBalancerValues(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ set, values, want, not string }{
		{"secure", "{}", "retry_on: unavailable", "frontends"},
		{"join", "{}", "outlier_detection: true", "if-none"},
		{"secure", "{defaultService: shop}", "prefix: /services/shop", "web"},
		{"secure", "{defaultService: others}", "prefix: /services/*", "web"},
		{"secure", "{defaultService: frontends}", "prefix: /frontends", "web"},
		{"secure", "{services: {frontends: null}, retry: false}", "default_backend web", "retry_on"},
		{"secure", "{services: {frontends: {port: 80}}, outlierDetection: false}", "use_backend frontends", "outlier"},
		{"secure", "{services: {all: {prefix: /services/*}}, retryOn: connect}", "retry_on: connect", "others"},
		{"secure", "{lbsync: {extraConfig: {https: false}}}", "https: false", "443"},
		{"secure", "{haproxyConfig: defaults}", "https: false", "443"},
		{"secure", `{haproxyConfig: '{{ include "rollcall.httpsRules" . }}'}`, "port:443", "https: false"},
		{"balancer", "{haproxyConfig: 'to {{ .Values.balancer.defaultService }}'}", "to frontends", "443"},
		{"balancer", "{services: {frontends: null}, defaultService: api}", "default_backend api", "frontends"},
	} {
		all := renderWith(t, tt.set, "balancer: "+tt.values)
		service := find(t, all, "Service", release+"-rollcall-balancer")
		got := fmt.Sprint(balancerFile(t, all, "lbsync.yaml"), balancerFile(t, all, "haproxy.cfg"), service["spec"])
		if !strings.Contains(got, tt.want) || strings.Contains(got, tt.not) {
			t.Errorf("%s with %s: want %q and not %q in:\n%s", tt.set, tt.values, tt.want, tt.not, got)
		}
	}
}

// lbsync/setup generates _joined.tpl. The chart adds only what depends on the pod, and moves the extra line into the defaults.
func TestSecureBalancerHasTheSettingsOfJoin(t *testing.T) {
	t.Parallel()
	all := renderWith(t, "secure", `extraObjects:
  - {apiVersion: v1, kind: ConfigMap, metadata: {name: join}, data: {a: '{{ include "rollcall.joined.lbsync" . | fromYaml | toJson }}'}}`)
	var want, got map[string]any
	noError(t, yaml.Unmarshal([]byte(at[string](find(t, all, "ConfigMap", "join"), "data", "a")), &want))
	noError(t, yaml.Unmarshal([]byte(balancerFile(t, all, "lbsync.yaml")), &got))
	for name := range at[map[string]any](want, "services") {
		service := at[map[string]any](want, "services", name)
		if line := at[string](service, "extra", "haproxy"); !strings.Contains(balancerFile(t, all, "haproxy.cfg"), line) {
			t.Errorf("haproxy.cfg lacks %q", line)
		}
		delete(service, "extra")
	}
	for _, key := range []string{"endpoints", "tls", "token_file", "state_dir", "https"} {
		delete(got, key)
	}
	delete(list(got, "haproxy")[0], "check")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestBalancerPolicy(t *testing.T) {
	t.Parallel()
	const (
		monitored = "{balancer: {enabled: true}, metrics: {serviceMonitor: {enabled: true}}, networkPolicy: {monitoring: []}}"
		clients   = "balancer: {enabled: true, networkPolicy: {clients: [%s]}}"
	)
	for _, tt := range []struct {
		set, values string
		want        []string
	}{
		{"default", fmt.Sprintf(clients, `{ipBlock: {cidr: 0.0.0.0/0}}, {ipBlock: {cidr: "::/0"}}`), []string{"http []"}},
		{"default", fmt.Sprintf(clients, "{podSelector: {}}"), []string{"http [map[podSelector:map[]]]"}},
		{"default", monitored, []string{"http []", "status [map[podSelector:map[]]]"}},
		{"access", monitored, []string{"http []"}},
		{"tls", monitored, []string{"http []"}},
		{"secure", monitored, []string{"http []", "https []", "status [map[namespaceSelector:map[]]]"}},
		{"join", "networkPolicy: {monitoring: [{podSelector: {}}]}", []string{"http []", "https []", "status [map[podSelector:map[]]]"}},
	} {
		var got []string
		for _, rule := range list(find(t, renderWith(t, tt.set, tt.values), "NetworkPolicy", release+"-rollcall-balancer"), "spec", "ingress") {
			for _, port := range list(rule, "ports") {
				got = append(got, fmt.Sprintf("%s %v", port["port"], list(rule, "from")))
			}
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s with %s admits %q, want %q", tt.set, tt.values, got, tt.want)
		}
	}
}
