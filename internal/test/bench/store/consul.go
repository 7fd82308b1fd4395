package store

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path"

	"rollcall/internal/test/bench/measure"
)

const nameConsul = "consul"

// A sameWork is what a registry node and Consul both do, each in its own API.
type sameWork struct {
	title  string
	ours   func(i int) request
	theirs func(i int) request
}

// sameWorks are about directorySize hosts, which are registered in both.
func sameWorks() []sameWork {
	return []sameWork{
		{"heartbeat, a passing TTL check in Consul", leased.put, func(i int) request {
			return putRequest("/v1/agent/check/pass/service:"+consulID(i), "")
		}},
		{"GET one key", func(i int) request { return getRequest("/v2/keys" + plain.key(i)) }, func(i int) request {
			return getRequest("/v1/kv" + plain.key(i))
		}},
		{"durable PUT", plain.put, putInConsul},
	}
}

func consulID(i int) string { return path.Base(leased.key(i)) }

func putInConsul(i int) request { return putRequest("/v1/kv"+plain.key(i), plain.value(i)) }

func registerInConsul(i int) request {
	return putRequest("/v1/agent/service/register", fmt.Sprintf(`{"Name":"frontends","ID":%q,"Address":%q,"Port":80,"Check":{"TTL":"1h"}}`,
		consulID(i), leased.value(i)))
}

// consulLauncher is one server with its data on disk.
func (b *bench) consulLauncher() launcher {
	return launcher{nameConsul, b.Dir, "/v1/kv/?keys=true&ready", func(s site, _ []site) []string {
		port := func(addr string) string { _, p, _ := net.SplitHostPort(addr); return p }
		return []string{
			b.consul, "agent", "-server", "-bootstrap-expect=1", "-data-dir", s.dir, "-node", s.name, "-bind=127.0.0.1", "-client=127.0.0.1",
			"-http-port=" + port(s.client), "-server-port=" + port(s.peer), "-serf-lan-port=" + port(s.pprof), "-serf-wan-port=-1", "-dns-port=-1",
			"-log-level=err",
		}
	}, nil}
}

// runConsul is the row against Consul.
func (b *bench) runConsul(ctx context.Context, report *measure.Report) error {
	if b.consul == "" {
		b.Say("consul: left out without -consul PATH")
		return nil
	}
	ours, err := b.start(ctx, b.registryLauncher())
	if err != nil {
		return err
	}
	defer ours.stop()
	theirs, err := b.start(ctx, b.consulLauncher())
	if err != nil {
		return err
	}
	defer theirs.stop()
	err = errors.Join(
		fill(ctx, []*server{ours}, directorySize, plain.put), fill(ctx, []*server{ours}, directorySize, leased.put),
		fill(ctx, []*server{theirs}, directorySize, putInConsul), fill(ctx, []*server{theirs}, directorySize, registerInConsul))
	if err != nil {
		return err
	}
	for _, w := range sameWorks() {
		rounds := measure.Rounds{Row: "consul", Work: w.title + ", 64 connections", Columns: []string{perSecond, perRequest}, Systems: []measure.System{
			b.consulSystem(ours, w.ours), b.consulSystem(theirs, w.theirs),
		}}
		if err := rounds.Run(ctx, b.Bench, b.rounds); err != nil {
			return err
		}
		cpu := "× " + measure.Number(measure.Median(rounds.Ratios(nameRegistry, nameConsul, perRequest)))
		compare(report, &rounds, nameConsul, perSecond, measure.Target{}, cpu)
		report.Details = append(report.Details, rounds.Medians())
	}
	return nil
}

func (b *bench) consulSystem(s *server, of func(i int) request) measure.System {
	load := wrkLoad{requests: make([]request, directorySize), connections: 64, threads: 2}
	for i := range load.requests {
		load.requests[i] = of(i)
	}
	return measure.System{Name: s.launcher.name, Turn: func(ctx context.Context, _ int) (measure.Turn, error) {
		_, turn, err := s.underLoad(func() (wrkResult, error) { return b.runWrk(ctx, s, load, b.duration) })
		return turn, err
	}}
}
