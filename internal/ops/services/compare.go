package services

import (
	"context"
	"maps"
	"slices"
	"strings"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/setting"
)

// A Switch moves requests from one service to another.
type Switch struct {
	From, To string
	// MayBeUnrelated is true if To may be another application. Then only what From has set counts.
	MayBeUnrelated bool
}

// WarnOfDifferences names the settings that requests lose or gain in a switch. It prints nothing if it cannot read them.
func (o Operator) WarnOfDifferences(ctx context.Context, sw Switch) {
	v, err := o.ReadSettings(ctx, sw.From, sw.To)
	if err != nil {
		return
	}
	o.warnOfSwitch(v, sw)
}

func (o Operator) warnOfSwitch(v *snapshot.Settings, sw Switch) {
	differences := sw.differences(v)
	if len(differences) == 0 {
		return
	}
	o.Printf("Warning:  the settings of %s differ from those of %s:", sw.To, sw.From)
	fromValues := valuesOf(v, sw.From)
	toValues := valuesOf(v, sw.To)
	// --like would take its own settings from another application.
	suggestsCopy := !maps.Equal(fromValues, toValues) && (!sw.MayBeUnrelated || len(toValues) == 0)
	flags := setting.Values{} // what --like does not copy
	needsEdit := false
	for _, d := range differences {
		where := ""
		if !d.isEverywhere {
			where = " on " + strings.Join(d.balancers, ", ")
		}
		o.Printf("  %s is %s for %s, and %s for %s%s", d.name, describe(d.from), sw.From, describe(d.to), sw.To, where)
		value, err := d.name.Parse(plain(d.from.Value))
		isCopied := d.from.Source == setting.FromRegistry || d.to.Source == setting.FromRegistry && d.from.Source != setting.FromYAML
		switch {
		case d.to.Source == setting.FromYAML, d.to.Ignored != "", d.from.Ignored != "":
			needsEdit = true
		case suggestsCopy && isCopied:
		case err != nil:
			needsEdit = true
		default:
			flags[d.name] = value
		}
	}
	args := flagsOf(flags)
	if suggestsCopy {
		args = append([]string{"--like", sw.From}, args...)
	}
	if len(args) > 0 {
		o.Printf("  If %s should work as %s does: %s", sw.To, sw.From, o.command("set", sw.To, args...))
	}
	if suggestsCopy && len(fromValues) == 0 {
		o.Printf("  That unsets the settings of %s. If this is a rollback, run instead: %s", sw.To, o.command("set", sw.From, "--like", sw.To))
	}
	if needsEdit {
		o.Printf("  Some of these come from the load balancer's files, and change only there; see docs/services.md#what-wins")
	}
}

type difference struct {
	name         setting.Name
	from, to     setting.State
	balancers    []string
	isEverywhere bool
}

// differences compares what each load balancer with both services runs. If there is none, it compares the registry's values.
func (sw Switch) differences(v *snapshot.Settings) []difference {
	lacksOne := func(r setting.Report) bool { return r.StatesOf(sw.From) == nil || r.StatesOf(sw.To) == nil }
	balancers := slices.DeleteFunc(slices.Clone(v.Reports), lacksOne)
	if len(balancers) == 0 {
		balancers = []setting.Report{{}}
	}
	fromValues := valuesOf(v, sw.From)
	toValues := valuesOf(v, sw.To)
	var all []difference
	for _, name := range setting.Names {
		for _, r := range balancers {
			from := expected(r.StatesOf(sw.From)[name], fromValues[name])
			to := expected(r.StatesOf(sw.To)[name], toValues[name])
			if !differ(from, to) || !sw.matters(name, from, to) {
				continue
			}
			i := slices.IndexFunc(all, func(d difference) bool { return d.name == name && d.from == from && d.to == to })
			if i < 0 {
				i = len(all)
				all = append(all, difference{name: name, from: from, to: to})
			}
			all[i].balancers = append(all[i].balancers, r.Balancer())
			all[i].isEverywhere = len(all[i].balancers) == len(balancers)
		}
	}
	return all
}

// essential are the settings without which an application may not work at all.
var essential = []setting.Name{setting.ResponseTimeout, setting.IdleTimeout, setting.Protocol, setting.Sticky}

// matters reports whether a difference deserves a warning.
func (sw Switch) matters(name setting.Name, from, to setting.State) bool {
	if sw.MayBeUnrelated {
		isNeeded := from.Source == setting.FromRegistry || from.Source == setting.FromYAML && slices.Contains(essential, name)
		return isNeeded && to.Source != setting.FromRegistry
	}
	return slices.Contains(essential, name) || isChosen(from) || isChosen(to)
}

// expected returns the state that a load balancer will have with the registry's value. Its report may be from before that.
func expected(s setting.State, value string) setting.State {
	switch {
	case s.Source == setting.FromYAML, value != "" && s.Ignored == value:
		return s
	case value != "":
		return setting.State{Value: value, Source: setting.FromRegistry}
	case s.Source == setting.FromRegistry, s.Source == "":
		return setting.State{Source: setting.FromDefault}
	}
	return s
}

// differ counts an unknown value only against one that an operator has chosen.
func differ(a, b setting.State) bool {
	areKnown := a.Value != "" && b.Value != ""
	return plain(a.Value) != plain(b.Value) && (areKnown || a.Value != "" && isChosen(a) || b.Value != "" && isChosen(b))
}

func isChosen(s setting.State) bool {
	return s.Source == setting.FromRegistry || s.Source == setting.FromYAML
}

// plain leaves out the name of a cookie, in which two services may well differ.
func plain(value string) string {
	if strings.HasPrefix(value, setting.Cookie+" ") {
		return setting.Cookie
	}
	return value
}
