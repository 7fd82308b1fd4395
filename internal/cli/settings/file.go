package settings

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/base/yamlfile"
)

// fileFlag is the flag that names the configuration file of a node. lbsync has a flag of that name for another one.
const fileFlag = "config"

// hasConfigFile marks the commands whose flags may be in a configuration file.
const hasConfigFile = "config-file"

// keysHint is the annotation that says where to find the keys of a command's file.
const keysHint = "keys-hint"

func annotate(cmd *cobra.Command, name, value string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[name] = value
}

// NotInFile are the flags for a single run. A configuration file, which is read at each start, cannot have them.
var NotInFile = []string{fileFlag, "check-config", "resync", "help"}

// AddFile gives a command a configuration file.
func AddFile(cmd *cobra.Command) {
	annotate(cmd, hasConfigFile, "")
	annotate(cmd, keysHint, `see "registry config" or docs/reference/configuration.md for all keys`)
	cmd.Flags().String(fileFlag, "", "path of a YAML file with settings; flags and environment variables override it (default none)")
}

// fileOf returns the path of the command's configuration file.
func fileOf(cmd *cobra.Command) (path string, ok bool) {
	if _, has := cmd.Annotations[hasConfigFile]; !has {
		return "", false
	}
	path = cmd.Flags().Lookup(fileFlag).Value.String()
	return path, path != ""
}

// YAMLKey is the key that stands in for a flag: data-dir becomes data_dir.
func YAMLKey(flag string) string { return strings.ReplaceAll(flag, "-", "_") }

// FromFile sets the flags that are not set yet from the text of a configuration file. It returns the place of each setting in the file. The
// error has all faults, each with the name of the file, line and column.
func FromFile(cmd *cobra.Command, name string, text []byte) (places map[string]string, err error) {
	doc, err := yamlfile.Parse(name, text, "secret_prefix") // Scripts append it to the file of "registry init", which has it.
	if err != nil {
		return nil, err
	}
	DecimalIntegers(cmd.Flags())
	r := &fileReader{name: name, cmd: cmd, places: map[string]string{}}
	r.document(doc.Body)
	return r.places, errors.Join(r.errs...)
}

// A fileReader goes through one configuration file.
type fileReader struct {
	name   string
	cmd    *cobra.Command
	places map[string]string // by flag
	errs   []error
}

// fail reports a fault at a node of the file.
func (r *fileReader) fail(at ast.Node, format string, args ...any) {
	r.errs = append(r.errs, yamlfile.At(r.name, at.GetToken(), format, args...))
}

func (r *fileReader) document(body ast.Node) {
	if body == nil {
		return
	}
	settings, ok := body.(ast.MapNode)
	if !ok {
		r.fail(body, "the file must contain key-value settings, such as listen: 0.0.0.0:4001")
		return
	}
	for entries := settings.MapRange(); entries.Next(); {
		r.setting(entries.Key(), entries.Value())
	}
}

// setting takes one key and its value.
func (r *fileReader) setting(key ast.MapKeyNode, value ast.Node) {
	word := key.GetToken().Value
	f := r.cmd.Flags().Lookup(strings.ReplaceAll(word, "_", "-"))
	switch {
	case f == nil && nearest(r.cmd.Flags(), word) != "":
		r.fail(key, "unknown key %q; did you mean %s?", word, YAMLKey(nearest(r.cmd.Flags(), word)))
		return
	case f == nil:
		r.fail(key, "unknown key %q; %s", word, r.reference())
		return
	case slices.Contains(NotInFile, f.Name):
		r.fail(key, "%q is a command-line flag and is not allowed in a file", word)
		return
	case word != YAMLKey(f.Name):
		r.fail(key, "unknown key %q; did you mean %s?", word, YAMLKey(f.Name))
		return
	}
	position := key.GetToken().Position
	r.places[f.Name] = fmt.Sprintf("%s:%d:%d", r.name, position.Line, position.Column)
	if list, ok := value.(*ast.SequenceNode); ok {
		r.list(f, list)
		return
	}
	text, ok := scalar(value)
	if !ok {
		r.fail(value, "%s: must be %s", word, wanted(f))
		return
	}
	r.set(f, value, func() error { return f.Value.Set(text) })
}

// reference says where all keys are.
func (r *fileReader) reference() string {
	if hint, has := r.cmd.Annotations[keysHint]; has {
		return hint
	}
	return fmt.Sprintf("see %q for all keys", r.cmd.CommandPath()+" --help")
}

// list sets a flag from a list.
func (r *fileReader) list(f *pflag.Flag, list *ast.SequenceNode) {
	target, ok := f.Value.(pflag.SliceValue)
	if !ok {
		r.fail(list, "%s: must be %s", YAMLKey(f.Name), wanted(f))
		return
	}
	var values []string
	for _, node := range list.Values {
		text, ok := scalar(node)
		if !ok {
			r.fail(node, "%s: must be %s", YAMLKey(f.Name), wanted(f))
			return
		}
		values = append(values, text)
	}
	r.set(f, list, func() error { return target.Replace(values) })
}

// set sets a flag. If the command line or the environment has set it, set only checks the value: an error in the file must show now, and
// not when somebody removes the flag.
func (r *fileReader) set(f *pflag.Flag, at ast.Node, set func() error) {
	before, wasSet := f.Value.String(), f.Changed
	restore := func() error { return f.Value.Set(before) }
	if list, ok := f.Value.(pflag.SliceValue); ok {
		values := list.GetSlice()
		restore = func() error { return list.Replace(values) }
	}
	if err := set(); err != nil {
		r.fail(at, "%s: must be %s", YAMLKey(f.Name), wanted(f))
		return
	}
	f.Changed = true
	if wasSet {
		if err := restore(); err != nil {
			r.fail(at, "%s: %v", YAMLKey(f.Name), err)
		}
	}
}

// scalar is the text of a plain value. Null, mappings and YAML's aliases are none.
func scalar(node ast.Node) (text string, ok bool) {
	switch n := node.(type) {
	case *ast.StringNode:
		return n.Value, true
	case *ast.LiteralNode:
		return n.Value.Value, true
	case *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode:
		return n.GetToken().Value, true
	}
	return "", false
}

// wanted describes the values that a flag takes.
func wanted(f *pflag.Flag) string {
	switch f.Value.Type() {
	case "bool":
		return "true or false"
	case "int", "int64", "uint64":
		return "an integer"
	case "float64":
		return "a number"
	case "duration":
		return "a duration such as 10s"
	case "stringSlice":
		return "a list"
	case "stringArray":
		return "a list of quoted strings"
	}
	return "one value"
}
