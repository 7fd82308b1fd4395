package page

import (
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/status"
	"rollcall/internal/model/pki"
)

// nodeBlock renders the nodes.
func (p *Page) nodeBlock(l *look) block {
	var items []element
	states := map[string]int{}
	add := func(state string, c chip) {
		states[state]++
		items = append(items, newElement("chip", idOf("node "+state+" "+c.Name), c))
	}
	for _, n := range l.status.Nodes {
		c := chip{Name: n.Name, State: "up", About: strings.Join(n.URLs, ", "), Tone: toneOK}
		if n.State != status.NodeReady {
			c.State = strings.ReplaceAll(n.State, "_", " ")
			c.Tone = toneWarn
		}
		state := c.State
		switch {
		case !n.MissingSince.IsZero():
			c.State += " since " + text.Clock(n.MissingSince, l.at)
			c.Retire = "registry members --forget " + text.ShellWord(n.Name)
		case n.Name == p.opts.Name:
			c.State += " (serves this page)"
		}
		add(state, c)
	}
	for _, name := range l.status.OffNames(pki.Node) {
		retire := "registry machines revoke " + text.ShellWord(string(pki.Node)+"/"+name)
		add(status.StateOff, chip{Name: name, State: status.StateOff, Tone: toneIdle, Retire: retire})
	}
	return newSection("nodes", title{"Registry nodes", text.Counts(states, "up")}, items)
}
