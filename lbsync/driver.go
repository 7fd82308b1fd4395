package lbsync

import (
	"context"
	"log/slog"
	"net/netip"
	"regexp"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/lbsync/config"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/live"
	"rollcall/lbsync/internal/rejection"
	"rollcall/lbsync/internal/routes"
	"rollcall/lbsync/internal/settings"
	"rollcall/lbsync/lint"
	"rollcall/lbsync/serving"
	"rollcall/lbsync/timing"
)

// A Driver controls one kind of balancer. One goroutine at a time uses it; only CheckCandidate may run at the same time
// as the other methods. Each method has its own time limit, also when ctx has no deadline.
type Driver interface {
	// Kind is the balancer's name, "haproxy" or "nginx". It labels logs and metrics.
	Kind() string
	// Render returns the whole file for the pools, in their order. The same pools give the same bytes.
	Render(pools []pool.Pool) ([]byte, error)
	// Sync compares the running balancer with a rendered file. If the balancer can change its servers without a reload,
	// Sync changes them to those of the file and reads them back. It is called for every change, and every few seconds
	// without one, to find changes that somebody else has made. An error means that the balancer runs, but its answers
	// cannot be used.
	Sync(ctx context.Context, file []byte) (SyncResult, error)
	// Plan returns what Sync would do. It changes nothing.
	Plan(ctx context.Context, file []byte) (Plan, error)
	// CheckCandidate has the balancer check the file at path, which is not in place yet.
	CheckCandidate(ctx context.Context, path string) error
	// CheckInstalled has the balancer check its whole configuration, with the new file in place and not loaded. It
	// returns nil if CheckCandidate has checked everything already.
	CheckInstalled(ctx context.Context) error
	// Reload has the balancer load its configuration. An error means that the balancer has probably not loaded it.
	// Without an error, the caller calls the returned function to find out whether the reload has worked.
	Reload(ctx context.Context) (Verify, error)
}

// ErrBusy is wrapped by errors of a balancer that answers, but too slowly. A reload would only add to its load.
var ErrBusy = live.ErrBusy

// A RestartDetector is a [Driver] that notices at little cost when somebody else reloads or restarts the balancer.
type RestartDetector interface {
	// Restarted reports whether the balancer's process is another one than at the latest call of Sync or Restarted.
	Restarted(ctx context.Context) bool
	// Alone reports whether this process is the only one: no other finishes requests, and none is starting.
	Alone(ctx context.Context) bool
}

// A Binder is a [Driver] of a balancer whose other listeners suffer from a reload that cannot bind an address.
type Binder interface {
	// Unbound returns the addresses that the balancer has to bind at a reload, as far as they are known.
	Unbound() []netip.AddrPort
}

// A HealthKeeper is a [Driver] whose balancer checks its servers itself. Its methods may run at the same time as all others.
type HealthKeeper interface {
	// KeepServing applies [guard.Checks] to these checks until ctx ends.
	KeepServing(ctx context.Context, log *slog.Logger)
	// IgnoredChecks returns the services whose checks are ignored now, and in words how many servers fail theirs.
	IgnoredChecks() map[string]string
	// HealthChanged reports whether servers have begun or ceased to fail their checks since the latest call.
	HealthChanged() bool
}

// A Cutter is a [Driver] that can end the connections to a host.
type Cutter interface {
	// Cut ends those that the latest Sync has seen at an address that is out of service, and no others. It returns how many these were.
	Cut(ctx context.Context, addr netip.AddrPort) (int, error)
}

// A HiddenWatcher is a [Driver] that can tell the end of a balancer whose processes it does not see.
type HiddenWatcher interface {
	// HiddenMaster reports whether the balancer has answered from another PID namespace, and whether its master process may still run.
	HiddenMaster(ctx context.Context) (watched, runs bool)
}

// A Verify waits until the balancer runs the new configuration, for a limited time. It also returns nil if there is no
// way to find out.
type Verify func(ctx context.Context) error

// SyncResult is the state of a running balancer after a Sync.
type SyncResult struct {
	// FileUnknown is true if the driver cannot find out which file the balancer runs. Then Running, Dynamic,
	// ReloadReason and Commands mean nothing.
	FileUnknown bool
	// Running tells whether a balancer answered at all.
	Running bool
	// Stopped is true if the balancer provably does not run: all processes are visible, and none is the balancer's. Then it has no
	// requests, and the other fields mean nothing. Machines are stopped on this word.
	Stopped bool
	// Dynamic is true if the balancer takes changes of servers without a reload.
	Dynamic bool
	// ReloadReason says in words why the balancer has to load the file; empty when it runs what the file says.
	ReloadReason string
	// Commands counts the changes that were made. The deletion of a server that was already disabled does not count.
	Commands int
	// Servers are all servers of the running balancer as it reports them, sorted by backend and address, also those
	// that lbsync did not write. nil if the balancer does not report its servers.
	Servers []serving.Server
	// RunsFile is true if the balancer does not report its servers, but was seen to run those of the file that it
	// loaded last.
	RunsFile bool
	// OldWorkers counts the processes that still finish connections with an earlier configuration.
	OldWorkers int
	// OldTraffic says which hosts they use, if Servers is nil. Without it, each of them may use any host.
	OldTraffic *serving.OldTraffic
	// IncompleteReason says why the balancer may send requests to hosts that the other fields do not show, and what
	// helps. Empty if they show all.
	IncompleteReason string
	// LacksFile is true if a process of the balancer provably accepts visitors without lbsync's file, or without its changes. Then it
	// confirms nothing, and IncompleteReason says why.
	LacksFile bool
	// Partial is true if the driver has read only some backends, see [Target].LimitSync. The other servers are as it saw them before.
	Partial bool
}

