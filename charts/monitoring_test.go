package charts_test

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"testing"
)

// The Prometheus Operator gives each target labels, among them "service". They win over a series' own unless honorLabels is set.
// With honorLabels, no series may have one of the others: it would hide which target it is from.
func TestMonitorsKeepOurLabels(t *testing.T) {
	t.Parallel()
	text, err := render(t, "balancer", "endpointSync.enabled=true")
	if err != nil {
		t.Fatal(err)
	}
	for _, suffix := range []string{"", "-sync", "-balancer"} {
		monitor := find(t, objects(t, text), "ServiceMonitor", release+"-rollcall"+suffix)
		if !at[bool](list(monitor, "spec", "endpoints")[0], "honorLabels") {
			t.Errorf("%s lets the operator overwrite the label service", monitor)
		}
	}
	series, err := documentedSeries()
	if err != nil {
		t.Fatal(err)
	}
	for name, labels := range series {
		for _, label := range []string{"job", "instance", "namespace", "pod", "container", "endpoint", "node"} {
			if slices.Contains(labels, label) {
				t.Errorf("%s would overwrite the target's label %s", name, label)
			}
		}
	}
}

// Without thresholds of its own, Grafana shows a value in red from 80.
func TestValuePanelsHaveThresholds(t *testing.T) {
	t.Parallel()
	paths, err := filepath.Glob("rollcall/dashboards/*.json")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no dashboards: %v", err)
	}
	for _, path := range paths {
		var dashboard map[string]any
		if err := json.Unmarshal(readFile(t, path), &dashboard); err != nil {
			t.Fatal(err)
		}
		for _, panel := range list(dashboard, "panels") {
			colorsValue := slices.Contains([]string{"stat", "gauge", "bargauge"}, at[string](panel, "type"))
			if colorsValue && len(list(panel, "fieldConfig", "defaults", "thresholds", "steps")) == 0 {
				t.Errorf("%s: %q has no thresholds", path, at[string](panel, "title"))
			}
		}
	}
}
