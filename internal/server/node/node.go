// Package node runs a registry node: [New] opens its data directory and its ports, [Node.Run] serves until the context ends. It connects
// the store, the journal, gossip, the API, metrics and lbsync, which do not know each other.
package node

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"

	"rollcall/internal/lbsyncd"
	"rollcall/internal/model/dirs"
	"rollcall/internal/security/access"
	"rollcall/internal/security/enroll"
	"rollcall/internal/security/quota"
	"rollcall/internal/security/sitekeys"
	"rollcall/internal/security/tlsfiles"
	"rollcall/internal/server/admission"
	"rollcall/internal/server/audit"
	"rollcall/internal/server/fastpath"
	"rollcall/internal/server/page"
	"rollcall/internal/server/problems"
	"rollcall/internal/server/why"
	"rollcall/metrics"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

// Node is one registry node.
type Node struct {
	cfg          Config
	log          *slog.Logger
	store        *registry.Store
	data         *data // nil without a data directory
	listener     net.Listener
	tls          *tlsfiles.Keeper  // nil for plain HTTP
	access       *access.Control   // nil without rules
	enroll       *enroll.Service   // nil without the CA key
	keyring      *sitekeys.Keyring // nil without the CA key
	quota        *quota.Book       // what each credential has written here
	audit        *audit.Log        // nil without an audit log
	secret       []registry.Key    // the directories of SecretPrefix
	elsewhere    elsewhere
	clients      why.Clients                          // who has made the latest changes here
	debug        net.Listener                         // nil without pprof
	cluster      *cluster                             // nil for a node alone
	lbsync       *lbsyncd.Supervisor                  // nil without lbsync
	decoded      atomic.Pointer[map[string]*reporter] // see [Node.decodeReports]; a map is never changed
	handler      http.Handler
	inside       http.Handler    // the keys API for parts of this process, which may do everything
	ended        atomic.Bool     // whether Run keeps nothing any more
	ready        []httpapi.Check // of /readyz
	refused      atomic.Uint64   // requests without a valid certificate, where there are no rules
	hosts        *hosts
	view         *view
	page         *page.Page
	clientLimits *httpapi.ClientLimits
	handshakes   *admission.Queue
	quiet        quietEntries
}

// New opens the data directory and binds the ports. Run releases them.
func New(ctx context.Context, cfg Config, version string, log *slog.Logger) (_ *Node, err error) {
	cfg.fitConnections(log)
	n := &Node{cfg: cfg, log: log, clientLimits: httpapi.NewClientLimits(cfg.Limits.ofClients()), handshakes: admission.NewQueue()}
	if n.cfg.Name == "" {
		if n.cfg.Name, err = os.Hostname(); err != nil {
			return nil, fmt.Errorf("node name: %w", err)
		}
	}
	if cfg.CAKey != "" {
		n.cfg.TLS.IsRenewed = enroll.IsRenewed
	}
	if err = n.cfg.selfIssue(); err != nil {
		return nil, err
	}
	if n.tls, err = tlsfiles.New(n.cfg.TLS, log); err != nil {
		return nil, err
	}
	if err = n.openAccess(); err != nil {
		return nil, err
	}
	if n.data, err = openData(&n.cfg, log); err != nil {
		return nil, err
	}
	if err := n.openAll(ctx, version); err != nil {
		return nil, errors.Join(err, n.data.close())
	}
	return n, nil
}

// openAll binds the ports and does what needs them and the store.
func (n *Node) openAll(ctx context.Context, version string) error {
	if err := n.bind(ctx); err != nil {
		return err
	}
	n.store = registry.New(n.storeOptions())
	n.quota = quota.NewBook(n.store, n.cfg.Limits.Store)
	err := n.data.attach(n.store)
	if err == nil {
		err = n.openEnroll(version)
	}
	if err == nil {
		n.openLbsync(ctx, version)
	}
	if err == nil && n.cfg.Gossip.isOn() {
		n.cluster, err = newCluster(n.cfg, n.store, n.data, n.log) //nolint:contextcheck // gossip bounds the look-up of its own address itself
	}
	if err == nil {
		n.handler, err = n.newHandler(version)
	}
	if err != nil {
		n.close()
	}
	return err
}

