// Package why tells what has happened to a host, so that people can find out afterwards why it was out of a pool. It reads the history
// that a node keeps for watches: the changes of the host's entry, what operators have decided, and the reports of the balancers.
package why

import (
	"context"
	"slices"
	"strings"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/registry"
	"rollcall/registry/client"
)

// Notes returns what has happened to the host of an entry, the oldest first, as far as a node remembers it. Elsewhere are the
// directories of reports besides the default.
func Notes(store *registry.Store, clients *Clients, elsewhere []string, key registry.Key) []client.Note {
	events := store.Events(key)
	notes := notesOf(events, clients, entryTexts(key))
	for _, drained := range slices.Compact([]string{string(key), "/" + machineOf(store, key, events)}) {
		notes = append(notes, notesOf(store.Events(registry.Key(drain.Key(drained))), clients, drainText)...)
	}
	for _, root := range append([]string{dirs.Reports}, elsewhere...) {
		for _, above := range append(snapshot.Above(string(key)), "/") {
			dir := registry.Key(above)
			host := hostOf(dir, key)
			textOf := func(e *registry.Event) string { return reportText(e, dir, host) }
			notes = append(notes, notesOf(store.Events(reportDir(root, dir)), new(Clients), textOf)...) // It is the balancer that acts, not lbsync.
			notes = append(notes, present(store, root, dir, key)...)
		}
	}
	slices.SortStableFunc(notes, func(a, b client.Note) int { return a.Time.Compare(b.Time) })
	return notes
}

// machineOf returns the id of the machine that an entry is for, or was for when it was last there.
func machineOf(store *registry.Store, key registry.Key, events []*registry.Event) string {
	value := ""
	if found, err := store.Get(key, registry.GetOptions{}); err == nil {
		value = found.Value
	} else if n := len(events); n > 0 && events[n-1].Prev != nil {
		value = events[n-1].Prev.Value
	}
	return hoststate.MachineOf(string(key), value)
}

func reportDir(root string, dir registry.Key) registry.Key {
	return registry.Key(strings.TrimSuffix(reports.Dir(root, string(dir)), "/"))
}

// present returns what no event tells: which balancers send requests to a host without an entry, why the checks of others fail,
// and which have lowered its weight.
//
//nolint:contextcheck,nolintlint // A store never blocks.
func present(store *registry.Store, root string, dir, key registry.Key) (notes []client.Note) {
	found, err := store.Get(reportDir(root, dir), registry.GetOptions{})
	if err != nil {
		return nil // No balancer reports.
	}
	_, err = store.Get(key, registry.GetOptions{})
	host, hasEntry := hoststate.Host{Key: hostOf(dir, key)}, err == nil
	source := snapshot.Source{Store: snapshot.NewStore(store, nil), Reports: root}
	counted, _, _ := source.ReadTraffic(context.Background()) // A store never fails.
	var balancers []hoststate.Balancer
	for _, n := range found.Entries {
		b := balancerIn(n.Value, dir, host.Key)
		b.Traffic = counted.At(b.Name, b.Config, b.Member)[b.Service]
		balancers = append(balancers, b)
		add := func(text string) {
			notes = append(notes, client.Note{Time: time.Now().UTC(), Text: b.Balancer() + text})
		}
		switch state := b.Of(host).State(); {
		case state == hoststate.Active && !hasEntry:
			add(" still sends it requests")
		case state == hoststate.Active, state == hoststate.Unhealthy:
			if check := failedCheck(&b, host.Key); check != "" {
				add(": failed check: " + check)
			}
		}
	}
	if lowered := hoststate.DescribeOutliers(balancers, host.Key); lowered != "" {
		notes = append(notes, client.Note{Time: time.Now().UTC(), Text: lowered + "; check its application, or drain it"})
	}
	return notes
}

// failedCheck returns why a balancer's check of a host fails; empty if it passes, or if that is unknown.
func failedCheck(b *hoststate.Balancer, host string) (check string) {
	for _, addr := range b.AppendAddresses(nil, host) {
		if slices.Contains(b.Failing, addr) || slices.Contains(b.CheckFailed, addr) {
			check = max(check, b.Traffic.Hosts[addr].Check)
		}
	}
	return check
}

// hostOf returns how reports about a directory name the host of a key.
func hostOf(dir, key registry.Key) string {
	return strings.Trim(strings.TrimPrefix(string(key), string(dir)), "/")
}

// notesOf makes a note of each event for which there is a text.
func notesOf(events []*registry.Event, clients *Clients, textOf func(*registry.Event) string) []client.Note {
	var notes []client.Note
	for _, e := range events {
		if text := textOf(e); text != "" {
			notes = append(notes, client.Note{Time: e.Time(), Text: text, From: clients.of(e.Index())})
		}
	}
	return notes
}

