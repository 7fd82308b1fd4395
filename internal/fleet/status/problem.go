package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Health is the verdict on a service, a route or the whole cluster, and the severity of a problem.
type Health string

// The verdicts.
const (
	OK Health = "ok"
	// NoBalancer is that of a service or route that no load balancer follows. As a severity, it is a notice.
	NoBalancer Health = "no_balancer"
	Degraded   Health = "degraded"
	// Unknown means that something could not be checked, so an outage is possible.
	Unknown Health = "unknown"
	// Outage means that clients get no response.
	Outage Health = "outage"
)

// Rank orders verdicts; a greater one is worse.
func (h Health) Rank() int {
	return slices.Index([]Health{OK, NoBalancer, Degraded, Unknown, Outage}, h)
}

// IsWell reports whether nothing needs an operator.
func (h Health) IsWell() bool { return h.Rank() < Degraded.Rank() }

func (h Health) orWorse(other Health) Health {
	if other.Rank() > h.Rank() {
		return other
	}
	return h
}

// A Problem is something that hurts visitors or needs an operator now. It ends when that ends.
type Problem struct {
	Severity Health `json:"severity"`
	// Service is the prefix of the one that it is about, if any.
	Service string `json:"service,omitempty"`
	Text    string `json:"text"`
	// Action is what to do.
	Action string `json:"action"`

	// Kind says what it is about, and Subject which one; empty for several.
	Kind    Kind   `json:"-"`
	Subject string `json:"-"`

	brief  string // see [Problem.Headline]
	advice string // see [Problem.Advice]
	// These are for [Status.Incidents]. The rollback is the beginning of Action.
	origins  []origin
	isEffect bool
	rollback string
}

// Headline returns the text without the error messages of other programs.
func (p Problem) Headline() string { return cmp.Or(p.brief, p.Text) }

// Advice returns the action for people. It has a command also where the released text of Action has none.
func (p Problem) Advice() string { return cmp.Or(p.advice, p.Action) }

// Label returns the severity for people.
func (p Problem) Label() string {
	if p.Severity == notice {
		return "notice"
	}
	return string(p.Severity)
}

// A Kind is what a problem is about.
type Kind int

// The kinds, with their subjects.
const (
	OfCluster        Kind = iota
	OfNode                // its name
	OfSilentBalancer      // the key that says that it exists
	OfBalancer            // none
	OfService             // its prefix
	OfHost                // the key of the first one
	OfMissingHost         // the key of the first one
	OfRoute               // its name
	OfLostHosts           // the key of the first one; they were most of their service
	OfCertificate         // none
	OfToken               // none
	OfSite                // its name, if it has a route
	OfMachine             // none
)

// kindLabels are the names of the kinds in metrics.
var kindLabels = map[Kind]string{
	OfCluster: "cluster", OfNode: "node", OfService: "service", OfRoute: "route", OfCertificate: "certificate", OfToken: "token",
	OfBalancer: "balancer", OfSilentBalancer: "silent_balancer",
	OfHost: "host", OfMissingHost: "host", OfLostHosts: "lost_hosts",
	OfSite: "certificate", OfMachine: "host",
}

// Kinds returns all of them.
func Kinds() []Kind { return slices.Sorted(maps.Keys(kindLabels)) }

// String returns the kind's name in metrics. Some kinds share one.
func (k Kind) String() string { return kindLabels[k] }

const actionLbsync = `Run "registry lbsync status" on the load balancer.`

// adviseStart has the command that starts a unit on a machine.
func adviseStart(unit, machine string) string {
	return fmt.Sprintf(`Run "systemctl start %s" on %s, or start that machine.`, unit, machine)
}

func worst(problems []Problem) Health {
	health := OK
	for _, p := range problems {
		health = health.orWorse(p.Severity)
	}
	return health
}

// Some lists the first few names.
func Some[T ~string](names []T) string {
	const most = 3
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", Some(names[:most-1]), len(names)-most+1)
	}
	words := make([]string, len(names))
	for i, name := range names {
		words[i] = string(name)
	}
	return strings.Join(words, ", ")
}

// groups collects values by a key, and keeps the order of the keys.
type groups[K comparable, V any] struct {
	keys []K
	of   map[K][]V
}

func (g *groups[K, V]) add(key K, value V) {
	if g.of == nil {
		g.of = map[K][]V{}
	}
	if g.of[key] = append(g.of[key], value); len(g.of[key]) == 1 {
		g.keys = append(g.keys, key)
	}
}

func (g *groups[K, V]) all(yield func(K, []V) bool) {
	for _, key := range g.keys {
		if !yield(key, g.of[key]) {
			return
		}
	}
}
