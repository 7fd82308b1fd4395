package gossip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	gometrics "github.com/hashicorp/go-metrics"
	"github.com/hashicorp/memberlist"
)

const (
	// leaveTimeout bounds the time that a node takes to leave: telling the others and
	// memberlist's own leave.
	leaveTimeout = 2 * time.Second
	// metaTimeout bounds the wait until a new meta is sent.
	metaTimeout = 600 * time.Millisecond
	// pruneEvery is how often members that are gone are checked.
	pruneEvery = time.Minute
	// handoffDepth is how many messages memberlist queues between two of its goroutines.
	handoffDepth = 4096
)

// Node is one node of the cluster. All methods may be called concurrently.
//
// A node has one goroutine each that follows memberlist's callbacks, follows the state's changes,
// requests repair, requests relays, joins and reads the key file. For each peer one goroutine sends to it and
// another applies what it sent. Short ones send requests and answers.
type Node struct {
	cfg            Config
	log            *slog.Logger
	state          State
	author         uint64
	addr           string
	list           *memberlist.Memberlist
	transport      *transport
	keys           *keys // nil without a key file
	logWriter      *logWriter
	incoming       *incoming
	table          *table
	peers          peers
	unknownSenders *inbox // messages of authors that are not members
	ready          *readiness
	repair         *repair
	server         *server
	joiner         *joiner
	logLimit       *logLimiter // of errors
	counters       counters
	memberlist     memberlistCounters // what memberlist counts
	labels         []gometrics.Label
	tasks          tasks
	fatal          chan error // one slot: ends Run

	hasOldPeers  atomic.Bool // a member of an earlier release would misread the cluster's id
	hasMetSeeds  atomic.Bool // it has had the state of a peer, or knows that its seeds name no other node
	replays      *replayGuard
	number       atomic.Uint64 // of the latest numbered message
	tag          atomic.Uint32
	leaving      atomic.Bool
	metaChanged  chan struct{} // one slot: the others do not have the latest meta
	updatingMeta chan struct{} // one slot, full while memberlist sends the meta

	nameCheckMu sync.Mutex // held for the time of one operation on memory
	nameCheck   nameCheck
}

// New checks the configuration, reads the key file and listens. What arrives before
// [Node.Run] is not answered. A node that is not run has to be closed.
func New(cfg Config) (*Node, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	cfg.setDefaults()
	n := newNode(cfg)
	if cfg.KeyFile != "" {
		k, err := openKeys(cfg.KeyFile, cfg.Log)
		if err != nil {
			return nil, fmt.Errorf("gossip: %w", err)
		}
		n.keys = k
	}
	known, err := openPeersFile(cfg.PeersFile, cfg.Log, time.Now())
	if err != nil {
		return nil, fmt.Errorf("gossip: peers file: %w", err)
	}
	known.keepsID = cfg.PeersFile != "" || cfg.ClusterID != ""
	if cfg.NeedsPeer {
		known.clusterID = 0 // the node takes that of its peers, as everything else
	}
	n.joiner = newJoiner(n, known)
	n.incoming.known, n.incoming.taken = known, n.metaChanged
	n.table.load(known.members)
	if err := n.open(); err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	return n, nil
}

// newNode returns a node that has opened nothing.
func newNode(cfg Config) *Node {
	n := &Node{
		cfg: cfg, log: cfg.Log, state: cfg.State, author: cfg.State.Author(),
		incoming: newIncoming(cfg.Name), table: newTable(cfg.Name),
		unknownSenders: newInbox(), ready: newReadiness(),
		logLimit:    newLogLimiter(1),
		fatal:       make(chan error, 1),
		metaChanged: make(chan struct{}, 1), updatingMeta: make(chan struct{}, 1),
	}
	n.logWriter = newLogWriter(cfg.Log, n.incoming)
	n.repair, n.server = newRepair(n), newServer(n)
	n.replays = newReplayGuard()
	n.tag.Store(uint32(cfg.Tag))
	return n
}

// open listens and creates memberlist.
func (n *Node) open() error {
	bind, err := n.bind()
	if err != nil {
		return err
	}
	n.transport = newTransport(bind.transport, n.table.hasIP)
	n.labels = metricsSink.add(&n.memberlist)
	list, err := memberlist.Create(n.memberlistConfig(bind))
	if err != nil {
		metricsSink.remove(n.labels)
		return errors.Join(err, n.transport.Shutdown())
	}
	n.list = list
	n.addr = list.LocalNode().Address()
	if n.keys == nil && !bind.loopback {
		n.log.Warn("gossip is not encrypted: anyone who can reach the port can read and write all data", "addr", n.addr)
	}
	return nil
}

// memberlistConfig returns memberlist's settings: those for a local network, with the delegates,
// and without compression, which costs more than it saves.
func (n *Node) memberlistConfig(b binding) *memberlist.Config {
	c := memberlist.DefaultLANConfig()
	c.Name, c.Label = n.cfg.Name, n.cfg.Cluster
	c.Transport = n.transport
	c.BindAddr, c.BindPort = b.host, b.port
	c.AdvertiseAddr, c.AdvertisePort = b.advertiseHost, b.advertisePort
	c.EnableCompression = false
	c.UDPBufferSize = maxPayload
	c.HandoffQueueDepth = handoffDepth
	c.DeadNodeReclaimTime = reclaimAfter
	c.Delegate = delegate{n}
	c.Events, c.Alive, c.Merge, c.Conflict, c.Ping = n.incoming, n.incoming, n.incoming, n.incoming, n.incoming
	c.Logger = n.logWriter.logger()
	c.MetricLabels = n.labels
	if n.keys != nil {
		c.Keyring = n.keys.ring
	}
	return c
}

