package explain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/catalog"
	"rollcall/internal/fleet/hoststate"
	"rollcall/internal/fleet/roster"
	"rollcall/internal/security/enroll"
	"rollcall/lbsync/drain"
	"rollcall/lbsync/fleet"
	"rollcall/lbsync/pool"
	"rollcall/lbsync/reports"
	"rollcall/registry/client"
)

// Pool reads a service from the registry: its entries, what operators have drained, and the reports below the directory root. A service
// is a directory such as /frontends, or a name of lbsync.yaml. The hosts are sorted by key. They are as they were at a time, or as they are
// if that is zero.
func Pool(ctx context.Context, c *client.Client, root, service string, at time.Time) ([]fleet.Host, error) {
	prefix := path.Clean("/" + service)
	entries, there, err := list(ctx, c, prefix, at)
	if err == nil && !there && !strings.HasPrefix(service, "/") {
		if prefix, err = prefixOf(ctx, c, root, service, at); err == nil {
			entries, there, err = list(ctx, c, prefix, at)
		}
	}
	if err != nil {
		return nil, err
	}
	marks, err := marksFor(ctx, c, prefix, at)
	if err != nil {
		return nil, err
	}
	registry := roster.Registry{Client: c, Root: root, At: at}
	prefixes, err := servicesAt(ctx, registry, prefix)
	if err != nil {
		return nil, err
	}
	balancers, _, err := registry.Balancers(ctx, prefixes...)
	if err != nil {
		return nil, err
	}
	var all []fleet.Host
	services, seen := assemble(prefixes, entries, marks, balancers), map[string]bool{}
	for _, one := range prefixes {
		below := strings.TrimPrefix(strings.TrimPrefix(one, prefix)+"/", "/")
		for _, h := range services[one].Hosts(cmp.Or(at, time.Now())) {
			if h.Key = below + h.Key; !seen[h.Key] { // The deepest service speaks for a host.
				all, seen[h.Key] = append(all, h), true
			}
		}
	}
	if !there && len(balancers)+len(all) == 0 {
		return nil, fmt.Errorf("directory %s not found, and no lbsync reports on a service named %s", prefix, service)
	}
	slices.SortFunc(all, func(a, b fleet.Host) int { return strings.Compare(a.Key, b.Key) })
	return all, nil
}

// servicesAt returns the prefixes whose balancers serve the hosts of a directory: the directory itself if it is one, or else the services
// below it, the deepest first, and then the directory.
func servicesAt(ctx context.Context, registry roster.Registry, dir string) ([]string, error) {
	prefixes, err := registry.Prefixes(ctx)
	if err != nil || slices.Contains(prefixes, dir) {
		return []string{dir}, err
	}
	prefixes = slices.DeleteFunc(prefixes, func(p string) bool { return !strings.HasPrefix(p, strings.TrimSuffix(dir, "/")+"/") })
	slices.Reverse(prefixes)
	return append(prefixes, dir), nil
}

// assemble returns the services with some prefixes.
func assemble(prefixes []string, entries map[string]*client.Node, marks map[string]string, balancers []hoststate.Balancer) map[string]*fleet.Service {
	services := make(map[string]*fleet.Service, len(prefixes))
	for _, prefix := range prefixes {
		services[prefix] = new(fleet.NewService())
	}
	catalog.AddMarks(services, maps.All(marks))
	for _, n := range entries {
		for _, dir := range append(roster.Above(n.Key), "/") {
			if s := services[dir]; s != nil {
				s.Entries[strings.TrimPrefix(n.Key[len(dir):], "/")] = fleet.Entry{Value: n.Value, Left: time.Duration(n.TTL) * time.Second}
			}
		}
	}
	for _, b := range balancers {
		services[b.Prefix].AddBalancer(b)
	}
	return services
}

// marksFor returns the values of the drain marks of machines and of the keys below a directory, by their keys.
func marksFor(ctx context.Context, c *client.Client, dir string, at time.Time) (map[string]string, error) {
	isRecursive := map[string]bool{drain.Dir: false}
	if !strings.Contains(dir, "/_") { // lbsync does not see the marks in a hidden directory.
		isRecursive[path.Join(drain.Dir, dir)] = true
	}
	marks := map[string]string{}
	for key, recursive := range isRecursive {
		resp, err := c.Get(ctx, key, client.GetOptions{Recursive: recursive, At: at})
		if refusal, ok := errors.AsType[*client.Error](err); client.IsNotFound(err) || ok && refusal.Code == client.CodeNotDir {
			continue
		}
		if err != nil || resp.Node == nil {
			return nil, err
		}
		for nodes := resp.Node.Nodes; len(nodes) > 0; nodes = append(nodes[1:], nodes[0].Nodes...) {
			if !nodes[0].Dir {
				marks[nodes[0].Key] = nodes[0].Value
			}
		}
	}
	return marks, nil
}

