package refused

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
)

const (
	// maxSearchChecks is how many candidates are checked in one round to find refused entries, without the proofs. That is enough to find
	// one among thousands. If there are many, the next rounds find the others.
	maxSearchChecks = 30
	// searchPause is the time between two searches for the same reason.
	searchPause = time.Minute
)

var errManyRefused = fmt.Errorf("could not find all rejected entries within %d configuration checks", maxSearchChecks)

// A search finds the servers for which a balancer refuses pools.
type search struct {
	cause   error // why it is made
	began   time.Time
	want    []pool.Pool // what was refused
	accepts func([]pool.Pool) error
	checks  int
	pools   []pool.Pool // accepted
	refused map[place]refusal
	err     error // why the search has ended early
}

// wasInVain reports whether the search was for the same pools and the same reason, a short time ago.
func (s *search) wasInVain(want []pool.Pool, cause error) bool {
	return s.cause != nil && time.Since(s.began) < searchPause && s.cause.Error() == cause.Error() && slices.EqualFunc(s.want, want, pool.Pool.Equal)
}

// sawChange reports whether the balancer has changed its mind about the same pools, and no entry is the reason.
func (s *search) sawChange() bool {
	const first = 2 // With which a search begins.
	return len(s.refused) == 0 && (s.err == nil || config.Refused(s.err) && s.checks > first)
}

// run begins with what is left of the pools that were accepted last or, if the balancer refuses them now, with empty ones. Then it
// adds what is new. Backups come last, because a backup can be wrong only beside other servers.
func (s *search) run(good []pool.Pool) {
	want := s.want
	s.refused = map[place]refusal{}
	empty := make([]pool.Pool, len(want))
	for i, p := range want {
		empty[i].Name = p.Name
	}
	s.pools = empty
	if len(good) > 0 {
		s.pools = remaining(good, want)
	}
	if s.err = s.try(s.pools); config.Refused(s.err) && len(good) > 0 {
		s.pools = empty
		s.err = s.try(s.pools)
	}
	var changes, backups []change
	for i, p := range want {
		for _, server := range p.Servers {
			switch {
			case slices.Contains(s.pools[i].Servers, server):
			case server.Backup:
				backups = append(backups, change{i, server})
			default:
				changes = append(changes, change{i, server})
			}
		}
	}
	s.add(append(changes, backups...), nil)
}

// remaining returns the accepted servers whose addresses are still wanted. Backups that had no other server beside them are left out:
// they served as ordinary ones, so that nobody knows whether they are accepted as backups.
func remaining(good, want []pool.Pool) []pool.Pool {
	out := make([]pool.Pool, len(want))
	for i, p := range want {
		out[i].Name = p.Name
		onlyBackups := !slices.ContainsFunc(good[i].Servers, func(s pool.Server) bool { return !s.Backup })
		for _, s := range good[i].Servers {
			wanted := slices.ContainsFunc(p.Servers, func(w pool.Server) bool { return w.Addr == s.Addr })
			if wanted && !onlyBackups {
				out[i].Servers = append(out[i].Servers, s)
			}
		}
	}
	return out
}

// A change adds a server to the pool of a service, or replaces the one with the same address.
type change struct {
	service int
	server  pool.Server
}

// add makes those of the changes that the balancer accepts. A known error is what it says of all of them together.
func (s *search) add(changes []change, known error) {
	if len(changes) == 0 || s.err != nil {
		return
	}
	next := applyChanges(s.pools, changes)
	err := known
	if err == nil {
		err = s.try(next)
	}
	switch {
	case err == nil:
		s.pools = next
	case !config.Refused(err):
		s.err = err
	case len(changes) == 1:
		s.blame(changes[0], next)
	default:
		before, half := len(s.refused), len(changes)/2
		s.add(changes[:half], nil)
		if len(s.refused) > before {
			err = nil // The second half may be good.
		}
		s.add(changes[half:], err)
	}
}

// proofs is how often in a row the balancer has to accept the pools without an entry, and then to refuse them with it.
const proofs = 3

// blame refuses a change if it is proved to be the reason. Else the check fails for a reason that has nothing to do with the entry.
func (s *search) blame(c change, next []pool.Pool) {
	for range proofs {
		if s.err = s.accepts(s.pools); s.err != nil {
			return
		}
	}
	var refused error
	for range proofs {
		refused = s.accepts(next)
		switch {
		case refused == nil:
			s.pools = next
			return
		case !config.Refused(refused):
			s.err = refused
			return
		}
	}
	s.refuse(c, refused)
}

func (s *search) refuse(c change, err error) {
	r := refusal{Addr: c.server.Addr, Error: err.Error(), server: c.server}
	present := s.pools[c.service].Servers
	r.alone = len(present) == 0
	if at := slices.IndexFunc(present, func(p pool.Server) bool { return p.Addr == c.server.Addr }); at >= 0 {
		r.former = &present[at]
	}
	s.refused[place{c.service, c.server.Addr}] = r
}

func (s *search) try(pools []pool.Pool) error {
	if s.checks++; s.checks > maxSearchChecks {
		return errManyRefused
	}
	return s.accepts(pools)
}

// applyChanges returns new pools. Their servers are sorted by address.
func applyChanges(pools []pool.Pool, changes []change) []pool.Pool {
	next := slices.Clone(pools)
	for i := range next {
		servers := map[netip.AddrPort]pool.Server{}
		for _, s := range pools[i].Servers {
			servers[s.Addr] = s
		}
		for _, c := range changes {
			if c.service == i {
				servers[c.server.Addr] = c.server
			}
		}
		next[i].Servers = slices.SortedFunc(maps.Values(servers), pool.Server.Compare)
	}
	return next
}