func (n *Node) storeOptions() registry.Options {
	o := registry.Options{Tag: tagOf(n.cfg.Name), RenewalEvents: n.cfg.RenewalEvents, Limits: n.cfg.Limits.ofStore(n.cfg.MaxBody), Log: n.log}
	o.ExpectsPeers = len(n.cfg.Gossip.Join) > 0
	o.ClockSkew = n.cfg.Gossip.ClockSkew
	o.Essential = essentialDirs
	o.IsOverloaded = n.handshakes.IsOverloaded
	if n.data != nil { // its tag may have changed since the node got its name
		o.AfterIndex = n.data.indexes.Bound()
	}
	return o
}

func (n *Node) bind(ctx context.Context) (err error) {
	var lc net.ListenConfig
	n.listener = n.cfg.Listener
	if n.listener == nil {
		n.listener, err = lc.Listen(ctx, "tcp", n.cfg.Listen)
	}
	if err != nil {
		return fmt.Errorf("client port: %w (choose another address with --listen)", err)
	}
	if n.cfg.DebugListen != "" {
		if n.debug, err = lc.Listen(ctx, "tcp", n.cfg.DebugListen); err != nil {
			n.close()
			return fmt.Errorf("debug port: %w (choose another address with --debug-listen)", err)
		}
	}
	if len(n.cfg.Advertise) == 0 {
		n.cfg.Advertise = []string{n.cfg.TLS.Scheme() + reachable(n.listener.Addr().(*net.TCPAddr))}
	}
	if n.tls != nil {
		warnOfPlainURLs(n.cfg.Advertise, n.log)
	}
	n.warnOfOpenPort()
	return nil
}

// close releases the ports of a node that never ran.
func (n *Node) close() {
	n.listener.Close()
	if n.debug != nil {
		n.debug.Close()
	}
	if n.lbsync != nil {
		n.lbsync.Close()
	}
	if n.cluster != nil {
		n.cluster.close()
	}
}

func (n *Node) newHandler(version string) (http.Handler, error) {
	origins, err := httpapi.NewOrigins(n.cfg.CORS)
	if err != nil {
		return nil, err
	}
	requests := metrics.NewHTTP()
	collectors := []prometheus.Collector{requests, metrics.NewLimitsCollector(n.store.Stats, n.clientLimits.Stats)}
	collectors = append(collectors, metrics.NewFaultsCollector(n.cfg.Faults), metrics.NewReadyCollector(func() bool { return n.failedChecks() == nil }))
	collectors = slices.Concat(collectors, n.data.collectors(), n.cfg.Collectors)
	if n.cluster != nil {
		collectors = append(collectors, metrics.NewGossipCollector(n.cluster.gossip.Stats))
	} else {
		collectors = append(collectors, metrics.NewNoGossipCollector())
	}
	collectors = append(collectors, n.accessCollectors()...)
	collectors = append(collectors, metrics.NewSilentBalancers(n.silentBalancers))
	if n.tls != nil {
		collectors = append(collectors, metrics.NewTLSCollector(n.tls.Stats), n.handshakes.Collector())
	}
	instrument := requests.Wrap
	if n.cfg.EtcdMetrics {
		etcd := metrics.NewEtcd(n.store.Stats)
		collectors = append(collectors, etcd)
		instrument = func(route string, next http.Handler) http.Handler {
			return requests.Wrap(route, etcd.Wrap(route, next))
		}
	}
	n.openHosts()
	n.view = newView(n)
	alive := httpapi.Check{Name: "store", Fail: func() error {
		n.store.Index() // hangs, and so fails the probe, if the mutex is stuck
		return nil
	}}
	options := httpapi.Options{
		Name:       n.cfg.Name,
		Cluster:    n.cfg.Gossip.Cluster,
		ClientURLs: n.cfg.Advertise,
		SharedURLs: n.cfg.SharedURLs,
		Version:    version,
		MaxBody:    n.cfg.MaxBody,
		Live:       []httpapi.Check{alive},
		Ready:      append([]httpapi.Check{alive}, n.data.checks()...),
		Warnings:   n.warnings,
		Extra: []httpapi.Route{
			{Pattern: "/metrics", Handler: n.metrics(version, collectors)},
			{Pattern: discoveryPath, Handler: discovery(n.store, n.enroll, n.synced)},
			{Pattern: drainPath, Handler: n.hosts},
			{Pattern: client.WhyPath + "/*", Handler: why.Handler(n.store, &n.clients, n.reportsElsewhere)},
		},
		Warn:         n.warnOf,
		Quiet:        n.isQuiet,
		Origins:      origins,
		ClientLimits: n.clientLimits,
		Instrument:   instrument,
	}
	if n.enroll != nil {
		options.Extra = append(options.Extra, httpapi.Route{Pattern: relayPath + "*", Handler: http.HandlerFunc(n.relay)})
	}
	n.restrict(&options)
	if n.cluster != nil {
		n.cluster.serve(&options)
		options.Forget = n.forgetNode
	}
	n.ready = options.Ready
	var api http.Handler
	options.Page = n.newPage(version, func(w http.ResponseWriter, r *http.Request) { api.ServeHTTP(w, r) })
	api = n.offerRelay(n.describeAccess(httpapi.New(n.store, options)))
	if n.cluster != nil {
		api = n.cluster.contact.announce(api)
	}
	return n.protect(httpapi.KeepLocal(n.listener, n.cfg.certHosts(), n.withShared(n.withEnroll(api, instrument)))), nil
}

