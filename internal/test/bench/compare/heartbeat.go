package compare

import (
	"context"
	"flag"
	"fmt"
	"time"

	"rollcall/internal/test/bench/measure"
)

// The goals for a joined host's heartbeat, with its share of all else that nodes and agents do.
var (
	heartbeatRatioGoal = measure.AtMost(2.0)
	heartbeatBytesGoal = measure.AtMost(900)
)

// Heartbeat is the suite that compares what joined hosts cost three nodes with what their heartbeats cost three bare TLS servers.
func Heartbeat(b *measure.Bench) measure.Suite {
	s := &site{net: "127.10"}
	run := func(ctx context.Context, report *measure.Report) error {
		ctx, cancel := context.WithCancel(ctx)
		defer s.stop()
		defer cancel()
		s.program = b.Registry
		if err := s.start(ctx, b.Dir, kinds[0]); err != nil {
			return err
		}
		return s.heartbeatCost(ctx, b, report)
	}
	return measure.Suite{
		Flags: func(fs *flag.FlagSet) { fs.IntVar(&s.crowdSize, "hosts", 1500, "`number` of joined hosts") },
		Check: checkNetwork,
		Head:  []string{"for each heartbeat", "measured", "goal", "verdict"},
		Rows:  []measure.Row{{Name: "heartbeat", Run: run}},
	}
}

// heartbeatCost measures the CPU time of both sides simultaneously, so that the machine's speed cancels out. They share the loopback, so it
// counts the bytes afterwards, without the bare side.
func (s *site) heartbeatCost(ctx context.Context, b *measure.Bench, report *measure.Report) error {
	bareCtx, stopBare := context.WithCancel(ctx)
	defer stopBare()
	var bare bareSide
	if err := bare.start(bareCtx, s); err != nil {
		return err
	}
	return s.withCrowd(ctx, func() error {
		b.Say("measuring with %d hosts", s.crowdSize)
		used, err := s.perHeartbeat(ctx, cpuOf(s.nodes...), cpuOf(bare.servers...), bare.answered)
		if err != nil {
			return err
		}
		stopBare()
		bare.clients.Wait()
		sent, err := s.perHeartbeat(ctx, loopbackBytes)
		if err != nil {
			return err
		}
		add := func(name string, figure float64, goal measure.Target) {
			report.Figures.Add(name, measure.Number(figure), goal.String(), goal.Verdict(figure))
		}
		nodeCPU := used[0]
		bareCPU := used[1] / used[2]
		add("a node's CPU, µs", nodeCPU*1e6, measure.Target{})
		add("a bare TLS server's CPU, µs", bareCPU*1e6, measure.Target{})
		add("their ratio", nodeCPU/bareCPU, heartbeatRatioGoal)
		add("bytes on the wire", sent[0], heartbeatBytesGoal)
		return nil
	})
}

// perHeartbeat returns by how much counters grow for each heartbeat that the nodes accept. It takes a whole period of check-ins.
func (s *site) perHeartbeat(ctx context.Context, counters ...func() (float64, error)) ([]float64, error) {
	before, err := s.acceptedHeartbeats(ctx)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	grown, err := measure.During(func() error { return measure.Pause(ctx, meanCheckInPeriod) }, counters...)
	if err != nil {
		return nil, err
	}
	after, err := s.acceptedHeartbeats(ctx)
	if err != nil {
		return nil, err
	}
	rate := (after - before) / time.Since(began).Seconds() // The scrapes take time, too.
	if least := float64(s.crowdSize) / (ttl / 3).Seconds(); rate < least {
		return nil, fmt.Errorf("the nodes accept %.0f heartbeats per second, and the hosts should send at least %.0f", rate, least)
	}
	for i := range grown {
		grown[i] /= rate * meanCheckInPeriod.Seconds()
	}
	return grown, nil
}

func (s *site) acceptedHeartbeats(ctx context.Context) (sum float64, _ error) {
	for _, node := range s.cluster.Endpoints() {
		text, err := s.scrape(ctx, node)
		if err != nil {
			return 0, err
		}
		count, err := measure.Metric(text, `rollcall_http_requests_total{code="200",method="PUT",route="/v2/keys/*"`)
		if err != nil {
			return 0, err
		}
		sum += count
	}
	return sum, nil
}
