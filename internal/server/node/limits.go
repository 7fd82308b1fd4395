package node

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"runtime/debug"

	"rollcall/internal/model/dirs"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// Limits bounds what clients may make a node hold and serve; docs/reference/limits.md explains them. The zero value has no
// limits but that of the largest body.
type Limits struct {
	// Store are the limits of the entries. A Value of 0 is what the largest body permits.
	Store registry.Limits
	// Clients are the limits of requests, watches and connections.
	Clients httpapi.ClientLimitOptions
}

// defaultLimits are far above what a registry needs. They protect the node from a faulty client: only writes fail then.
func defaultLimits() Limits {
	return Limits{
		Store:   registry.Limits{Key: 4 << 10, Depth: 64, Entries: 2_000_000, Pool: 50_000, Bytes: 2 << 30, Removals: 5_000_000, Watches: 50_000},
		Clients: httpapi.ClientLimitOptions{Connections: 65_536},
	}
}

// essentialDirs are what an operator needs to end whatever has filled the store: revocations, tokens, drains, and the answers to a wait.
var essentialDirs = []registry.Key{dirs.Access, dirs.Drains, dirs.Checks, dirs.Reports}

// maxMaxKey is the most that a key may have: what one node takes the others must take, too, and
// the journal, with the largest value and what else is in a record.
const maxMaxKey = 1<<20 - 64

// validate refuses limits that cannot be. A value that fits into no body needs no flag.
func (c *Limits) validate(maxBody int64) error {
	s, clients := &c.Store, &c.Clients
	return errors.Join(
		within("--max-value", s.Value, 0, int(min(maxBody, math.MaxInt))),
		within("--max-key", s.Key, 1, maxMaxKey),
		within("--max-depth", s.Depth, 1, registry.MaxSegments),
		within("--max-entries", s.Entries, 0, math.MaxInt),
		within("--max-pool", s.Pool, 0, math.MaxInt),
		within("--max-bytes", s.Bytes, 0, math.MaxInt64),
		within("--max-removals", s.Removals, 0, math.MaxInt),
		within("--max-watches", s.Watches, 0, math.MaxInt),
		within("--max-watches-per-client", clients.WatchesPerClient, 0, math.MaxInt),
		within("--max-connections", clients.Connections, 0, math.MaxInt),
		within("--max-answers", clients.Answers, 0, math.MaxInt64),
		within("--max-rate", clients.Rate, 0, 1e9),
	)
}

// within refuses a number outside of a range, and NaN.
func within[N int | int64 | float64](flag string, n, least, most N) error {
	switch {
	case n >= least && n <= most:
		return nil
	case n < least:
		return fmt.Errorf("%s %v: must be %v or more", flag, n, least)
	default:
		return fmt.Errorf("%s %v: must be %v or less", flag, n, most)
	}
}

// maxAnswers is the default for the bytes of large answers. It is less where the Go runtime has a memory limit.
const maxAnswers = 256 << 20

// lbsyncConnections returns the part of the process's connections that is for the port of lbsync.
func (c *Config) lbsyncConnections() int {
	if c.Lbsync == "" {
		return 0
	}
	return httpapi.ConnectionRoom() / 4
}

// fitConnections lowers the limit of the client port to what the file descriptors of the process permit.
func (c *Config) fitConnections(log *slog.Logger) {
	limit, room := &c.Limits.Clients.Connections, httpapi.ConnectionRoom()-c.lbsyncConnections()
	if *limit > room {
		log.Info("--max-connections lowered to fit the open file limit; raise LimitNOFILE or ulimit -n to allow more", "max_connections", room)
	}
	*limit = min(cmp.Or(*limit, room), room)
}

// ofClients returns the limits of the client port.
func (c *Limits) ofClients() httpapi.ClientLimitOptions {
	clients := c.Clients
	clients.Answers = cmp.Or(clients.Answers, min(maxAnswers, debug.SetMemoryLimit(-1)/4))
	return clients
}

// ofStore returns the limits of the node's store.
func (c *Limits) ofStore(maxBody int64) registry.Limits {
	l := c.Store
	l.Value = cmp.Or(l.Value, int(min(maxBody, math.MaxInt)))
	return l
}
