package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"rollcall/internal/server/node/nodetest"
)

// facts returns what a source tree and the program in the PATH offer, sorted, one fact a string. A fact that changes is another fact.
func facts(t *testing.T, tree string) (all []string) {
	t.Helper()
	all = append(all, commandFacts(t)...)
	all = append(all, nodeFacts(t)...)
	for name, path := range map[string]string{"chart value": "charts/rollcall/values.yaml", "lbsync.yaml": "docs/lbsync.schema.json"} {
		var values any
		if err := yaml.Unmarshal([]byte(readFile(t, filepath.Join(tree, path))), &values); err != nil {
			t.Fatal(err)
		}
		if name == "lbsync.yaml" {
			all = append(all, schemaFacts(name, values)...)
		} else {
			all = append(all, leaves(name+" ", values, func(v any) string { return fmt.Sprintf(" = %v", v) })...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

var (
	helpCommand = regexp.MustCompile(`(?m)^  ([a-z][\w-]*) +\S`)
	helpFlag    = regexp.MustCompile(`(?m)^ +(?:(-\w), )?--([\w-]+)(?: ([\w\[\]-]+))?  +(.*(?:\n {12,}.*)*)`)
	// helpDefault is a value; some defaults are a description, whose words may change.
	helpDefault = regexp.MustCompile(`\(default ("[^"]*"|\[.*\]|[0-9][0-9.a-z]*)\)$`)
)

// commandFacts are the commands, and their flags with types and defaults, as --help shows them. The environment's variables have the names
// of the flags.
func commandFacts(t *testing.T, path ...string) (all []string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "registry", append(slices.Clone(path), "--help")...).Output()
	if err != nil {
		t.Fatalf("%v --help: %v", path, err)
	}
	if strings.Contains(string(out), `"registry help all"`) {
		out, err = exec.CommandContext(t.Context(), "registry", "help", "all").Output()
		must(t, err)
	}
	name := strings.Join(append([]string{"registry"}, path...), " ")
	all = append(all, "command "+name)
	above, flags, _ := strings.Cut(string(out), "\nFlags:\n")
	for _, f := range helpFlag.FindAllStringSubmatch(flags, -1) {
		fact := "flag " + name + " --" + f[2]
		all = append(all, strings.TrimSpace(fact+" "+f[3]))
		if f[1] != "" {
			all = append(all, fact+" is "+f[1])
		}
		if d := helpDefault.FindStringSubmatch(strings.Join(strings.Fields(f[4]), " ")); d != nil {
			all = append(all, fact+" = "+d[1])
		}
	}
	if _, commands, found := strings.Cut(above, "[command]\n"); found {
		for _, c := range helpCommand.FindAllStringSubmatch(commands, -1) {
			if c[1] != "help" && c[1] != "registry" { // An example begins with the name of the program.
				all = append(all, commandFacts(t, append(slices.Clone(path), c[1])...)...)
			}
		}
	}
	return all
}

// releasedRequests are sent to a node in this order: method, path and form.
const releasedRequests = `
PUT /v2/keys/a/x value=1
PUT /v2/keys/a/x value=2&prevValue=1
PUT /v2/keys/a/x value=3&prevValue=1
PUT /v2/keys/a/x value=3&prevExist=false
PUT /v2/keys/a/t value=1&ttl=100
PUT /v2/keys/a/t refresh=true&ttl=100&prevExist=true
PUT /v2/keys/a/t ttl=x
PUT /v2/keys/a value=1
PUT /v2/keys/d dir=true
POST /v2/keys/q value=1
GET /v2/keys/a/x
GET /v2/keys/?recursive=true&sorted=true
GET /v2/keys/a?wait=true&recursive=true&waitIndex=1
GET /v2/keys/none
DELETE /v2/keys/a
DELETE /v2/keys/d?dir=true
DELETE /v2/keys/a/x?prevValue=none
DELETE /v2/keys/a/x
DELETE /v2/keys/a?recursive=true
GET /v2/machines
GET /v2/members
GET /v2/members/leader
GET /v2/stats/self
GET /v2/stats/store
GET /v2/stats/leader
GET /v1/backup
GET /v1/sd/prometheus?prefix=/q&port=80
GET /version
GET /health
GET /livez
GET /readyz
GET /
GET /nowhere`

// nodeFacts are what a running node answers, with the types of JSON's fields, and its metrics.
func nodeFacts(t *testing.T) (all []string) {
	t.Helper()
	node := nodetest.StartProcess(t, os.Environ(), nodetest.AnyPort, "--name=n1", "--data-dir="+t.TempDir())
	node.WaitReady(t)
	for line := range strings.Lines(strings.TrimSpace(releasedRequests)) {
		words := append(strings.Fields(line), "")
		answer := nodetest.Request(t, words[0], node.Base+words[1], words[2])
		request := strings.TrimSpace(line)
		all = append(all, fmt.Sprintf("http %s: %d", request, answer.StatusCode))
		for name := range answer.Header {
			if strings.HasPrefix(name, "X-") {
				all = append(all, "http "+request+": "+name)
			}
		}
		var body any
		if json.NewDecoder(answer.Body).Decode(&body) == nil {
			all = append(all, leaves("http "+request+": $.", body, func(v any) string { return fmt.Sprintf(" %T", v) })...)
		}
		if fields, ok := body.(map[string]any); ok && fields["errorCode"] != nil {
			all = append(all, fmt.Sprintf("http %s: error %v", request, fields["errorCode"]))
		}
	}
	metrics := nodetest.Answer(t, http.MethodGet, node.Base+"/metrics", "")
	for _, m := range regexp.MustCompile(`(?m)^# TYPE ((?:rollcall|process)_.*)$`).FindAllStringSubmatch(metrics, -1) {
		all = append(all, "metric "+m[1])
	}
	for _, m := range regexp.MustCompile(`(?m)^(rollcall_\w+)\{(.*)\}`).FindAllStringSubmatch(metrics, -1) {
		for _, label := range regexp.MustCompile(`(\w+)="`).FindAllStringSubmatch(m[2], -1) {
			all = append(all, "metric "+m[1]+" has "+label[1])
		}
	}
	return all
}

// number is a part of a key that differs from run to run.
var number = regexp.MustCompile(`\d{6,}`)

// leaves returns the paths of a value's leaves, each with what end says about it.
func leaves(path string, value any, end func(any) string) (all []string) {
	switch v := value.(type) {
	case map[string]any:
		if len(v) > 0 {
			for key, child := range v {
				all = append(all, leaves(path+"."+number.ReplaceAllString(key, "N"), child, end)...)
			}
			return all
		}
	case []any:
		if len(v) > 0 {
			for _, child := range v {
				all = append(all, leaves(path+"[]", child, end)...)
			}
			return all
		}
	}
	return []string{strings.NewReplacer("$..", "$.", " .", " ").Replace(path) + end(value)}
}

// schemaFacts are the settings that a JSON schema has, by the object that has them.
func schemaFacts(path string, schema any) (all []string) {
	switch v := schema.(type) {
	case map[string]any:
		for key, child := range v {
			if key == "properties" {
				if properties, ok := child.(map[string]any); ok {
					for name, property := range properties {
						all = append(all, path+" "+name)
						all = append(all, schemaFacts(path+" "+name, property)...)
					}
					continue
				}
			}
			if key == "$defs" || key == "definitions" {
				for name, def := range child.(map[string]any) {
					all = append(all, schemaFacts(path+" "+name, def)...)
				}
				continue
			}
			all = append(all, schemaFacts(path, child)...)
		}
	case []any:
		for _, child := range v {
			all = append(all, schemaFacts(path, child)...)
		}
	}
	return all
}
