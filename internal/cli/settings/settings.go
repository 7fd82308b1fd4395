// Package settings completes the flags of a command from the environment and from a YAML file, and records the origin of each value.
package settings

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/base/text"
	"rollcall/internal/base/yamlfile"
)

// The sources of a setting, the strongest first.
const (
	Flag        = "flag"
	Environment = "environment"
	File        = "file"
	Default     = "default"
)

// An Origin is the place that a flag has its value from.
type Origin struct {
	Source string
	Place  string // The flag, the variable, or FILE:LINE:COLUMN; empty for the default.
}

// Origins are those of a command's flags by name. A flag that is missing has its default.
type Origins map[string]Origin

// note records the origin of the flags that were set since the last call.
func (o Origins) note(flags *pflag.FlagSet, source string, place func(flag string) string) {
	flags.VisitAll(func(f *pflag.Flag) {
		if _, known := o[f.Name]; f.Changed && !known {
			o[f.Name] = Origin{source, place(f.Name)}
		}
	})
}

// of returns the origin of a flag's value.
func (o Origins) of(flag string) Origin {
	if from, ok := o[flag]; ok {
		return from
	}
	return Origin{Source: Default}
}

// Complete gives the flags that the command line leaves out the values of the environment, and those that are still left
// the values of the configuration file, if the command has one, or of the client settings. It returns where each value is from.
func Complete(cmd *cobra.Command, lookup func(string) (string, bool)) (Origins, error) {
	all := Origins{}
	all.note(cmd.Flags(), Flag, func(flag string) string { return "--" + flag })
	if err := FromEnvironment(cmd, lookup); err != nil {
		return all, err
	}
	all.note(cmd.Flags(), Environment, EnvName)
	path, ok := fileOf(cmd)
	if _, deferred := cmd.Annotations[appliesClient]; !ok && deferred {
		return all, nil
	}
	if !ok {
		path, err := Client{Flags: cmd.Flags(), Lookup: lookup, Probe: true}.Apply()
		all.note(cmd.Flags(), File, func(string) string { return path })
		return all, err
	}
	text, err := yamlfile.Read(path)
	if err != nil {
		return all, fmt.Errorf("configuration: %w", err)
	}
	places, err := FromFile(cmd, path, text)
	all.note(cmd.Flags(), File, func(flag string) string { return places[flag] })
	return all, err
}

// flagName finds the flags in an error of a validation.
var flagName = regexp.MustCompile(`--([a-z][a-z-]*)`)

// Locate adds the origins of the flags that an error names, if the values are from the environment or a file.
func (o Origins) Locate(err error) error {
	if err == nil {
		return nil
	}
	lines := strings.Split(err.Error(), "\n")
	for i, line := range lines {
		found := flagName.FindStringSubmatch(line)
		if found == nil {
			continue
		}
		if from := o.of(found[1]); from.Source == File || from.Source == Environment {
			lines[i] = from.Place + ": " + line
		}
	}
	return errors.New(strings.Join(lines, "\n"))
}

// DecimalIntegers makes each integer flag read 0443 as 443, and not as an octal number.
func DecimalIntegers(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		kind := strings.TrimRight(f.Value.Type(), "0123456789")
		if _, done := f.Value.(decimalValue); !done && (kind == "int" || kind == "uint") {
			f.Value = decimalValue{f.Value}
		}
	})
}

type decimalValue struct{ pflag.Value }

func (d decimalValue) Set(number string) error { return d.Value.Set(text.Decimal(number)) }
