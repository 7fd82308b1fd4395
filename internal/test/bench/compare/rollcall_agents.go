package compare

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"sync"

	"rollcall/internal/register/agent"
	"rollcall/internal/register/transport"
	"rollcall/registry/client"
)

// AgentsCommand is the first argument that makes this program run agents of the crowd.
const AgentsCommand = "agents"

// agentsPerProcess keeps garbage collections short. A long one delays all agents of its process, which then open new connections to probe
// the nodes. With thousands of agents, those handshakes overload the machine, and the process runs out of file descriptors.
const agentsPerProcess = 500

// A crowdHost has joined, and needs an agent.
type crowdHost struct {
	IP         string
	Key, Value string
	Endpoints  []string
	TLS        client.TLSFiles
}

// agentProcesses run the agents of the crowd. The zero value is ready for concurrent use.
type agentProcesses struct {
	mu     sync.Mutex // guards what follows
	agents int
	input  io.Writer // of the latest process
}

// add runs an agent for a host until ctx ends.
func (p *agentProcesses) add(ctx context.Context, h crowdHost) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.agents%agentsPerProcess == 0 {
		input, err := startAgentProcess(ctx)
		if err != nil {
			return err
		}
		p.input = input
	}
	p.agents++
	return json.NewEncoder(p.input).Encode(h)
}

func startAgentProcess(ctx context.Context) (input io.Writer, _ error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self, AgentsCommand)
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1") // Idle threads would spin on the cores that the nodes need.
	cmd.Stderr = os.Stderr
	input, err = cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	go func() { _ = cmd.Wait() }() // It prints its own errors.
	return input, nil
}

// Agents starts an agent for each host in a stream of JSON objects, and returns at the stream's end.
func Agents(ctx context.Context, hosts io.Reader) error {
	decoder := json.NewDecoder(hosts)
	for {
		var h crowdHost
		err := decoder.Decode(&h)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		go h.runAgent(ctx)
	}
}

// runAgent calls from the host's address, which is the only one that the access rules let it register.
func (h crowdHost) runAgent(ctx context.Context) {
	settings := agent.Defaults()
	settings.Endpoints = h.Endpoints
	settings.TLS = h.TLS
	settings.Key = h.Key
	settings.Value = h.Value
	settings.OutlivesAgent = true // The nodes end with the crowd.
	host := agent.Host{
		Load:        func() ([]agent.Settings, error) { return []agent.Settings{settings}, nil },
		Log:         slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
		Dial:        transport.Network(&net.TCPAddr{IP: net.ParseIP(h.IP)}),
		MetricsAddr: &net.TCPAddr{IP: net.IPv4zero, Port: 4003}, // Check-ins announce it. Nothing listens there.
	}
	if err := host.Run(ctx, ctx); err != nil {
		host.Log.Error("failed to start an agent", "error", err)
	}
}
