package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/cli/settings"
)

// configReference is the document that names the keys of a node's file. Their meaning is in the help of serve.
const configReference = "../../docs/reference/configuration.md"

// documentedKey is a key in the table of configReference, with its default if that follows as code.
var documentedKey = regexp.MustCompile("`([a-z_]+)`(?: \\(`([^`]+)`\\))?")

// The table has the keys of a node's file, with their defaults. TestLimitsDocument covers the keys that begin with max_.
func TestConfigurationReference(t *testing.T) {
	text, err := os.ReadFile(configReference)
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(text), "| subject | keys (default) |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	documented := map[string]string{}
	for _, found := range documentedKey.FindAllStringSubmatch(table, -1) {
		documented[found[1]] = found[2]
	}

	want := map[string]string{"max_": ""}
	eachFlag("serve", func(_ *cobra.Command, f *pflag.Flag) {
		key := strings.ReplaceAll(f.Name, "-", "_")
		switch {
		case slices.Contains(settings.NotInFile, f.Name), strings.HasPrefix(key, "max_"):
		case f.DefValue == "[]", f.DefValue == "false":
			want[key] = ""
		default:
			want[key] = f.DefValue
		}
	})
	if diff := cmp.Diff(want, documented); diff != "" {
		t.Errorf("the flags of serve (-) against docs/reference/configuration.md (+):\n%s", diff)
	}
}

// checkDocument compares a document with what it should be, or writes it anew.
func checkDocument(t *testing.T, path, got, want string) {
	t.Helper()
	if os.Getenv("UPDATE_DOCS") != "" {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("please run: UPDATE_DOCS=1 go test -run %s ./cmd/registry\n%s", t.Name(), diff)
	}
}

// usageDefault is a default that the usage tells in words.
var usageDefault = regexp.MustCompile(`^(.*) \(default ([^()]*)\)$`)

// meaningOf takes the usage of a flag and its default apart.
func meaningOf(f *pflag.Flag) (meaning, value string) {
	if parts := usageDefault.FindStringSubmatch(f.Usage); parts != nil {
		return parts[1], parts[2]
	}
	if f.DefValue == "" || f.DefValue == "[]" {
		return f.Usage, "none"
	}
	return f.Usage, "`" + f.DefValue + "`"
}
