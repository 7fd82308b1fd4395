package charts_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestGoldenRulesOfInit(t *testing.T) {
	golden(t, filepath.Join(chartDir, "files", "access.yaml"), string(readFile(t, "../internal/cli/bootstrap/access.yaml")))
}

// Without image.tag, only a new appVersion replaces the pods.
func TestVersionDiffersFromRelease(t *testing.T) {
	t.Parallel()
	commit := pinned(t, "LAST_RELEASE")
	released, err := exec.CommandContext(t.Context(), "git", "show", commit+":charts/rollcall/Chart.yaml").Output()
	if err != nil {
		t.Skipf("this clone lacks the commit %s: %v", commit, err)
	}
	current := string(readFile(t, filepath.Join(chartDir, "Chart.yaml")))
	for _, line := range regexp.MustCompile(`(?m)^(version|appVersion): .*\n`).FindAllString(string(released), -1) {
		if strings.Contains(current, line) {
			t.Errorf("Chart.yaml still has the release's %s", line)
		}
	}
}

func TestGoMemLimit(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string]string{
		"resources.limits.memory=4Gi":                        "3686MiB",
		"resources.limits.memory=1.5G":                       "1287MiB",
		"resources.limits=null":                              "",
		"resources.limits.memory=4Gi,node.goMemLimit=460MiB": "460MiB",
	} {
		text, err := render(t, "default", settings)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		node := list(podOf(find(t, objects(t, text), "StatefulSet", "rc-rollcall")), "spec", "containers")[0]
		for _, variable := range list(node, "env") {
			if variable["name"] == "GOMEMLIMIT" {
				got = at[string](variable, "value")
			}
		}
		if got != want {
			t.Errorf("%s: GOMEMLIMIT is %q, want %q", settings, got, want)
		}
	}
}

func TestChartAsDependency(t *testing.T) {
	t.Parallel()
	parent := t.TempDir()
	if err := os.CopyFS(filepath.Join(parent, "charts", "rollcall"), os.DirFS(chartDir)); err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(parent, "Chart.yaml"), `{apiVersion: v2, name: shop, version: 1.0.0,
  dependencies: [{name: rollcall, version: "*", condition: rollcall.enabled}]}`)
	for _, isEnabled := range []bool{true, false} {
		settings := fmt.Sprint("rollcall.cluster.existingSecret=s,rollcall.balancer.enabled=true,rollcall.enabled=", isEnabled)
		stdout, stderr, err := helm(t, "template", release, parent, "--kube-version", kubeVersion, "--set", settings)
		if err != nil || strings.Contains(stdout, "kind: StatefulSet") != isEnabled {
			t.Errorf("enabled=%v: %d bytes, error %v: %s", isEnabled, len(stdout), err, stderr)
		}
	}
}

// An alert about absent nodes would page for good.
func TestJoinInstallsNothingOfNodes(t *testing.T) {
	t.Parallel()
	for settings, want := range map[string][]string{
		"balancer.enabled=false":     {"sync"},
		"endpointSync.enabled=false": {"balancer", "forget"},
	} {
		text, err := render(t, "join", settings, "metrics.prometheusRule.enabled=true")
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(text, "alert: RollcallDown") {
			t.Errorf("%s: the release has the nodes' alerts", settings)
		}
		for _, o := range objects(t, text) {
			isShared := o.kind() == "PrometheusRule" || o.kind() == "ServiceAccount"
			if !isShared && !slices.Contains(want, at[string](o, "metadata", "labels", "app.kubernetes.io/component")) {
				t.Errorf("%s: the release has %s", settings, o)
			}
		}
	}
}

// The defaults that the templates compute render as the released ones do, also in an operator's own objects.
func TestReleasedDefaultsStay(t *testing.T) {
	t.Parallel()
	const own = `extraObjects: [{kind: ConfigMap, metadata: {name: own},
  data: {a: '{{ .Values.balancer.defaultService }} {{ .Values.networkPolicy.clients }} {{ .Values.node.goMemLimit }}'}}]
`
	const released = `node: {goMemLimit: 460MiB}
networkPolicy: {clients: [{podSelector: {}}]}
balancer: {defaultService: frontends, networkPolicy: {clients: [{ipBlock: {cidr: 0.0.0.0/0}}, {ipBlock: {cidr: "::/0"}}]}}
`
	if diff := cmp.Diff(renderWith(t, "access", own+released), renderWith(t, "access", own)); diff != "" {
		t.Error(diff)
	}
}
