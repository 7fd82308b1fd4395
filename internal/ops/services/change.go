package services

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/model/setting"
)

// A Change is what an [Operator] has written.
type Change struct {
	Service  string `json:"service"`
	Settings []Edit `json:"settings"`
	// Undo is the command line that restores the previous values; empty if none has changed.
	Undo string `json:"undo,omitempty"`
}

// An Edit is the change of one setting. An empty value means that it is not set.
type Edit struct {
	Name     setting.Name `json:"name"`
	Value    string       `json:"value"`
	Previous string       `json:"previous"`
	// WasInvalid is true if the registry had an invalid value. Then Previous is the one that load balancers have kept.
	WasInvalid bool `json:"was_invalid,omitempty"`
}

// String returns the lines that people read.
func (c Change) String() string {
	var lines []string
	for _, e := range c.Settings {
		line := fmt.Sprintf("%s: %s %s", c.Service, e.Name, cmp.Or(e.Value, "unset"))
		switch {
		case e.WasInvalid:
			line += " (was invalid)"
		case e.Previous == e.Value:
			line += " (unchanged)"
		case e.Previous != "":
			line += " (was " + e.Previous + ")"
		}
		lines = append(lines, text.Printable(line))
	}
	if len(lines) == 0 {
		return c.Service + ": no settings (unchanged)"
	}
	if c.Undo != "" {
		lines = append(lines, "To undo: "+c.Undo)
	}
	return strings.Join(lines, "\n")
}

func (c Change) withUndo(err error) error {
	if err == nil || c.Undo == "" {
		return err
	}
	return fmt.Errorf("%w\nTo undo: %s", err, c.Undo)
}

// newChange describes a change. The view is from before it.
func (o Operator) newChange(v view, service string, values setting.Values) Change {
	c := Change{Service: service, Settings: []Edit{}}
	previous := valuesOf(v.Settings, service)
	restored := setting.Values{}
	var added []string
	for _, name := range namesOf(values) {
		e, _ := v.Entries.Find(service, name)
		c.Settings = append(c.Settings, Edit{Name: name, Value: values[name], Previous: previous[name], WasInvalid: e.Err != nil})
		switch previous[name] {
		case values[name]:
		case "":
			added = append(added, string(name))
		default:
			restored[name] = previous[name]
		}
	}
	var commands []string
	if len(restored) > 0 {
		commands = append(commands, o.command("set", service, flagsOf(restored)...))
	}
	if len(added) > 0 {
		commands = append(commands, o.command("unset", service, added...))
	}
	c.Undo = strings.Join(commands, "; ") // The second must run even if the wait of the first fails.
	return c
}

// namesOf returns the known names in their order, and then the others.
func namesOf(values setting.Values) []setting.Name {
	var names []setting.Name
	for _, name := range slices.Concat(setting.Names, slices.Sorted(maps.Keys(values))) {
		if _, has := values[name]; has && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// flagsOf returns the arguments of "registry service set" for the values that are not empty.
func flagsOf(values setting.Values) []string {
	var args []string
	for _, name := range namesOf(values) {
		switch {
		case values[name] == "":
		case name.IsBool():
			args = append(args, "--"+string(name)+"="+values[name])
		default:
			args = append(args, "--"+string(name), values[name])
		}
	}
	return args
}

// command returns a line of "registry service" to copy.
func (o Operator) command(verb, service string, args ...string) string {
	return o.Command(slices.Concat([]string{"service", verb, service}, args)...)
}
