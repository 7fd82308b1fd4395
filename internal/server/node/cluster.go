package node

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync"
	"time"

	"rollcall/gossip"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// rejoinInterval is the longest time between two attempts to reach seeds and former peers. After a partition, nodes take this time and
// a round of repair to be equal again.
const rejoinInterval = 4 * time.Second

// cluster is a node's part in replication: it joins the store and the gossip.
type cluster struct {
	store   *registry.Store
	gossip  *gossip.Node
	data    *data // nil without a data directory
	log     *slog.Logger
	contact contact
}

// newCluster binds the port for the other nodes.
func newCluster(cfg Config, store *registry.Store, data *data, log *slog.Logger) (*cluster, error) {
	c := &cluster{store: store, data: data, log: log}
	g := gossip.Config{
		Name: cfg.Name, Cluster: cfg.Gossip.Cluster, ClusterID: cfg.Gossip.ClusterID, Listen: cfg.Gossip.Listen, Advertise: cfg.Gossip.Advertise,
		Seeds: cfg.Gossip.Join, KeyFile: cfg.Gossip.KeyFile, ClientURLs: cfg.Advertise, Tag: uint8(store.Tag()),
		RejoinInterval: rejoinInterval, State: store, Log: log, OnMembers: c.onMembers,
		Transport: cfg.Gossip.Transport, ClockSkew: cfg.Gossip.ClockSkew,
	}
	if data != nil {
		g.PeersFile = filepath.Join(data.dir, "peers")
		g.NeedsPeer = data.isResyncing()
	}
	var err error
	if c.gossip, err = gossip.New(g); err != nil {
		return nil, err
	}
	c.contact.start(store.Index(), c.gossip.Members)
	// The seeds from "registry join" and from the chart are nodes that exist. Other lists may name nodes that are yet to be installed.
	if seedsExist := cfg.CAKey != "" || cfg.Gossip.ClusterID != ""; seedsExist && store.Stats().Files == 0 {
		c.contact.lacksData = c.gossip.IsCutOffSinceStart
	}
	return c, nil
}

// run replicates until the context ends. If gossip ends earlier, the node stops.
func (c *cluster) run(ctx context.Context, stop func()) error {
	defer stop()
	ctx, cancel := context.WithCancel(ctx)
	var ticking sync.WaitGroup
	defer ticking.Wait()
	defer cancel()
	ticking.Go(func() { c.contact.run(ctx, c.gossip.Members) })
	return c.gossip.Run(ctx)
}

// serve adds the cluster to the API. Until the node has the state of the others, the API refuses requests for keys.
func (c *cluster) serve(o *httpapi.Options) {
	o.PeerURLs = []string{"http://" + c.gossip.Addr()}
	o.Members = c.others
	o.Refuse = c.gossip.Ready
	o.Ready = append(o.Ready, httpapi.Check{Name: "sync", Fail: c.gossip.Ready}, httpapi.Check{Name: "clock", Fail: c.clock})
}

// clock returns what is wrong with this machine's clock once the node has started. Before that, the check of the sync does.
func (c *cluster) clock() error {
	if c.gossip.Ready() == nil {
		return c.gossip.Clock()
	}
	return nil
}

// others returns the other nodes, those that are alive first. Nodes that have died are among them: a client that has once synchronised
// with this list must find them when they are back. Nodes that have left are not.
func (c *cluster) others() []httpapi.Member {
	var alive, missing []httpapi.Member
	for _, m := range c.gossip.Members() {
		other := httpapi.Member{Name: m.Name, ClientURLs: m.ClientURLs, PeerURLs: []string{"http://" + m.Addr}}
		switch {
		case m.Self || m.Status == gossip.Left:
		case m.Status == gossip.Dead:
			other.MissingSince = m.Since.UTC().Truncate(time.Second)
			missing = append(missing, other)
		default:
			alive = append(alive, other)
		}
	}
	return append(alive, missing...)
}

func (c *cluster) onMembers(members []gossip.Member) {
	c.contact.see(c.gossip.Members)
	c.avoidTagClash(members)
}

// avoidTagClash gives the indexes of each node a tag of their own: if two nodes have the same tag, the younger takes a higher one. If no tag
// is left, a client that changes between these two nodes may miss that it must list again.
func (c *cluster) avoidTagClash(members []gossip.Member) {
	taken := make(map[uint64]bool)
	clash := false
	for _, m := range members {
		if m.Self || m.Status == gossip.Dead || m.Status == gossip.Left {
			continue
		}
		taken[uint64(m.Tag)] = true
		clash = clash || uint64(m.Tag) == c.store.Tag() && m.Author < c.store.Author()
	}
	if !clash {
		return
	}
	for tag := c.store.Tag() + 1; tag <= registry.MaxTag; tag++ {
		if !taken[tag] && c.store.SetTag(tag) {
			c.gossip.SetTag(uint8(tag))
			c.data.raise(c.store.Index())
			c.log.Info("index tag changed because an older node uses the same one", "tag", tag)
			return
		}
	}
	c.log.Warn("no free index tag for this node; a client that switches nodes may not notice that it must list again", "tag", c.store.Tag())
}

// close releases the port of a cluster that never ran.
func (c *cluster) close() {
	if err := c.gossip.Close(); err != nil {
		c.log.Warn("failed to close the gossip port", "error", err)
	}
}
