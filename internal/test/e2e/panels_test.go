//go:build linux

package e2e

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A panelQuery is one target of a dashboard's panel.
type panelQuery struct {
	Expr, LegendFormat string
	title              string
}

func readPanelQueries(t *testing.T) (all []panelQuery) {
	t.Helper()
	paths, err := filepath.Glob("../../../charts/rollcall/dashboards/*.json")
	if len(paths) == 0 {
		t.Fatalf("no dashboards: %v", err)
	}
	variables := strings.NewReplacer("$namespace", ".*", "$cluster", "rollcall", "$node", ".*", "$__rate_interval", "5m")
	for _, path := range paths {
		var dashboard struct {
			Panels []struct {
				Title   string
				Targets []panelQuery
			}
		}
		text, err := os.ReadFile(path)
		must(t, err, json.Unmarshal([]byte(variables.Replace(string(text))), &dashboard))
		for _, panel := range dashboard.Panels {
			for _, query := range panel.Targets {
				query.title = panel.Title
				all = append(all, query)
			}
		}
	}
	return all
}

var legendLabel = regexp.MustCompile(`\{\{\w+\}\}`)

// checkPanels asks vm1's Prometheus each query of the dashboards. Each needs a line, and each line a name.
func (q *quickstart) checkPanels() {
	q.t.Helper()
	for _, query := range readPanelQueries(q.t) {
		var answer struct {
			Data struct {
				Result []struct{ Metric map[string]string }
			}
		}
		text := q.do("vm1", "curl -s 127.0.0.1:9090/api/v1/query --data-urlencode 'query="+query.Expr+"'; echo")
		must(q.t, json.Unmarshal([]byte(text), &answer))
		if len(answer.Data.Result) == 0 {
			q.t.Errorf("the panel %q is empty: %s", query.title, text)
		}
		for _, series := range answer.Data.Result {
			name := legendLabel.ReplaceAllStringFunc(query.LegendFormat, func(label string) string {
				return series.Metric[strings.Trim(label, "{}")]
			})
			if strings.TrimSpace(name) == "" {
				q.t.Errorf("the panel %q has a line without a name", query.title)
			}
		}
	}
}