// list returns the entries below a directory by their relative keys, and whether it exists.
func list(ctx context.Context, c *client.Client, dir string, at time.Time) (entries map[string]*client.Node, there bool, err error) {
	resp, err := c.Get(ctx, dir, client.GetOptions{Recursive: true, At: at})
	switch {
	case client.IsNotFound(err):
		return nil, false, nil
	case err != nil:
		return nil, false, err
	case resp.Node == nil || !resp.Node.Dir:
		return nil, false, fmt.Errorf("%s: is not a directory", dir)
	}
	entries = map[string]*client.Node{}
	var add func(n *client.Node)
	add = func(n *client.Node) {
		for _, child := range n.Nodes {
			if child.Dir {
				add(child)
			} else {
				entries[strings.TrimPrefix(child.Key, strings.TrimSuffix(dir, "/")+"/")] = child
			}
		}
	}
	add(resp.Node)
	return entries, true, nil
}

// PoolDir returns the directory to which the keys of the hosts of [Pool] are relative.
func PoolDir(ctx context.Context, c *client.Client, root, service string, at time.Time) (string, error) {
	dir := path.Clean("/" + service)
	if _, there, err := list(ctx, c, dir, at); err != nil || there || strings.HasPrefix(service, "/") {
		return dir, err
	}
	return prefixOf(ctx, c, root, service, at)
}

// prefixOf looks for the prefix of a service with another name in the reports. It returns that of the name if there is none.
func prefixOf(ctx context.Context, c *client.Client, root, service string, at time.Time) (string, error) {
	found, _, err := list(ctx, c, root, at)
	for _, n := range found {
		if r, err := reports.ParseAbout(n.Value, ""); err == nil && r.Service == service {
			return path.Clean("/" + r.Prefix), nil
		}
	}
	if err != nil {
		return "", err
	}
	return enroll.ServiceDir(ctx, roster.Registry{Client: c, Root: root, At: at}, service)
}

// A PoolTable prints the hosts of a service as a table, and later those that have changed.
type PoolTable struct {
	w      io.Writer
	widths []int
	shown  map[string]fleet.Host
	helped map[pool.Reason]bool
}

// NewPoolTable returns a table on w.
func NewPoolTable(w io.Writer) *PoolTable { return &PoolTable{w: w, helped: map[pool.Reason]bool{}} }

// Print prints the header and all hosts the first time, and afterwards a line for each one that has changed. The time left does not
// count as a change.
func (t *PoolTable) Print(hosts []fleet.Host) error {
	var rows [][]string
	if t.shown == nil {
		rows = append(rows, []string{"HOST", "ADDRESS", "STATE", "WEIGHT", "LEFT", "SERVED BY", "NOTE"})
	}
	now := map[string]fleet.Host{}
	for _, h := range hosts {
		row := rowOf(h)
		h.Left = 0
		if before, there := t.shown[h.Key]; !there || before != h {
			rows = append(rows, row)
		}
		now[h.Key] = h
	}
	for _, key := range slices.Sorted(maps.Keys(t.shown)) {
		if _, there := now[key]; !there {
			rows = append(rows, rowOf(fleet.Host{Key: key, Addr: t.shown[key].Addr, State: fleet.StateGone}))
		}
	}
	t.shown = now
	return t.write(rows)
}

// PrintHelp says once for each reason of a rejection what the right form is.
func (t *PoolTable) PrintHelp(w io.Writer, hosts []fleet.Host) {
	for _, h := range hosts {
		if reason := pool.Reason(h.Note); h.State == fleet.StateRejected && reason.Help() != "" && !t.helped[reason] {
			t.helped[reason] = true
			fmt.Fprintf(w, "%s: %s\n", reason, reason.Help())
		}
	}
}

func rowOf(h fleet.Host) []string {
	weight, left, note := "", "", h.Note
	if h.Weight > 0 {
		weight = strconv.Itoa(h.Weight)
	}
	if h.Left > 0 {
		left = text.Span(h.Left)
	}
	if !h.Since.IsZero() {
		note += ", since " + h.Since.Format(time.RFC3339)
	}
	row := []string{h.Key, h.Addr, h.Word(), weight, left, h.Balancers, text.Printable(note)}
	for i, cell := range row[:len(row)-1] {
		row[i] = dash(cell)
	}
	return row
}

// write pads the cells to the widest ones so far.
func (t *PoolTable) write(rows [][]string) error {
	for _, row := range rows {
		t.widths = append(t.widths, make([]int, len(row)-len(t.widths))...)
		for i, cell := range row {
			t.widths[i] = max(t.widths[i], utf8.RuneCountInString(cell))
		}
	}
	for _, row := range rows {
		var line strings.Builder
		for i, cell := range row {
			fmt.Fprintf(&line, "%-*s  ", t.widths[i], cell)
		}
		if _, err := fmt.Fprintln(t.w, strings.TrimRight(line.String(), " ")); err != nil {
			return err
		}
	}
	return nil
}