// Addr returns the address the others reach this node at, HOST:PORT.
func (n *Node) Addr() string { return n.addr }

// Members returns all members, own node included, sorted by name. Those that left are among them for some
// minutes. Those that died are until they come back or [Node.Forget] is called, for a week at most, also
// when this node starts again.
func (n *Node) Members() []Member { return n.table.list() }

// Forget removes a member that is gone from this node's list. It reports false if there is none of that
// name, or if it is alive.
func (n *Node) Forget(name string) bool {
	addr, ok := n.table.forget(name)
	if ok {
		n.joiner.peersFile.forget(addr)
		n.log.Info("member removed", "name", name, "addr", addr)
	}
	return ok
}

// SetTag changes the tag that the others see for this node.
func (n *Node) SetTag(tag uint8) {
	n.tag.Store(uint32(tag))
	fill(n.metaChanged)
}

// meta returns what this node tells about itself.
func (n *Node) meta() meta {
	m := meta{
		author: n.author, tag: uint8(n.tag.Load()), numbered: true, relays: true,
		leaving: n.leaving.Load(), urls: n.cfg.ClientURLs,
	}
	if !n.hasOldPeers.Load() {
		m.clusterID = n.joiner.peersFile.shownClusterID()
	}
	return m
}

// Run joins the cluster and replicates until the context ends. Then it leaves, which takes about
// two seconds, and returns nil. It returns earlier only with [ErrNameTaken]. A node runs once.
func (n *Node) Run(ctx context.Context) error {
	inner, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	n.ready.start(time.Now())
	if len(n.cfg.Seeds) == 0 && n.joiner.peersFile.isEmpty() {
		n.becomeReady("no seeds configured")
	}
	if !n.tasks.open(inner) {
		return errors.New("gossip: the node was already started or is closed")
	}
	for _, task := range n.loops() {
		n.tasks.run(task)
	}
	var err error
	select {
	case <-ctx.Done():
		n.leave()
	case err = <-n.fatal: // without leaving: the others would remove the node that keeps the name
	}
	n.logWriter.quiet.Store(true)
	n.tasks.close()
	cancel()
	err = errors.Join(err, n.list.Shutdown())
	n.tasks.wait()
	metricsSink.remove(n.labels)
	n.joiner.peersFile.save(n.table.list())
	return err
}

// loops returns the tasks that run as long as the node.
func (n *Node) loops() []func(context.Context) {
	tasks := []func(context.Context){
		n.followMembers, n.followChanges, n.followMeta, n.repair.run, n.relayStalled, n.joiner.run, n.followClock,
		func(ctx context.Context) { n.unknownSenders.run(ctx, nil, n.handle) },
	}
	if n.keys != nil {
		tasks = append(tasks, func(ctx context.Context) { n.keys.run(ctx, n.cfg.KeyInterval) })
	}
	return tasks
}

// leave tells the others that this node leaves.
func (n *Node) leave() {
	n.leaving.Store(true)
	begin := time.Now()
	n.updateMeta()
	n.pushMeta()
	if err := n.list.Leave(max(leaveTimeout-time.Since(begin), metaTimeout)); err != nil { // 0 or less would mean no timeout
		n.log.Debug("left the cluster without an acknowledgement", "error", err)
	}
}

// pushMeta sends the meta to each peer by a push/pull, and waits up to metaTimeout for that. Gossip alone
// can miss a peer, which would then take the leave for a death.
func (n *Node) pushMeta() {
	peers := n.peers.list()
	done := make(chan struct{}, len(peers))
	for _, p := range peers {
		go func() { // not a task: Run must not wait for the dial to an unreachable peer
			_, _ = n.list.Join([]string{p.node.Address()}) // if it fails, gossip may still reach the peer
			done <- struct{}{}
		}()
	}
	timeout := time.After(metaTimeout)
	for range peers {
		select {
		case <-done:
		case <-timeout:
			return
		}
	}
}

// Close ends a node that is not run. After Run it does nothing.
func (n *Node) Close() error {
	n.tasks.close()
	n.logWriter.quiet.Store(true)
	defer metricsSink.remove(n.labels)
	return n.list.Shutdown()
}

// fail ends Run with an error.
func (n *Node) fail(err error) {
	select {
	case n.fatal <- err:
	default:
	}
}

// updateMeta makes memberlist send the current meta to the others.
func (n *Node) updateMeta() {
	n.updatingMeta <- struct{}{} // a channel and not a mutex, because it is held for up to metaTimeout
	defer func() { <-n.updatingMeta }()
	if err := n.list.UpdateNode(metaTimeout); err != nil {
		n.log.Debug("node metadata has not reached all members yet", "error", err)
	}
}

// followMeta sends each new meta to the others.
func (n *Node) followMeta(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.metaChanged:
			if !n.leaving.Load() {
				n.updateMeta()
			}
		}
	}
}

// followChanges wakes the senders when the state has changes for peers.
func (n *Node) followChanges(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-n.state.PendingChanges():
			n.wakeSenders()
		}
	}
}

// wakeSenders wakes all goroutines that send changes.
func (n *Node) wakeSenders() {
	for _, p := range n.peers.list() {
		fill(p.wake)
	}
}

// logError logs an unexpected error, at most once a minute for each kind.
func (n *Node) logError(what string, err error) {
	if suppressed, ok := n.logLimit.pass(what, time.Now()); ok {
		n.log.Error("gossip error; continuing", "what", what, "error", err, "suppressed", suppressed)
	}
}
