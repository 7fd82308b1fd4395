//go:build linux

package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A stepResult is what a script sees of a command.
type stepResult struct {
	exit           int
	stdout, stderr string
}

func (r stepResult) String() string { return fmt.Sprintf("exit %d\n%s%s", r.exit, r.stderr, r.stdout) }

var (
	// varyingKeys have times, rates or IDs. Only their type is compared.
	varyingKeys = strings.Fields("ttl took_ns requests service_requests index createdIndex modifiedIndex id token run")
	// proseKeys may be reworded. A single word in them is a code or a name, and is compared.
	proseKeys = strings.Fields("action cause check detail error message note reason text traffic_text")
	// varyingText matches the times, tokens and IDs in other strings.
	varyingText = regexp.MustCompile(`\d{4}-?\d\d-?\d\dT[\d:.]+Z|\b[\dhm.]*\dm?s\b|\b[0-9a-f]{8,}\b|` + printedToken.String())
)

// resultDifferences compares the exit codes, and the output if the released program has printed JSON.
func resultDifferences(was, is stepResult) []string {
	differences := jsonDifferences("exit", was.exit, is.exit)
	printed := decodeOutput(was.stdout)
	if printed == nil {
		return differences
	}
	return append(differences, jsonDifferences("json", printed, decodeOutput(is.stdout))...)
}

// decodeOutput returns the masked JSON value of an output, a list if it has several, or nil if it is text.
func decodeOutput(output string) any {
	var values []any
	decoder := json.NewDecoder(strings.NewReader(output))
	for decoder.More() {
		var value any
		if err := decoder.Decode(&value); err != nil {
			return nil
		}
		values = append(values, maskVarying("", value))
	}
	switch len(values) {
	case 0:
		return nil
	case 1:
		return values[0]
	}
	return values
}

// maskVarying replaces what differs between two runs of one program, and prose.
func maskVarying(key string, value any) any {
	switch v := value.(type) {
	case map[string]any:
		for name, member := range v {
			v[name] = maskVarying(name, member)
		}
	case []any:
		for i, item := range v {
			v[i] = maskVarying(key, item)
		}
	case string:
		isProse := slices.Contains(proseKeys, key) && strings.Contains(v, " ")
		if isProse || slices.Contains(varyingKeys, key) {
			return "~"
		}
		if strings.Contains(v, `{"`) && json.Valid([]byte(v)) { // The value of a key is often JSON itself.
			return map[string]any{"fromjson": decodeOutput(v)}
		}
		return varyingText.ReplaceAllString(v, "~")
	case float64:
		if slices.Contains(varyingKeys, key) {
			return 0.0
		}
	}
	return value
}

// jsonDifferences describes each change but an added key.
func jsonDifferences(path string, was, is any) (differences []string) {
	oldObject, wasObject := was.(map[string]any)
	newObject, isObject := is.(map[string]any)
	oldList, wasList := was.([]any)
	newList, isList := is.([]any)
	switch {
	case wasObject && isObject:
		for _, key := range slices.Sorted(maps.Keys(oldObject)) {
			differences = append(differences, jsonDifferences(path+"."+key, oldObject[key], newObject[key])...)
		}
	case wasList && isList:
		return listDifferences(path, oldList, newList)
	case encodeValue(was) != encodeValue(is):
		return []string{path + ": " + encodeValue(was) + " -> " + encodeValue(is)}
	}
	return differences
}

// listDifferences compares lists of one length by position. Otherwise it names the items that only one of them has.
func listDifferences(path string, was, is []any) (differences []string) {
	if len(was) == len(is) {
		for i := range was {
			differences = append(differences, jsonDifferences(fmt.Sprintf("%s[%d]", path, i), was[i], is[i])...)
		}
		return differences
	}
	added := slices.Clone(is)
	for _, old := range was {
		at := slices.IndexFunc(added, func(item any) bool { return len(jsonDifferences(path, old, item)) == 0 })
		if at < 0 {
			differences = append(differences, path+": loses "+encodeValue(old))
			continue
		}
		added = slices.Delete(added, at, at+1)
	}
	for _, item := range added {
		differences = append(differences, path+": gains "+encodeValue(item))
	}
	return differences
}

func encodeValue(value any) string {
	text, _ := json.Marshal(value) // It was decoded from JSON.
	return string(text)
}

func TestResultDifferences(t *testing.T) {
	for _, c := range []struct{ was, is, want string }{
		{`Revoked`, `Done`, ``},
		{`{"a":1}`, `{"a":1,"b":2}`, ``},
		{`{"text":"a b","b":"2026-01-02T03:04:05Z"}`, `{"text":"b c","b":"2027-01-02T03:04:05.6Z"}`, ``},
		{`{"ttl":5}`, `{"ttl":"5s"}`, `json.ttl: 0 -> "~"`},
		{`{"a":[]}`, `{}`, `json.a: [] -> null`},
		{`{"a":1}`, `{"a":1} Done`, `json: {"a":1} -> null`},
		{`[{"state":"up"}]`, `[{"state":"held"}]`, `json[0].state: "up" -> "held"`},
		{`{"value":"{\"id\":1,\"reason\":\"a\"}"}`, `{"value":"{\"id\":2,\"reason\":\"b\"}"}`, `json.value.fromjson.reason: "a" -> "b"`},
		{`1 2`, `1 3`, `json[1]: 2 -> 3`},
		{`[1,2]`, `[2,2,3]`, `json: loses 1; json: gains 2; json: gains 3`},
	} {
		got := strings.Join(resultDifferences(stepResult{stdout: c.was}, stepResult{stdout: c.is}), "; ")
		if got != c.want {
			t.Errorf("%s and %s: got %q, want %q", c.was, c.is, got, c.want)
		}
	}
}
