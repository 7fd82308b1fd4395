package overview

import (
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/hoststate"
	"rollcall/registry/client"
)

// A Host is one line of `registry hosts`.
type Host struct {
	Key     string `json:"key"`
	Service string `json:"service"`
	Address string `json:"address"`
	// Machine is the instance ID, or else the last part of the key.
	Machine string `json:"machine"`
	// State is [hoststate.Summary.Word].
	State string `json:"state"`
	// Traffic is what all load balancers do with it together; empty without any.
	Traffic hoststate.State `json:"traffic,omitempty"`
	Weight  int             `json:"weight"`
	Zone    string          `json:"zone,omitempty"`
	// TTL is the number of seconds until the entry expires without a heartbeat; 0 is never.
	TTL      int64  `json:"ttl,omitempty"`
	Drained  bool   `json:"drained"`
	ServedBy string `json:"served_by,omitempty"`
	Note     string `json:"note,omitempty"`
	// Check is why its health check has failed.
	Check string `json:"check,omitempty"`

	// name is Key for people.
	name string
}

// NewHosts converts the hosts of the service with a prefix.
func NewHosts(prefix string, hosts []hoststate.Summary) []Host {
	all := make([]Host, len(hosts))
	for i, h := range hosts {
		all[i] = Host{
			Key: path.Join(prefix, h.Name), Service: prefix, Address: h.Addr, Machine: h.Machine, State: h.Word(), Traffic: h.Traffic, Weight: h.Weight,
			Zone: h.Zone, TTL: int64(h.Left / time.Second), Drained: h.IsDrained, ServedBy: h.ServedBy, Note: noteOf(h), Check: h.Check,
		}
	}
	return all
}

func noteOf(h hoststate.Summary) string {
	if h.IsSilent {
		return "no heartbeat since " + h.Since.UTC().Format(time.RFC3339)
	}
	return h.Note
}

// withCheck adds to a note why a health check has failed.
func withCheck(note, check string) string {
	if check == "" {
		return note
	}
	return strings.TrimPrefix(note+"; failed check: "+check, "; ")
}

// Hosts returns those of the services with a name, see [snapshot.Snapshot.FindServices]. The empty name stands for all.
func Hosts(snap *snapshot.Snapshot, name string) ([]Host, error) {
	services := snap.FindServices(name)
	if len(services) == 0 && path.Clean("/"+name) != "/" {
		return nil, fmt.Errorf(`service %q not found; run "registry services" for a list`, name)
	}
	all := []Host{}
	for _, one := range services {
		for i, h := range NewHosts(one.Prefix, one.Hosts) {
			h.name = one.HostLabel(one.Hosts[i].Name)
			all = append(all, h)
		}
	}
	return all, nil
}

// PrintHosts prints a table of hosts.
func PrintHosts(w io.Writer, hosts []Host) error {
	rows := [][]string{{"HOST", "ADDRESS", "STATE", "SERVED BY", "NOTE"}}
	for _, h := range hosts {
		rows = append(rows, []string{h.name, h.Address, h.State, h.ServedBy, withCheck(h.Note, h.Check)})
	}
	return text.PrintTable(w, rows)
}

// PrintHistory prints a line for each note. Each of several hosts has a paragraph under its key.
func PrintHistory(w io.Writer, history snapshot.History) error {
	if err := printNotes(w, history.Notes); err != nil {
		return err
	}
	for i, host := range history.Hosts {
		heading := text.Printable(host.Key) + ":"
		if i > 0 || len(history.Notes) > 0 {
			heading = "\n" + heading
		}
		if len(host.Notes) == 0 {
			heading += " no history found"
		}
		if _, err := fmt.Fprintln(w, heading); err != nil {
			return err
		}
		if err := printNotes(w, host.Notes); err != nil {
			return err
		}
	}
	return nil
}

func printNotes(w io.Writer, notes []client.Note) error {
	for _, n := range notes {
		from := ""
		if n.From != "" {
			from = " (" + text.Printable(n.From) + ")"
		}
		if _, err := fmt.Fprintf(w, "%s  %s%s\n", n.Time.UTC().Format(time.RFC3339), text.Printable(n.Text), from); err != nil {
			return err
		}
	}
	return nil
}

// Warnings returns what a snapshot lacks.
func Warnings(snap *snapshot.Snapshot) (all []string) {
	if snap.NoHistory != nil {
		all = append(all, "hosts whose heartbeats have stopped are not shown: "+snap.NoHistory.Error())
	}
	if len(snap.Denied) > 0 {
		all = append(all, "not shown, because access is denied: "+strings.Join(snap.Denied, ", "))
	}
	return all
}
