// Package services is the operator's side of a service's settings: it changes, shows and compares them, and waits until all load balancers
// run a change.
//
// In the values of a change, an empty one stands for a setting that is unset.
package services

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"rollcall/internal/model/setting"
	"rollcall/internal/ops"
	"rollcall/registry/client"
)

// An Operator changes settings.
type Operator struct {
	ops.Session
	// Done is called when the registry has a change, before the wait.
	Done func(Change) error
}

// Set writes some canonical values, and leaves the other settings as they are.
func (o Operator) Set(ctx context.Context, service string, values setting.Values) error {
	v, err := read(ctx, o.Source, service)
	if err != nil {
		return err
	}
	return o.apply(ctx, v, service, values)
}

// Unset removes settings. It accepts an unknown name if the registry has it.
func (o Operator) Unset(ctx context.Context, service string, names []string) error {
	v, err := read(ctx, o.Source, service)
	if err != nil {
		return err
	}
	values := setting.Values{}
	for _, name := range names {
		_, exists := v.Entries.Find(service, setting.Name(name))
		if !exists && !slices.Contains(Names(), name) {
			return fmt.Errorf("%w %q: must be one of %s", setting.ErrUnknown, name, strings.Join(Names(), ", "))
		}
		values[setting.Name(name)] = ""
	}
	return o.apply(ctx, v, service, values)
}

// Copy gives a service the settings that another has now, and unsets the rest. The overrides win.
func (o Operator) Copy(ctx context.Context, service, from string, overrides setting.Values) error {
	v, err := read(ctx, o.Source, service, from)
	if err != nil {
		return err
	}
	values := valuesOf(v.Settings, from)
	if len(values) == 0 && !v.has(from) {
		return ops.Refuse("settings of %s not changed: %s has no settings, and %s", service, from, v.unknownService(from))
	}
	maps.Copy(values, overrides)
	current := valuesOf(v.Settings, service)
	for _, name := range setting.Names {
		source, _ := v.Entries.Find(from, name)
		_, hasKey := v.Entries.Find(service, name)
		switch {
		case values[name] != "":
		case source.Err != nil:
			return ops.Refuse("settings of %s not changed: %s of %s is invalid; set or unset it first", service, name, from)
		case current[name] != "" || hasKey: // A repeated command still waits for what the first has unset.
			values[name] = ""
		}
	}
	o.warnNotCopied(v, service, from, values, overrides)
	return o.apply(ctx, v, service, values)
}

// warnNotCopied names what a load balancer's own files say about one service, and not about its copy.
func (o Operator) warnNotCopied(v view, service, from string, values, overrides setting.Values) {
	var found findings
	local := setting.Values{}
	for _, r := range v.Reports {
		for _, name := range setting.Names {
			source := r.StatesOf(from)[name]
			copied := expected(r.StatesOf(service)[name], values[name])
			isInFile := source.Source == setting.FromYAML || source.Source == setting.FromBalancer && values[name] == ""
			if !isInFile || source.Value == "" || overrides[name] != "" || !differ(source, copied) {
				continue
			}
			if value, err := name.Parse(plain(source.Value)); err == nil && source.Ignored == "" {
				local[name] = value
			}
			found.add(r.Balancer(), fmt.Sprintf("%s has %s %s, which is not copied", from, name, describe(source)))
		}
	}
	for _, line := range found.lines() {
		o.Printf("Warning:  %s", line)
	}
	if len(local) > 0 {
		o.Printf("  To set that too: %s", o.command("set", service, flagsOf(local)...))
	}
	for _, e := range v.Entries {
		if e.Service == from && e.Err != nil && !slices.Contains(setting.Names, e.Name) {
			o.Printf("Warning:  %s has the unknown setting %s, which is not copied", from, e.Name)
		}
	}
}

func (o Operator) apply(ctx context.Context, v view, service string, values setting.Values) error {
	if err := o.write(ctx, v, service, values); err != nil {
		return err
	}
	change := o.newChange(v, service, values)
	if err := o.Done(change); err != nil {
		return err
	}
	if !v.has(service) && len(flagsOf(values)) > 0 {
		o.Printf("Note:  %s; the settings apply once one has it", v.unknownService(service))
	} else if !v.has(service) {
		o.Printf("Note:  %s", v.unknownService(service))
	}
	if o.Wait == 0 {
		o.warn(v, service, values)
		return nil
	}
	return change.withUndo(o.await(ctx, v, change))
}

// write does nothing between two keys, so that a load balancer takes all of them with one reload.
func (o Operator) write(ctx context.Context, v view, service string, values setting.Values) error {
	written := setting.Values{}
	for _, name := range namesOf(values) {
		key := setting.Key(service, name)
		_, err := o.Client.Set(ctx, key, cmp.Or(values[name], setting.Unset), client.SetOptions{})
		if err == nil || client.IsOutcomeUnknown(err) {
			written[name] = values[name]
		}
		if err == nil {
			continue
		}
		if partial := o.newChange(v, service, written); partial.Undo != "" { // An interrupt prints no error.
			o.Printf("Warning:  the change may be incomplete; repeat the command, or undo it: %s", partial.Undo)
		}
		if client.IsNotFile(err) {
			return ops.Refuse(`failed to set %s of %s: %s is a directory; remove it with "registry rm --recursive %[3]s"`, name, service, key)
		}
		return fmt.Errorf("failed to set %s of %s: %w", name, service, err)
	}
	return nil
}

// warn names the load balancers that are known, from before a change, not to follow it.
func (o Operator) warn(v view, service string, values setting.Values) {
	for _, r := range v.Reports {
		if r.Error != "" {
			o.Printf("Warning:  %s: %s", r.Balancer(), notApplied(r))
		}
		for _, name := range namesOf(values) {
			switch s := r.StatesOf(service)[name]; {
			case values[name] == "":
			case s.Ignored == values[name]:
				o.Printf("Warning:  %s: %s", r.Balancer(), ignores(name, s))
			case s.Source == setting.FromYAML && s.Value != values[name] && (r.Kind == "haproxy" || name != setting.Sticky):
				// Other kinds may count what lbsync.yaml has as their own way to be sticky.
				o.Printf("Warning:  %s: lbsync.yaml sets %s, and overrides the registry; --wait names the edit", r.Balancer(), name)
			}
		}
	}
	for _, b := range v.older(service) {
		if a := b.judge(service, values); !a.IsMet() {
			o.Printf("Warning:  %s", a)
		}
	}
	for _, a := range v.silent(service) {
		o.Printf("Warning:  %s", a)
	}
	if setsCheck(values) && v.has(service) {
		o.Printf(`Note:  "registry status" shows in a few seconds whether the hosts pass the check`)
	}
}
