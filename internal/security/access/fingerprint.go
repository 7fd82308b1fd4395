package access

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"

	"rollcall/internal/base/yamlfile"
)

// Fingerprint identifies the rules in force, so that nodes can be compared. It is empty if it is unknown.
func (c *Control) Fingerprint() string { return c.current.Load().file.fingerprint }

// fingerprintOf hashes what a valid rules file says, whatever its comments, layout and order of rules. It uses none of the types and
// defaults of the rules, so that all versions agree.
func fingerprintOf(doc *yamlfile.Document) string {
	var file struct {
		Tokens  map[string]string `yaml:"tokens"`
		Issuers map[string]any    `yaml:"issuers"`
		Rules   []any             `yaml:"rules"`
	}
	if yaml.NodeToValue(doc.Body, &file) != nil {
		return ""
	}
	items := file.Rules
	for name, hash := range file.Tokens {
		items = append(items, []any{name, hash})
	}
	for name, issuer := range file.Issuers {
		items = append(items, []any{name, issuer})
	}
	var lines []string
	for _, item := range items {
		line, err := json.Marshal(item) // It sorts the keys.
		if err != nil {
			return ""
		}
		lines = append(lines, string(line))
	}
	slices.Sort(lines)
	sum := sha256.Sum256([]byte(strings.Join(slices.Compact(lines), "\n")))
	return hex.EncodeToString(sum[:4])
}
