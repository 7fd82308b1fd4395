package services

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/setting"
)

// A Summary is what the registry and the load balancers have for one service.
type Summary struct {
	Service string `json:"service"`
	// Registry has the valid values, and Invalid says what is wrong with the others.
	Registry  setting.Values          `json:"registry"`
	Invalid   map[setting.Name]string `json:"invalid,omitempty"`
	Balancers []Balancer              `json:"balancers"`
	// Note is set if no load balancer has the service.
	Note string `json:"note,omitempty"`
}

// A Balancer is a load balancer that has the service, or may have it.
type Balancer struct {
	Name     reports.BalancerName `json:"name"`
	Settings setting.States       `json:"settings,omitempty"`
	// Note says why its settings are unknown, or may not be in effect.
	Note string `json:"note,omitempty"`
}

// Summarize only reads, so it needs no administrator.
func Summarize(ctx context.Context, src snapshot.Source, service string) (Summary, error) {
	v, err := read(ctx, src, service)
	if err != nil {
		return Summary{}, err
	}
	s := Summary{Service: service, Registry: v.Entries.Values(service), Invalid: map[setting.Name]string{}, Balancers: []Balancer{}}
	for _, e := range v.Entries {
		if e.Err != nil {
			s.Invalid[setting.Name(text.Printable(string(e.Name)))] = e.Err.Error()
		}
	}
	for _, r := range v.Reports {
		if states := r.StatesOf(service); states != nil {
			s.Balancers = append(s.Balancers, Balancer{r.BalancerName(), states, caveat(r)})
		} else if r.Omitted > 0 {
			s.Balancers = append(s.Balancers, Balancer{Name: r.BalancerName(), Note: "its report has no room for all services"})
		} else if len(r.Groups) == 0 && caveat(r) != "" {
			s.Balancers = append(s.Balancers, Balancer{Name: r.BalancerName(), Note: caveat(r)})
		}
	}
	for _, b := range v.older(service) {
		if b.hasService {
			s.Balancers = append(s.Balancers, Balancer{Name: b.Name, Note: b.judge(service, s.Registry).Text})
		}
	}
	for _, a := range v.silent(service) {
		s.Balancers = append(s.Balancers, Balancer{Name: a.Name, Note: a.Text})
	}
	if !v.has(service) {
		s.Note = v.unknownService(service)
	}
	return s, nil
}

func caveat(r setting.Report) string {
	switch {
	case r.Error != "":
		return notApplied(r)
	case r.Stopped:
		return "is stopped; it has the settings when it starts"
	case r.Unverified:
		return isUnverified
	}
	return ""
}

// PrintSummary writes a table of the settings, and then what needs attention.
func PrintSummary(w io.Writer, s Summary) error {
	rows := [][]string{{"SETTING", "VALUE", "SOURCE", "LOAD BALANCERS"}}
	for _, name := range setting.Names {
		rows = append(rows, s.rows(name)...)
	}
	if err := text.PrintTable(w, rows); err != nil {
		return err
	}
	var out strings.Builder
	for i, note := range s.notes() {
		if i == 0 {
			out.WriteString("\n")
		}
		out.WriteString(text.Printable(note) + "\n")
	}
	_, err := io.WriteString(w, out.String())
	return err
}

// rows has one for each value and source, and one for the registry's value if nobody runs it.
func (s Summary) rows(name setting.Name) [][]string {
	var states []setting.State
	balancers := map[setting.State][]string{}
	for _, b := range s.Balancers {
		full, isKnown := b.Settings[name]
		if !isKnown {
			continue
		}
		state := setting.State{Value: full.Value, Source: full.Source, Kept: full.Kept}
		if balancers[state] == nil {
			states = append(states, state)
		}
		balancers[state] = append(balancers[state], b.Name.String())
	}
	wanted := expected(setting.State{}, s.Registry[name])
	if len(states) == 0 || wanted.Value != "" && balancers[wanted] == nil {
		states = slices.Insert(states, 0, wanted)
	}
	var rows [][]string
	for _, state := range states {
		where := strings.Join(balancers[state], ", ")
		switch len(balancers[state]) {
		case 0:
			where = "-"
		case len(s.Balancers):
			where = "all"
		}
		source := string(state.Source)
		if state.Kept {
			source += " (kept)"
		}
		rows = append(rows, []string{string(name), text.Printable(state.Value), text.Printable(source), text.Printable(where)})
	}
	return rows
}

func (s Summary) notes() []string {
	var notes []string
	if s.Note != "" {
		notes = append(notes, "Note:  "+s.Note)
	}
	for _, name := range namesOf(s.Invalid) {
		unset := Operator{}.command("unset", s.Service, string(name))
		notes = append(notes, fmt.Sprintf("%s is invalid in the registry: %s; to remove it: %s", name, s.Invalid[name], unset))
	}
	var found findings
	for _, b := range s.Balancers {
		if b.Note != "" {
			found.add(b.Name.String(), b.Note)
		}
		ignored := setting.Values{}
		for _, name := range setting.Names {
			switch state := b.Settings[name]; {
			case state.Ignored != "":
				ignored[name] = state.Ignored
			case state.Help != "":
				found.add(b.Name.String(), fmt.Sprintf("%s: %s", name, state.Help))
			case state.Kept && s.Invalid[name] == "":
				found.add(b.Name.String(), fmt.Sprintf("keeps %s %s, which the registry has lost; set or unset it", name, state.Value))
			}
		}
		for _, refusal := range refusalsOf(b.Settings, ignored) {
			found.add(b.Name.String(), refusal)
		}
	}
	return append(notes, found.lines()...)
}