// entryTexts returns a function that says what the events of an entry did, one after the other.
func entryTexts(key registry.Key) func(*registry.Event) string {
	isThere := true // or it is not known
	return func(e *registry.Event) string {
		if e.Node.Key == key {
			isThere = !snapshot.IsRemoval(e)
			return entryText(e)
		}
		if isThere && snapshot.IsRemoval(e) && key.IsBelow(e.Node.Key) {
			isThere = false
			return "removed with " + string(e.Node.Key)
		}
		return ""
	}
}

// entryText says what an event did to an entry.
func entryText(e *registry.Event) string {
	switch {
	case e.Action == registry.Expire:
		return "expired: no heartbeat for " + e.Prev.TTL().String()
	case snapshot.IsRemoval(e):
		return "removed"
	case e.Node.IsDir():
		return ""
	case e.Prev == nil || e.Prev.IsDir():
		return "registered as " + e.Node.Value + lifeOf(e.Node) + rejectionOf(e.Node)
	case e.Prev.Value != e.Node.Value:
		if before, now := stateOf(e.Prev), stateOf(e.Node); now != "" && now != before {
			return "its entry has state " + now
		}
		return "value changed to " + e.Node.Value + rejectionOf(e.Node)
	case e.Prev.TTL() != e.Node.TTL():
		return "re-registered" + lifeOf(e.Node)
	}
	return "" // a heartbeat
}

// stateOf returns what an entry asks for: up, drain, or down with its cause. It is empty for one that cannot be used.
func stateOf(n *registry.Node) string {
	s, err := hoststate.Parse(n.Value)
	if err != nil {
		return ""
	}
	if check := hoststate.FailedCheck(n.Value); s.State == pool.Down && check != "" {
		return string(s.State) + "; failed check: " + check
	}
	return string(s.State)
}

// rejectionOf says why no load balancer can use an entry. It is empty for a server.
func rejectionOf(n *registry.Node) string {
	if _, err := hoststate.Parse(n.Value); err != nil {
		return "; " + pool.Explain(err).Error()
	}
	return ""
}

func lifeOf(n *registry.Node) string {
	if !n.HasLease() {
		return ", without a TTL"
	}
	return ", TTL " + n.TTL().String()
}

// drainText says what an event of a drain mark means for its host.
func drainText(e *registry.Event) string {
	switch {
	case e.Action == registry.Expire:
		return "its drain has ended"
	case snapshot.IsRemoval(e):
		return "undrained"
	case e.Prev != nil && drain.Parse(e.Prev.Value).String() == drain.Parse(e.Node.Value).String():
		return "" // Something else about a machine that leaves.
	}
	return drain.Parse(e.Node.Value).String()
}

// reportText says what a balancer does with a host since an event of its report about a directory. It is empty if that is the same as before.
func reportText(e *registry.Event, dir registry.Key, host string) string {
	var before hoststate.Balancer
	if e.Prev != nil {
		if reports.SameAbout(e.Prev.Value, e.Node.Value, host) {
			return ""
		}
		before = balancerIn(e.Prev.Value, dir, host)
	}
	now, h := balancerIn(e.Node.Value, dir, host), hoststate.Host{Key: host}
	switch {
	case snapshot.IsRemoval(e) && before.Lists(h):
		return before.Balancer() + " stopped reporting"
	case now.Name == "" || !now.Lists(h) && !before.Lists(h) || phase(&now, h) == phase(&before, h):
		return ""
	}
	return now.Balancer() + " " + phase(&now, h)
}

// phase says what a balancer does with a host, without what changes all the time.
func phase(b *hoststate.Balancer, h hoststate.Host) string {
	switch v := b.Of(h); {
	case v.Reason == hoststate.Dead:
		return v.String()
	case !b.Lists(h) && b.IncompleteReason == "":
		return "no longer has it"
	case !b.Lists(h):
		return "cannot be observed"
	case v.State() == hoststate.Active:
		return "sends it requests"
	case v.State() == hoststate.Standby || v.State() == hoststate.Unhealthy:
		return v.String()
	}
	return "sends it no new requests"
}

// balancerIn returns the balancer of a report about a directory, as far as it matters to one host. It has no name for any other text.
func balancerIn(text string, dir registry.Key, host string) hoststate.Balancer {
	r, err := reports.ParseAbout(text, host)
	if err != nil || !reports.SamePrefix(r.Prefix, string(dir)) { // "/a:b" and "/a/b" share a directory.
		return hoststate.Balancer{}
	}
	return hoststate.NewBalancer(r)
}
