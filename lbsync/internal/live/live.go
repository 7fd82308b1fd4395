// Package live knows what a load balancer runs. A [Balancer] observes it, changes its servers, reloads it, and says which hosts it serves. It
// writes no file, and does not decide who should get traffic.
package live

import (
	"context"
	"errors"
	"net/netip"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/serving"
)

// ErrBusy is wrapped by the errors of a load balancer that answers, but too slowly.
var ErrBusy = errors.New("the load balancer is busy")

// A State is how a load balancer stands to a file.
type State int

const (
	// Unreachable is a load balancer that does not answer, or whose answers cannot be used.
	Unreachable State = iota
	// Stopped is one that provably does not run. It has no requests, and loads the installed file when it starts.
	Stopped
	// Unverified is one that cannot say which file it runs.
	Unverified
	// NeedsReload is one that has to load the file.
	NeedsReload
	// Current is one that runs the file.
	Current
)

// A Goal is what a load balancer should run. The zero value has no file.
type Goal struct {
	Text []byte
	// Generation names the text.
	Generation string
	// Pools are what the text was made of, and Snapshots where they come from. Both have one element for each service.
	Pools     []pool.Pool
	Snapshots []follow.Snapshot
}

// An Observation is what a driver has found.
type Observation struct {
	State State
	// Err says why the answers of an unreachable load balancer cannot be used; nil if it does not answer at all. Busy is true if they come
	// too slowly.
	Err  error
	Busy bool
	// Reason says why it needs a reload.
	Reason string
	// Dynamic is true if it takes changes of servers without a reload, and Commands counts those that were made.
	Dynamic  bool
	Commands int
	Evidence
}

// Evidence shows which hosts a load balancer serves.
type Evidence struct {
	// Servers are nil if it does not report them. Partial is true if some of them are from the previous observation.
	Servers []serving.Server
	Partial bool
	// RunsFile is true if it does not report its servers, but was seen to run those of the file that it loaded last.
	RunsFile bool
	// OldWorkers counts the processes that still finish connections with an earlier configuration, and OldTraffic says which hosts they use.
	OldWorkers int
	OldTraffic *serving.OldTraffic
	// IncompleteReason says why it may send requests to hosts that the other fields do not show.
	IncompleteReason string
	// LacksFile is true if one of its processes accepts visitors without lbsync's file, or without its changes. Then nothing is confirmed.
	LacksFile bool
}

// A Driver talks to a load balancer. No method is optional.
type Driver interface {
	// Sync changes the servers to those of the goal as far as that needs no reload, and observes the result. Unless it is nil, only has the
	// services that need to be compared.
	Sync(ctx context.Context, goal Goal, only []string) Observation
	// Reload has it load the installed file. Verify waits until that has worked.
	Reload(ctx context.Context) (verify func(context.Context) error, err error)
	// MayServe reports whether it may take requests, and changes nothing.
	MayServe(ctx context.Context, goal Goal) bool
	// Restarted reports whether its process is another one than at the latest call of Sync or Restarted.
	Restarted(ctx context.Context) bool
	// Alone reports whether that process is provably the only one.
	Alone(ctx context.Context) bool
	// HealthChanged reports whether servers have begun or ceased to fail their checks since the latest call.
	HealthChanged() bool
	// Unbound returns the addresses that it has to bind at a reload.
	Unbound() []netip.AddrPort
	// Cut closes the connections to an address that is out of service, and returns how many these were.
	Cut(ctx context.Context, addr netip.AddrPort) (int, error)
	// HiddenMaster reports whether it has answered from another PID namespace, and whether its master process may still run.
	HiddenMaster(ctx context.Context) (watched, runs bool)
}

// A Disk has the files that a load balancer would load if somebody reloaded it.
type Disk struct {
	Installed File
	// Next is being checked and replaces Installed afterwards; nil while no check runs.
	Next *File
}

// A File is one version of a load balancer's file.
type File struct {
	Text []byte
	// Pools are what it was made of. Known is false if this lbsync has not made it, or cannot read it.
	Pools []pool.Pool
	Known bool
}
