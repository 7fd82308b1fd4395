package route

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/dirs"
)

// The keys of shop.example.com/api. A key cannot also be a directory, so a colon stands for each slash of the name.
//
//	/_routes/shop.example.com:api              the operator's route; its value is the target
//	/_routes/from_hosts/shop.example.com:api   the route that a host has created; it counts while the operator has none
//	/_routes/shop.example.com:api@removed      the tombstone of a removed route, for an lbsync that has missed the deletion
//	/_routes/shop.example.com:api@ID           a question: each load balancer reports what it runs for the name, see [Report].Answers
const (
	// HostsDir is the directory of those that hosts have created.
	HostsDir = dirs.Routes + "/" + fromHosts
	// TombstoneTTL is how long an lbsync may be away and still learn of a removal.
	TombstoneTTL = 30 * 24 * time.Hour

	fromHosts = "from_hosts"
	tombstone = "removed"
)

func (n Name) flat() string { return strings.ReplaceAll(string(n), "/", ":") }

// Key is that of the operator's route.
func (n Name) Key() string { return dirs.Routes + "/" + n.flat() }

// HostKey is that of a route that a host creates.
func (n Name) HostKey() string { return HostsDir + "/" + n.flat() }

// TombstoneKey is the key that says that the route was removed on purpose.
func (n Name) TombstoneKey() string { return n.QuestionKey(tombstone) }

// QuestionKey is that of a question with a random id.
func (n Name) QuestionKey(id string) string { return n.Key() + "@" + id }

// A Route leads from a name to a target.
type Route struct {
	Name   Name
	Target Target
	// FromHost is true if a host has created it.
	FromHost bool
}

// An Entry is a route as the registry has it.
type Entry struct {
	Route
	// Fault says why it cannot be used; zero if it can. With [InvalidName], Name is the key in printable form.
	Fault Fault
	// IsUndeleted is true if a restore has brought it back. Only a load balancer knows that.
	IsUndeleted bool
}

// ParseEntry reads a key below [dirs.Routes] that is no question or tombstone, see [ParseMark].
func ParseEntry(key, value string) (e Entry) {
	flat, fromHost := strings.CutPrefix(key, fromHosts+"/")
	name, err := ParseName(strings.ReplaceAll(flat, ":", "/"))
	if err != nil || name.flat() != flat { // Two keys must not name one route.
		e.Name, e.Fault.Reason = Name(text.Printable(text.Shorten(dirs.Routes+"/"+key))), InvalidName
		if e.Fault.Detail = "the key must be " + name.Key(); err != nil {
			e.Fault.Detail = err.Error()
		}
		return e
	}
	e.Name, e.FromHost = name, fromHost
	switch e.Target, err = ParseTarget(value); {
	case err != nil:
		e.Fault = Fault{InvalidTarget, err.Error()}
	case fromHost && e.Target.IsSplit():
		e.Target, e.Fault = Target{}, Fault{InvalidTarget, "a host's route must name one service"}
	}
	return e
}

// maxIDLen is the longest id of a question.
const maxIDLen = 32

// ParseMark reads a key below [dirs.Routes] that is a question, or a tombstone. Then id is empty.
func ParseMark(key string) (name Name, id string, ok bool) {
	flat, id, _ := strings.Cut(key, "@")
	if id == "" || len(id) > maxIDLen {
		return "", "", false
	}
	name, err := ParseName(strings.ReplaceAll(flat, ":", "/"))
	if id == tombstone {
		id = ""
	}
	return name, id, err == nil
}

// Entries are sorted by name. The operator's stands before that of a host with the same name, and hides it.
type Entries []Entry

func compareEntries(a, b Entry) int {
	if order := cmp.Compare(a.Name, b.Name); order != 0 || a.FromHost == b.FromHost {
		return order
	}
	if a.FromHost {
		return 1
	}
	return -1
}

// Sort puts entries in their order.
func (all Entries) Sort() { slices.SortFunc(all, compareEntries) }

// Set adds or replaces an entry.
func (all Entries) Set(e Entry) Entries {
	i, found := slices.BinarySearchFunc(all, e, compareEntries)
	if !found {
		return slices.Insert(all, i, e)
	}
	all[i] = e
	return all
}

// Delete removes the entry with the key of another one.
func (all Entries) Delete(e Entry) Entries {
	if i, found := slices.BinarySearchFunc(all, e, compareEntries); found {
		return slices.Delete(all, i, i+1)
	}
	return all
}

// Find returns the entry that counts for a name.
func (all Entries) Find(name Name) (Entry, bool) {
	i, _ := slices.BinarySearchFunc(all, Entry{Name: name}, compareEntries)
	if i == len(all) || all[i].Name != name {
		return Entry{}, false
	}
	return all[i], true
}

// Visible yields the entry that counts for each name.
func (all Entries) Visible(yield func(Entry) bool) {
	for i, e := range all {
		if (i == 0 || all[i-1].Name != e.Name) && !yield(e) {
			return
		}
	}
}
