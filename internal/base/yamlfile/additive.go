package yamlfile

import (
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"
)

// repeatMark follows a repeated key, once for each repetition, because the parser refuses duplicates. No file has this character.
const repeatMark = "\x00"

// markRepeats renames the repetitions of some top-level keys.
func markRepeats(tokens token.Tokens, keys []string) {
	seen := map[string]int{}
	for _, t := range tokens {
		if key := t.Value; slices.Contains(keys, key) && t.Position.Column == 1 && t.NextType() == token.MappingValueType {
			t.Value += strings.Repeat(repeatMark, seen[key])
			seen[key]++
		}
	}
}

// mergeRepeats moves the values of each repetition into the list of the first occurrence.
func (d *Document) mergeRepeats() (err error) {
	top, isMapping := d.Body.(*ast.MappingNode)
	if !isMapping {
		return nil
	}
	lists := map[string]*ast.SequenceNode{}
	top.Values = slices.DeleteFunc(top.Values, func(entry *ast.MappingValueNode) bool {
		key, _, isRepeat := strings.Cut(entry.Key.GetToken().Value, repeatMark)
		switch list, _ := entry.Value.(*ast.SequenceNode); {
		case !isRepeat:
			lists[key] = list
		case list == nil || lists[key] == nil:
			err = At(d.name, entry.Key.GetToken(), "%s is repeated; write all its values in one list", key)
		default:
			lists[key].Values = append(lists[key].Values, list.Values...)
		}
		return isRepeat
	})
	return err
}