func (n *Node) newPage(version string, api http.HandlerFunc) http.Handler {
	elsewhere := func() []string { return n.elsewhere.get(n.store, pageSearchPeriod) }
	n.page = page.New(page.Options{
		Name: n.cfg.Name, Store: n.store, API: api, Reports: dirs.Reports, Secret: n.secret, Ready: n.synced,
		Version: version, Elsewhere: elsewhere, Cluster: n.view.cluster,
		Notes:  func(key registry.Key) []client.Note { return why.Notes(n.store, &n.clients, elsewhere(), key) },
		Writer: func(key registry.Key) string { return n.clients.Writer(n.store, key) },
	})
	return n.page
}

// metrics serves the figures of the collectors and those that have names of keys. Clients without a credential do not see the names.
func (n *Node) metrics(version string, collectors []prometheus.Collector) http.Handler {
	verdict := problems.New(problems.Options{
		Store: n.store, Cluster: n.view.cluster, Secret: n.secret, Ready: n.synced, Log: n.log,
		Elsewhere: func() []string { return n.elsewhere.get(n.store, pageSearchPeriod) },
	})
	of := func(keys bool, stats func() registry.Stats) http.Handler {
		all := append(slices.Clone(collectors), metrics.NewRegistryCollector(stats), verdict.Collector(keys))
		switch {
		case n.lbsync != nil:
			all = append(all, n.lbsync.Collectors(keys)...)
		case n.cfg.Lbsync != "": // refused
			all = append(all, metrics.NewLbsyncReloadsCollector(func() metrics.LbsyncReloads { return metrics.LbsyncReloads{} }))
		}
		return metrics.Handler(metrics.NewRegistry(version, all...))
	}
	return n.byCaller(of(true, n.store.Stats), of(false, metrics.WithoutNames(n.store.Stats)))
}

// hostsOf returns the host names of URLs.
func hostsOf(urls []string) []string {
	var hosts []string
	for _, text := range urls {
		if u, err := url.Parse(text); err == nil { // validate has refused others
			hosts = append(hosts, strings.ToLower(u.Hostname()))
		}
	}
	return hosts
}

// URL is where the node answers.
func (n *Node) URL() string { return n.cfg.TLS.Scheme() + n.listener.Addr().String() }

// GossipAddr is where other nodes reach the node, empty for one that runs alone.
func (n *Node) GossipAddr() string {
	if n.cluster == nil {
		return ""
	}
	return n.cluster.gossip.Addr()
}

