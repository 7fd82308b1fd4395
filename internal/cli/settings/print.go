package settings

import (
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/pflag"
)

// Print writes one line for each setting, as YAML. Settings that a file cannot have are comments.
func Print(w io.Writer, flags *pflag.FlagSet, from Origins) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Name == fileFlag || f.Name == "check-config" || f.Name == "help" {
			return
		}
		o, value, comment := from.of(f.Name), yamlValue(f), ""
		if slices.Contains(NotInFile, f.Name) {
			comment = "# "
		}
		if isSecret(f.Name) && f.Changed {
			comment, value = "# ", "(not shown)"
		}
		fmt.Fprintf(table, "%s%s: %s\t# %s\n", comment, YAMLKey(f.Name), value, strings.TrimSpace(o.Source+" "+o.Place))
	})
	return table.Flush()
}

// secretName matches the names of flags with secret values. The path of a file with a secret is not secret.
var secretName = regexp.MustCompile(`(^|-)(token|password|secret|(private|api)-key)$`)

func isSecret(flag string) bool { return secretName.MatchString(flag) }

// password matches that of a URL.
var password = regexp.MustCompile(`(://[^/@:\s]*):[^@/\s]*@`)

// yamlValue is the value of a flag in YAML.
func yamlValue(f *pflag.Flag) string {
	if list, ok := f.Value.(pflag.SliceValue); ok {
		var values []string
		for _, v := range list.GetSlice() {
			values = append(values, Quoted(v))
		}
		return "[" + strings.Join(values, ", ") + "]"
	}
	if f.Value.Type() != "string" {
		return f.Value.String()
	}
	return Quoted(f.Value.String())
}

// plain matches what needs no quotes in YAML, wherever it stands.
var plain = regexp.MustCompile(`^[A-Za-z0-9/][A-Za-z0-9/._-]*(:[0-9]+)?$`)

// Quoted returns a value as YAML, in quotes if it needs them. It hides the password of a URL.
func Quoted(value string) string {
	value = password.ReplaceAllString(value, "$1:xxxxx@")
	if plain.MatchString(value) && !strings.EqualFold(value, "null") {
		return value
	}
	text, _ := json.Marshal(value) // Strings are always marshalled.
	return string(text)
}
