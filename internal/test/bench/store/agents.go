package store

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"rollcall/internal/register/agent"
	"rollcall/internal/test/bench/measure"
)

const (
	nameAgents = "registry register"
	nameLoops  = "curl in a loop"

	// agentTTL makes a heartbeat each five seconds, as the documents have it.
	agentTTL      = 15 * time.Second
	agentInterval = agentTTL / 3
	// agentAge is when an agent's memory is read.
	agentAge = time.Minute
)

// runAgents is the row of hosts that run "registry register", beside as many that call curl in a loop. What hosts do costs the registry
// the same, and an agent costs its host little.
func (b *bench) runAgents(ctx context.Context, report *measure.Report) error {
	s, err := b.start(ctx, b.memoryOnlyLauncher())
	if err != nil {
		return err
	}
	defer s.stop()
	turn := func(host func(ctx context.Context, s *server, i int) error) func(context.Context, int) (measure.Turn, error) {
		return func(ctx context.Context, _ int) (measure.Turn, error) { return b.heartbeatTurn(ctx, s, host) }
	}
	rounds := measure.Rounds{
		Row: "agents", Work: fmt.Sprintf("%d hosts send heartbeats", b.agents), Columns: []string{perSecond, perRequest},
		Systems: []measure.System{{Name: nameAgents, Turn: turn(runAgent)}, {Name: nameLoops, Turn: turn(runLoop)}},
	}
	if err := rounds.Run(ctx, b.Bench, b.rounds); err != nil {
		return err
	}
	report.Track(perRequest, measure.Median(rounds.Of(nameAgents, perRequest)), 0)
	ratios := rounds.Ratios(nameAgents, nameLoops, perRequest)
	report.Figures.Add(slices.Concat([]string{rounds.Work, nameLoops, perRequest}, measure.AtMost(1.05).Judge(ratios), []string{""})...)
	report.Details = append(report.Details, rounds.Medians())
	return b.oneAgent(ctx, s, report)
}

// heartbeatTurn runs hosts until all have registered, and then counts for some time.
func (b *bench) heartbeatTurn(ctx context.Context, s *server, host func(ctx context.Context, s *server, i int) error) (measure.Turn, error) {
	hosts, end := context.WithCancelCause(ctx)
	var group sync.WaitGroup
	defer group.Wait()
	defer end(agent.ErrLeaveEntry)
	for i := range b.agents {
		group.Go(func() {
			if measure.Pause(hosts, rand.N(agentInterval)) != nil {
				return
			}
			if err := host(hosts, s, i); err != nil && hosts.Err() == nil {
				end(err)
			}
		})
	}
	if err := measure.Pause(hosts, 2*agentInterval); err != nil {
		return nil, context.Cause(hosts)
	}
	requests := func() (float64, error) { return s.metric(ctx, "rollcall_http_requests_total") }
	grown, err := measure.During(func() error { return measure.Pause(hosts, b.duration) }, s.CPU, requests)
	if err != nil {
		return nil, err
	}
	return measure.Turn{perSecond: grown[1] / b.duration.Seconds(), perRequest: 1e6 * grown[0] / grown[1]}, nil
}

func agentSettings(s *server, i int) agent.Settings {
	settings := agent.Defaults()
	settings.Endpoints, settings.Key, settings.Value, settings.TTL = []string{"http://" + s.client}, fmt.Sprintf("/agents/fe%d", i), "10.0.1.1:8080", agentTTL
	return settings
}

func runAgent(ctx context.Context, s *server, i int) error {
	service, err := agent.New(agentSettings(s, i), slog.New(slog.DiscardHandler))
	if err == nil {
		service.Run(ctx, ctx)
	}
	return err
}

// runLoop sends what curl sends, each time on a new connection.
func runLoop(ctx context.Context, s *server, i int) error {
	form := fmt.Sprintf("value=10.0.1.1:8080&ttl=%d", int(agentTTL.Seconds()))
	text := fmt.Sprintf("PUT /v2/keys/agents/fe%d HTTP/1.1\r\nHost: %s\r\nUser-Agent: curl/7.88.1\r\nAccept: */*\r\n"+
		"Content-Length: %d\r\nContent-Type: application/x-www-form-urlencoded\r\n\r\n%s", i, s.client, len(form), form)
	for {
		if err := sendText(ctx, s.client, text); err != nil {
			return err
		}
		if err := measure.Pause(ctx, agentInterval*9/10); err != nil { // An agent's heartbeats come up to a fifth early.
			return err
		}
	}
}

func sendText(ctx context.Context, address, text string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // The answer is here.
	if _, err := io.WriteString(conn, text); err != nil {
		return err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }() // It has been read.
	_, err = io.Copy(io.Discard, resp.Body)
	return err
}

// oneAgent starts an agent as a process, with a check, and reports what it costs its host.
func (b *bench) oneAgent(ctx context.Context, s *server, report *measure.Report) error {
	p, err := measure.Start(ctx, nameAgents, b.Dir+"/agent.log", b.Registry, "register", "--endpoints=http://"+s.client, "--key=/agents/one",
		"--value=10.0.1.1:8080", "--ttl="+agentTTL.String(), "--check=http://"+s.client+"/livez")
	if err != nil {
		return err
	}
	defer p.Kill()
	if err := measure.Pause(ctx, agentAge/2); err != nil {
		return err
	}
	cpu, err := measure.During(func() error { return measure.Pause(ctx, agentAge/2) }, p.CPU)
	if err != nil {
		return err
	}
	private, err := p.PrivateMemory()
	if err != nil {
		return p.Explain(err)
	}
	add := func(figure string, target measure.Target, value float64) {
		report.Track("an agent: "+figure, value, 0)
		report.Figures.Add(slices.Concat([]string{"an agent's process, with a check each 2 s", "none", figure}, target.Judge([]float64{value}), []string{""})...)
	}
	add("private MB after a minute", measure.AtMost(15), private/1e6)
	add("% of a core", measure.AtMost(0.5), 100*cpu[0]/(agentAge/2).Seconds())
	return nil
}