// Run serves until the context ends, then stops in order: no new connections, watches
// released, running requests finished, the last changes and the index written down.
func (n *Node) Run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	background, stopBackground := context.WithCancel(context.WithoutCancel(ctx))
	defer stopBackground()
	var group errgroup.Group
	group.Go(func() error { n.store.Run(background); return nil })
	group.Go(func() error { n.data.run(background, n.store); return nil })
	group.Go(func() error { n.awaitSync(background); return nil })
	group.Go(func() error { n.tls.Run(background); return nil })
	group.Go(func() error { n.access.Run(background); return nil })
	group.Go(func() error { n.enroll.Run(ctx); return nil })
	group.Go(func() error { n.quota.Run(ctx); return nil })
	group.Go(func() error { n.runIssuer(ctx); return nil })
	group.Go(func() error { n.audit.Run(background); return nil })
	group.Go(func() error { n.cfg.Notify.Run(background, n.statusLine); return nil })
	group.Go(func() error { n.hosts.run(ctx); return nil })
	group.Go(func() error { n.noteAbsences(background); return nil })
	group.Go(func() error { n.wakeAgents(background); return nil })
	group.Go(func() error { n.handshakes.LogOverloads(ctx, n.log); return nil })
	group.Go(func() error { n.page.Run(ctx); return nil })
	group.Go(func() error { giveMemoryBack(background); return nil })
	context.AfterFunc(ctx, n.cfg.Notify.Stopping)
	defer n.cfg.Notify.Stopping()
	if n.debug != nil {
		group.Go(func() error {
			return httpapi.Serve(ctx, n.debug, httpapi.KeepLocal(n.debug, nil, debugHandler()), n.log)
		})
	}
	if n.cluster != nil {
		group.Go(func() error { return n.cluster.run(background, stop) })
	}
	n.log.Info("node is up", "name", n.cfg.Name, "listen", n.listener.Addr().String(),
		"advertise", n.cfg.Advertise, "data_dir", n.cfg.DataDir, "renewal_events", n.cfg.RenewalEvents)
	serving, storing := ctx, ctx
	if n.lbsync != nil {
		serving, storing = n.runLbsync(ctx, &group)
	}
	server := httpapi.NewServer(n.handler, n.log)
	err := httpapi.ServeWith(serving, server, n.listen(server), n.log)
	stop()
	<-storing.Done()
	n.ended.Store(true)
	stopBackground()
	err = errors.Join(err, group.Wait(), n.data.close())
	n.log.Info("node has stopped", "name", n.cfg.Name)
	return err
}

// listen returns the listener of the client port for its server.
func (n *Node) listen(server *http.Server) net.Listener {
	l := n.clientLimits.Bound(server, n.listener)
	if n.tls != nil {
		l = n.handshakes.Listen(server, l)
	}
	l = n.tls.Listen(server, l)
	if n.cfg.NoFastPath {
		return l
	}
	return fastpath.Listen(server, l, isForFastPath)
}

// isForFastPath reports whether a request is answered without waiting. That includes all that an agent regularly sends, because one other
// request takes its connection off the fast path.
func isForFastPath(r *http.Request) bool {
	if r.Method == http.MethodPost {
		return r.URL.Path == enroll.CheckInPath
	}
	return httpapi.IsAnsweredAtOnce(r) || r.URL.Path == "/health"
}

// synced returns nil from when the node has the state of the other nodes until it ends, and otherwise the reason.
func (n *Node) synced() error {
	switch {
	case n.ended.Load():
		return errStopping
	case n.cluster == nil:
		return nil
	}
	return n.cluster.gossip.Ready()
}

// awaitSync waits until the node has the state of the other nodes. Then leases can expire, and the node is ready.
func (n *Node) awaitSync(ctx context.Context) {
	if n.cluster != nil {
		select {
		case <-n.cluster.gossip.Synced():
		case <-ctx.Done():
			return
		}
	}
	n.store.Synced()
	n.data.endResync(ctx, n.store)
	n.cfg.Notify.SetReady()
}

// tagOf returns the first tag for the indexes of a node. If two nodes have the same tag, the younger takes a higher one. For these the
// upper half of the tags is free.
func tagOf(name string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(name))
	return 1 + h.Sum64()%(registry.MaxTag/2)
}
