package reports

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"
)

// A BalancerName names a load balancer. People read "vm6" if that machine has no other one, and JSON always has "vm6 pools.cfg".
type BalancerName struct {
	// Full has the file too, so it does not change when the machine gets another load balancer.
	Full  string
	short string
}

func newBalancerName(machine, config string, isAlone bool) BalancerName {
	n := BalancerName{Full: machine}
	if config != "" {
		n.Full += " " + filepath.Base(config)
	}
	if isAlone {
		n.short = machine
	}
	return n
}

// NameOf returns the name of a report's load balancer.
func NameOf(r *Report) BalancerName { return newBalancerName(r.Name, r.Config, r.isAlone) }

// String returns the name for people.
func (n BalancerName) String() string { return cmp.Or(n.short, n.Full) }

// MarshalText implements [encoding.TextMarshaler].
func (n BalancerName) MarshalText() ([]byte, error) { return []byte(n.Full), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (n *BalancerName) UnmarshalText(text []byte) error {
	*n = BalancerName{Full: string(text)}
	return nil
}

// JoinNames returns some names for people, separated by commas.
func JoinNames(all []BalancerName) string {
	names := make([]string, len(all))
	for i, n := range all {
		names[i] = n.String()
	}
	return strings.Join(names, ", ")
}

// Machines has the files of the load balancers, by the names of their machines. A reader adds all that it knows of, and then shortens the
// names. A name that nobody has shortened has its file.
type Machines map[string][]string

// Add notes a load balancer, unless it has ended.
func (all Machines) Add(machine, config string, hasEnded bool) {
	if !hasEnded && !slices.Contains(all[machine], config) {
		all[machine] = append(all[machine], config)
	}
}

func (all Machines) isAlone(machine, config string) bool {
	return !slices.ContainsFunc(all[machine], func(other string) bool { return other != config })
}

// Shorten has a report name its load balancer without the file, if its machine has no other.
func (all Machines) Shorten(r *Report) { r.isAlone = all.isAlone(r.Name, r.Config) }

// ShortenMember is [Machines.Shorten] for a member.
func (all Machines) ShortenMember(m *Member) { m.isAlone = all.isAlone(m.Name, m.Config) }

// ShortenText is [Machines.Shorten] for the names in a sentence that a node has written.
func (all Machines) ShortenText(sentence string) string {
	words := strings.Split(sentence, " ")
	for i := 1; i < len(words); i++ {
		configs := all[words[i-1]]
		file := strings.TrimRight(words[i], ":,")
		if len(configs) == 1 && file == filepath.Base(configs[0]) {
			words[i-1] += strings.TrimPrefix(words[i], file)
			words = slices.Delete(words, i, i+1)
		}
	}
	return strings.Join(words, " ")
}

// ShortenNames is [Machines.Shorten] for all reports and members of the roll, and for further copies of its members.
func (roll Roll[R]) ShortenNames(copies ...[]Member) {
	all := Machines{}
	for _, m := range roll.Members {
		all.Add(m.Name, m.Config, m.Ended)
	}
	for _, r := range roll.Reports {
		h := r.Head()
		all.Add(h.Name, h.Config, slices.ContainsFunc(roll.Members, func(m Member) bool { return m.Ended && h.IsFrom(m) }))
	}
	for _, members := range append(copies, roll.Members, roll.Silent, roll.Others) {
		for i := range members {
			all.ShortenMember(&members[i])
		}
	}
	for i := range roll.Reports {
		if r, embeds := any(&roll.Reports[i]).(interface{ shorten(all Machines) }); embeds {
			r.shorten(all)
		}
	}
}

func (h *Header) shorten(all Machines) { h.isAlone = all.isAlone(h.Name, h.Config) }

// BlankReport returns a report that only names a member.
func BlankReport(m Member) Report { return Report{Name: m.Name, Config: m.Config, isAlone: m.isAlone} }
