package node

import (
	"context"
	"net"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/lbsyncd"
	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
)

// lbsyncStopTimeout bounds how long a node that stops goes on serving because lbsync is in the middle of a reload, which is
// finished in any case. It leaves some of the ten seconds that supervisors usually give.
const lbsyncStopTimeout = 2 * time.Second

// lbsyncLeaveTimeout bounds how long the store of a node that stops takes the last writes of lbsync and replicates them. lbsync waits some
// seconds for a balancer in another container. Running requests have as long.
const lbsyncLeaveTimeout = 6 * time.Second

// openLbsync loads lbsync.yaml, when there is one, for the node whose port is bound. If lbsync refuses it, the node serves without lbsync.
func (n *Node) openLbsync(ctx context.Context, version string) {
	if n.cfg.Lbsync == "" {
		return
	}
	s, err := lbsyncd.New(ctx, lbsyncd.Options{
		Path:    n.cfg.Lbsync,
		Config:  []config.Option{config.DefaultEndpoints(n.ownURL())},
		Source:  n.lbsyncSource,
		Closed:  []string{n.cfg.Gossip.Listen, n.cfg.DebugListen},
		Version: version,
		Log:     n.log,
		Notify:  n.cfg.Notify,

		Connections: n.cfg.lbsyncConnections(),
	})
	if err != nil {
		n.logWithoutLbsync(ctx, err)
		return
	}
	n.lbsync = s
}

func (n *Node) logWithoutLbsync(ctx context.Context, err error) {
	n.log.ErrorContext(ctx, "failed to start lbsync; the node runs without it until you fix the error and restart the node",
		"config", n.cfg.Lbsync, "error", err)
}

// lbsyncSource returns the node's own store when that is what lbsync.yaml names, and nil for other endpoints, which lbsync asks.
func (n *Node) lbsyncSource(cfg *config.Config) follow.Source {
	if !slices.Equal(cfg.Endpoints, []string{n.ownURL()}) {
		return nil
	}
	source := &storeSource{store: n.store, ready: n.synced}
	if overHTTP, err := follow.ConfiguredSource(cfg, n.log); err == nil { // Only the leases of other nodes need it.
		source.nodes, _ = overHTTP.(follow.LeaseReader)
	}
	return source
}

// ownURL is where the node reaches itself.
func (n *Node) ownURL() string {
	addr := n.listener.Addr().(*net.TCPAddr)
	if addr.IP.IsUnspecified() {
		return n.cfg.TLS.Scheme() + net.JoinHostPort("127.0.0.1", strconv.Itoa(addr.Port))
	}
	return n.URL()
}

// runLbsync runs lbsync until ctx ends. If it fails before, the node continues. The contexts that it returns are for serving clients and
// for the store: after the end of ctx they end when lbsync has ended, or takes too long for that.
func (n *Node) runLbsync(ctx context.Context, group *errgroup.Group) (serving, storing context.Context) {
	storing, stopStoring := context.WithCancel(context.WithoutCancel(ctx))
	serving, stopServing := context.WithCancel(storing)
	group.Go(func() error {
		defer stopStoring()
		if err := n.lbsync.Run(ctx, n.cfg.Reload); err != nil {
			n.logWithoutLbsync(ctx, err)
		}
		<-ctx.Done()
		return nil
	})
	context.AfterFunc(ctx, func() {
		time.AfterFunc(lbsyncStopTimeout, stopServing)
		time.AfterFunc(lbsyncLeaveTimeout, stopStoring)
	})
	return serving, storing
}
