package charts_test

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// panelQuery returns the first query of a panel, for all nodes.
func panelQuery(t *testing.T, dashboard, title string) string {
	t.Helper()
	var content map[string]any
	if err := json.Unmarshal(readFile(t, "rollcall/dashboards/rollcall-"+dashboard+".json"), &content); err != nil {
		t.Fatal(err)
	}
	variables := strings.NewReplacer("$namespace", ".*", "$cluster", ".*", "$node", ".*", "$__rate_interval", "5m")
	for _, panel := range list(content, "panels") {
		if at[string](panel, "title") == title {
			return variables.Replace(at[string](list(panel, "targets")[0], "expr"))
		}
	}
	t.Fatalf("no panel %q", title)
	return ""
}

const oneResponseTest = `tests:
  - interval: 1m
    input_series:
      - {series: 'rollcall_entries{instance="a"}', values: 5+0x10}
      - {series: 'rollcall_http_requests_total{instance="a",route="/v2/keys/*",method="PUT",code="%s"}', values: 0+60x10}
    promql_expr_test:
      - {expr: %q, eval_time: 9m, exp_samples: [{labels: '%s', value: %d}]}
`

// A response has no series until it first occurs. An empty panel would look like a failed scrape.
func TestPanelsOfRareResponses(t *testing.T) {
	t.Parallel()
	args := []string{"test", "rules"}
	for _, c := range []struct {
		dashboard, title, code, labels string
		value                          int
	}{
		{"pools", "Write error rate", "200", `{instance="a"}`, 0},
		{"pools", "Write error rate", "401", `{instance="a"}`, 1},
		{"resources", "4xx and 5xx responses per second", "200", `{code="none"}`, 0},
		{"resources", "4xx and 5xx responses per second", "500", `{code="500"}`, 1},
		{"resources", "/readyz responses, by code", "200", `{code="none"}`, 0},
	} {
		path := filepath.Join(t.TempDir(), "test.yaml")
		writeFile(t, path, fmt.Sprintf(oneResponseTest, c.code, panelQuery(t, c.dashboard, c.title), c.labels, c.value))
		args = append(args, path)
	}
	if out, err := promtool(t, args...); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