// Plan is what a driver would change in a running balancer.
type Plan struct {
	// Running tells whether a balancer answered.
	Running bool
	// Commands are the runtime commands, in order, in the balancer's words.
	Commands []string
	// ReloadReason says in words why a reload would be needed; empty for none.
	ReloadReason string
}

// A Target is one file of one balancer.
type Target struct {
	// Config is the path of the file. Where it is a symbolic link, the file it leads to is replaced.
	Config string
	// Services are the pools to render, in this order.
	Services []string
	// Driver controls the balancer.
	Driver Driver
	// Base is the driver that the target was opened with. If Driver is replaced by a wrapper, the optional interfaces that the wrapper lacks,
	// such as [RestartDetector], are those of Base. It may be nil.
	Base Driver
	// Zone is the balancer's own availability zone; empty for none. Servers of other zones become backups.
	Zone string
	// Pace limits the reloads.
	Pace timing.Pace
	// Signature matches the files that the driver has rendered, and no others. A file that matches is lbsync's, also
	// after somebody has edited it. nil if the files have no signature.
	Signature *regexp.Regexp
	// NeededAtStart is true if the balancer does not start without the file, because a file of the operator's names its services.
	// Then the first file is written before there is a server.
	NeededAtStart bool
	// Listeners returns the addresses on which the balancer listens, as its configuration has them now. No entry can name one of
	// them. nil knows of none.
	Listeners func() []string
	// Stray says which process of the balancer accepts visitors without getting lbsync's changes, and what to do; empty if none does. Any
	// goroutine may call it. It may be nil.
	Stray func() string
	// OperatorFiles are checked whenever they change. It may be the zero value.
	OperatorFiles rejection.Files
	// Backends returns what the balancer's configuration has for each service, as of the latest Sync. It may be nil.
	Backends func() map[string]guard.Backend
	// Failing returns the hosts of each service that fail the balancer's checks. It may be nil.
	Failing func() map[string]guard.Failing
	// Enabled asks a balancer that changes its servers before their file which of them it has in service, by backend. It returns nil if the
	// balancer does not answer. It may be nil.
	Enabled func(ctx context.Context) map[string][]netip.AddrPort
	// Probed is for a balancer without checks. It reports whether lbsync should connect to the hosts of a service in its place, and whether
	// the balancer may connect otherwise than lbsync, such as from another address. It may be nil.
	Probed func(service string) (isProbed, mayDiffer bool)
	// Users returns the IDs of the users that the balancer connects as; none for unknown. It may be nil.
	Users func() []uint32
	// SetStandings gets those of the services before each Sync. It may be nil.
	SetStandings func(map[string]guard.Standing)
	// LimitSync says that the file of the next Sync differs from that of the previous one only in the servers of these services. The driver
	// may then compare only their backends, and those that share an address with them. It may be nil.
	LimitSync func(services []string)
	// ForReload returns the file to load in place of a rendered one, so that servers get no traffic before their checks. The Sync after the
	// reload makes up the difference. It may be nil.
	ForReload func(file []byte) []byte
	// SetServices gives the driver other services between two rounds: the names of those to render, and the options of all. After an error
	// it keeps the previous ones. If it is nil or returns [ErrNeedsSuccessor], only a new Target can have them.
	SetServices func(names []string, options map[string]config.Service) error
	// Settings says what the balancer can do with the registry's settings of services, which it gets by SetServices. If it is nil, the
	// balancer follows none.
	Settings settings.Resolver
	// Certificates takes the certificates for visitors. It may be nil.
	Certificates certs.Outlet
	// RouteMap takes the routes of a balancer that changes them without a reload. SetRoutes takes those of any other for the next call of
	// Render, which writes [route.Table.AppendComments], too. Both are nil without routes.
	RouteMap  RouteMap
	SetRoutes func(route.Table)
	// CheckRouteRules comes with SetRoutes. It returns an error if the balancer's configuration provably ignores the routes.
	CheckRouteRules func() error
	// FindClashes returns, by name, the backends of the rendered file that the balancer would refuse because another section has their
	// name, with that section's kind, name and file. Written are the files of all targets, which are not the operator's. It may be nil.
	FindClashes func(ctx context.Context, written []string) map[string]string
	// Clashes are the services among those, whether or not they are left in Services. No route leads to them.
	Clashes map[string]string
	// OwnRules summarizes the operator's rules that the balancer runs, and is called after each Sync. It may be nil, and so may its result.
	OwnRules func() *reports.Rules
	// IncludeHint tells the operator how the balancer loads lbsync's file together with one of the operator's.
	IncludeHint string
	// Hints are for mistakes in templates.
	Hints lint.Hints
}

// A RouteMap is a file of routes whose entries a running balancer takes without a reload.
type RouteMap = routes.Map

// An Opener makes a Target from its section of lbsync.yaml.
type Opener interface {
	config.Target
	// Open reads the template at the path, or takes the built-in one when there is no path, and tries it. Services are those of
	// lbsync.yaml.
	Open(template string, services map[string]config.Service) (Target, error)
}
