package compare

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"syscall"
	"time"

	"rollcall/internal/test/bench/measure"
)

// The figures of a storm. A time is NaN if its end has not come.
const (
	untilReady   = "until the nodes are ready, s"
	untilCalm    = "until calm, s"
	liveExpired  = "live hosts that expired"
	drainTime    = "an operator's drain, s"
	deadHostTime = "until a dead host expires, s"
	connections  = "connections for each host"
	stormCPU     = "the nodes' extra CPU for each host, ms"
	calmCPU      = "a calm node's CPU, % of a core"
	calmMemory   = "the nodes' memory for each host, kB"
	peakMemory   = "the same at its peak, kB"
)

const deadHostLimit = 150 * time.Second

var (
	stormFigures = []string{
		untilReady, untilCalm, liveExpired, drainTime, deadHostTime, connections, stormCPU, calmCPU, calmMemory, peakMemory,
	}
	// stormLimits fail the run if this tree misses one.
	stormLimits = map[string]measure.Target{
		untilCalm:    measure.AtMost(30),
		liveExpired:  measure.AtMost(0),
		drainTime:    measure.AtMost(5),
		deadHostTime: measure.AtMost(deadHostLimit.Seconds()),
	}
	stormMemoryGoal = measure.AtMost(0.6)
)

// The sides of a storm: this tree, the release, and the release's agents at this tree's nodes.
const treeSide, releaseSide, mixedSide = "tree", "release", "mixed"

// A stormEvent disturbs the nodes, and returns when they may recover.
type stormEvent struct {
	name     string
	factor   float64 // A node may use this many times its calm CPU.
	happen   func(*stormSite, context.Context) error
	isShared bool // The crowd reaches the nodes at one address, as with a Kubernetes Service.
}

var stormEvents = []stormEvent{
	{name: "restart", factor: 3, happen: (*stormSite).restart},
	{name: "pause", factor: 3, happen: (*stormSite).pause},
	{name: "kill", factor: 2.5, happen: (*stormSite).kill},
	{name: "starve", factor: 3, happen: (*stormSite).starve},
	{name: "shared-restart", factor: 3, happen: (*stormSite).restart, isShared: true},
	{name: "shared-pause", factor: 3, happen: (*stormSite).pause, isShared: true},
}

type stormBench struct {
	*measure.Bench
	sides  *regexp.Regexp
	hosts  int
	factor float64 // 0 is that of each event
}

// Storm is the suite in which all hosts reconnect to nodes that have little CPU to spare. It is a scale model of 5,000 hosts.
func Storm(b *measure.Bench) measure.Suite {
	b.Others = 100 // The cgroups keep other work out of the result.
	storm := &stormBench{Bench: b, sides: regexp.MustCompile("")}
	suite := measure.Suite{
		Flags: func(fs *flag.FlagSet) {
			fs.TextVar(storm.sides, "sides", storm.sides, "`regexp` that selects among tree, release and mixed (its agents at this tree's nodes)")
			fs.IntVar(&storm.hosts, "hosts", 300, "`number` of joined hosts")
			fs.Float64Var(&storm.factor, "factor", 0, "cap each node at this `multiple` of its calm CPU (default 3, and 2.5 for kill)")
		},
		Check:           storm.check,
		Head:            []string{"row", "figure", "this tree", "release", "release's agents", "limit", "verdict"},
		ComparesRelease: true,
	}
	for _, event := range stormEvents {
		run := func(ctx context.Context, report *measure.Report) error { return storm.run(ctx, event, report) }
		suite.Rows = append(suite.Rows, measure.Row{Name: event.name, Run: run})
	}
	return suite
}

// programs returns those of the nodes and the agents for a side. It reports whether that side runs.
func (b *stormBench) programs(side string) (nodes, agents string, runs bool) {
	nodes = b.Registry
	agents = b.Release
	switch side {
	case treeSide:
		agents = b.Registry
	case releaseSide:
		nodes = b.Release
	}
	return nodes, agents, agents != "" && b.sides.MatchString(side)
}

func (b *stormBench) check() error {
	if b.hosts < entriesPerAgent || b.hosts > maxCrowd || b.factor < 0 {
		return fmt.Errorf("-hosts must be from %d to %d, and -factor must be positive", entriesPerAgent, maxCrowd)
	}
	for _, side := range []string{treeSide, releaseSide, mixedSide} {
		if _, _, runs := b.programs(side); runs {
			return checkNetwork()
		}
	}
	return errors.New("-sides selects nothing: it takes tree, and with -release also release and mixed")
}

func (b *stormBench) run(ctx context.Context, event stormEvent, report *measure.Report) error {
	event.factor = cmp.Or(b.factor, event.factor)
	turns := map[string]measure.Turn{}
	for _, side := range []string{treeSide, releaseSide, mixedSide} {
		nodes, agents, runs := b.programs(side)
		if !runs {
			continue
		}
		s := &stormSite{site: &site{net: "127.10", program: nodes, crowdSize: b.hosts}, agentProgram: agents}
		if err := s.play(ctx, b.Dir, event); err != nil {
			return fmt.Errorf("%s: %w", side, err)
		}
		b.Say("%s: %s: %s: %s", event.name, side, untilCalm, measure.Number(s.figures[untilCalm]))
		turns[side] = s.figures
	}
	reportStorm(report, fmt.Sprintf("%s, %g × CPU", event.name, event.factor), turns)
	return nil
}

// reportStorm judges only this tree.
func reportStorm(report *measure.Report, row string, turns map[string]measure.Turn) {
	cell := func(side, figure string) string {
		if turns[side] == nil {
			return ""
		}
		return measure.Number(turns[side][figure])
	}
	tree := turns[treeSide]
	for _, figure := range stormFigures {
		limit := stormLimits[figure]
		verdict := ""
		if tree != nil {
			verdict = limit.Verdict(tree[figure])
		}
		report.Figures.Add(row, figure, cell(treeSide, figure), cell(releaseSide, figure), cell(mixedSide, figure), limit.String(), verdict)
		if tree != nil && limit.IsMissed(tree[figure]) {
			report.Fail(fmt.Errorf("%s: %s: %s, and the limit is %s", row, figure, cell(treeSide, figure), limit))
		}
	}
	if tree != nil && turns[releaseSide] != nil {
		ratio := tree[calmMemory] / turns[releaseSide][calmMemory]
		report.Figures.Add(row, "memory against the release", measure.Number(ratio), "", "",
			stormMemoryGoal.String(), stormMemoryGoal.Verdict(ratio))
	}
}

func (s *stormSite) signalNodes(signal syscall.Signal) (err error) {
	for _, node := range s.nodes {
		err = errors.Join(err, node.Signal(signal))
	}
	return err
}

func (s *stormSite) restart(ctx context.Context) error {
	err := s.signalNodes(syscall.SIGTERM)
	for _, node := range s.nodes {
		node.Wait()
	}
	for _, node := range s.nodes {
		err = errors.Join(err, node.Restart(ctx))
	}
	return err
}

func (s *stormSite) pause(ctx context.Context) error {
	return errors.Join(s.signalNodes(syscall.SIGSTOP), measure.Pause(ctx, 20*time.Second), s.signalNodes(syscall.SIGCONT))
}

func (s *stormSite) kill(context.Context) error {
	s.nodes[2].Kill()
	s.nodes = s.nodes[:2]
	return nil
}

func (s *stormSite) starve(ctx context.Context) error {
	return errors.Join(s.limitNodes(s.calmCores/2), measure.Pause(ctx, 30*time.Second))
}
