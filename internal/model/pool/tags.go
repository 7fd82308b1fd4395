package pool

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"rollcall/internal/base/text"
)

// Tags are words that a host says about itself, for templates: "canary=true,team=shop". They are sorted by name, so that equal
// tags are equal strings. Names and values have letters, digits, '.', '_' and '-'.
type Tags string

// Map returns the values by name; nil if there are none.
func (t Tags) Map() map[string]string {
	if t == "" {
		return nil
	}
	tags := map[string]string{}
	for tag := range strings.SplitSeq(string(t), ",") {
		name, value, _ := strings.Cut(tag, "=")
		tags[name] = value
	}
	return tags
}

// tags reads an object of words, or a list of names, whose value is "true". What is no such word is left out: a value with other
// tags was always a good one.
func (o object) tags() Tags {
	if _, given := o["tags"]; !given {
		return ""
	}
	var fields map[string]any
	var list []any
	if json.Unmarshal(o["tags"], &list) == nil {
		fields = map[string]any{}
		for _, name := range list {
			if name, ok := name.(string); ok {
				fields[name] = true
			}
		}
	} else if json.Unmarshal(o["tags"], &fields) != nil {
		return ""
	}
	var tags []string
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		value, _ := fields[name].(string)
		if fields[name] == true {
			value = "true"
		}
		if text.IsWord(name) && text.IsWord(value) {
			tags = append(tags, name+"="+value)
		}
	}
	return Tags(strings.Join(tags, ","))
}

// KeyName returns the last part of a key if it has letters, digits, '.', '_', ':' and '-' only, which HAProxy takes for a name. It
// returns "" for all others, so that it can stand in a balancer's file.
func KeyName(key string) string {
	name := key[strings.LastIndexByte(key, '/')+1:]
	if len(name) > text.MaxWordLen || !text.ConsistsOf(name, "._:-") {
		return ""
	}
	return name
}
