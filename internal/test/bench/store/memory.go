package store

import (
	"context"
	"fmt"
	"time"

	"rollcall/internal/test/bench/measure"
)

const (
	// maxMemoryRounds bounds the rounds of the memory rows: they are slow, and sizes hardly vary.
	maxMemoryRounds = 2
	// memorySettle is how long a server is left alone after it was filled, before its first reading.
	memorySettle = 10 * time.Second
	// memoryIdle is the time from the last write of all to the second reading. Go collects garbage at least each two
	// minutes, and then gives memory back slowly; servers that made more garbage gain more by it.
	memoryIdle = 150 * time.Second
	// shortLog is the etcd setting of nameEtcdShort: by default etcd keeps up to 100,000 writes in memory, its log, beside
	// the keys themselves. It kept 10,000 before version 3.2.
	shortLog = "--snapshot-count=10000"
)

// The figures of the memory rows, each the growth since the start.
const (
	peak    = "bytes/key at the peak"
	settled = "bytes/key after 10 s"
	idle    = "bytes/key after 150 s idle"
)

// memoryRow fills fresh servers with keys: names of 20 bytes, values of 10. ttl is added to each request.
func (b *bench) memoryRow(name, title, ttl string) measure.Row {
	key := func(i int) request {
		return putRequest(fmt.Sprintf("/v2/keys/memory/host-%015d", i), fmt.Sprintf("value=%010d%s", i, ttl))
	}
	return measure.Row{Name: name, Run: func(ctx context.Context, report *measure.Report) error {
		rounds := measure.Rounds{
			Row: name, Work: fmt.Sprintf("%s, %d keys of 20+10 bytes", title, b.keys),
			Columns: []string{peak, settled, idle},
		}
		// Where there is a tmpfs, etcd's data is there: it is no part of the resident set, and filling is faster.
		etcd := b.etcdLaunchers()
		parent := etcd[len(etcd)-1].parent
		launchers := append(b.ourLaunchers(), b.etcdLauncher(nameEtcd, parent), b.etcdLauncher(nameEtcdShort, parent, shortLog))
		for _, l := range launchers {
			rounds.Systems = append(rounds.Systems, measure.System{Name: l.name})
		}
		for range min(b.rounds, maxMemoryRounds) {
			if err := b.fillRound(ctx, &rounds, launchers, key); err != nil {
				return err
			}
		}
		for _, l := range launchers[len(b.ourLaunchers()):] {
			compare(report, &rounds, l.name, settled, measure.AtMost(0.35), "")
			compare(report, &rounds, l.name, idle, measure.AtMost(0.35), "")
		}
		report.Details = append(report.Details, rounds.Medians())
		return measure.Comparison{
			Rounds:   &rounds,
			Figures:  []measure.Figure{{Name: settled}, {Name: idle}},
			AddRound: func(pair *measure.Rounds, _ int) error { return b.fillRound(ctx, pair, b.ourLaunchers(), key) },
		}.Run(report)
	}}
}

// fillRound fills the servers one after the other, and leaves them alone together.
func (b *bench) fillRound(ctx context.Context, rounds *measure.Rounds, launchers []launcher, key func(int) request) error {
	var filled cluster
	defer filled.stop()
	turns, empty := make([]measure.Turn, len(launchers)), make([]float64, len(launchers))
	for i, l := range launchers {
		s, err := b.start(ctx, l)
		if err != nil {
			return err
		}
		filled.servers = append(filled.servers, s)
		if empty[i], _, err = s.Memory(); err != nil {
			return err
		}
		if err := fill(ctx, []*server{s}, b.keys, key); err != nil {
			return err
		}
		if err := checkSome(ctx, s, b.keys, key); err != nil {
			return err
		}
		if err := measure.Pause(ctx, memorySettle); err != nil {
			return err
		}
		now, most, err := s.Memory()
		if err != nil {
			return err
		}
		turns[i] = measure.Turn{
			peak: (most - empty[i]) / float64(b.keys), settled: (now - empty[i]) / float64(b.keys),
		}
	}
	if err := measure.Pause(ctx, memoryIdle); err != nil {
		return err
	}
	for i, s := range filled.servers {
		now, _, err := s.Memory()
		if err != nil {
			return err
		}
		turns[i][idle] = (now - empty[i]) / float64(b.keys)
		rounds.Add(s.launcher.name, turns[i])
	}
	return nil
}
