package follow

import (
	"context"
	"path"
	"sync"
	"time"

	"rollcall/internal/base/notify"
	"rollcall/lbsync/guard"
	"rollcall/registry/client"
)

const (
	// leasesPerSecond limits how many leases all services read together.
	leasesPerSecond = 20
	// inquiryTimeout limits each question about a suspect, including the wait for its turn. The guard asks again.
	inquiryTimeout = 2 * time.Second
)

// A LeaseReader is a [Source] that knows when an entry had its latest heartbeat, as [client.Client.Lease] does. With any other, hosts stay
// in their pools until their entries expire.
type LeaseReader interface {
	Lease(ctx context.Context, key string) (client.Lease, error)
}

// Lease implements [LeaseReader].
func (r *registrySource) Lease(ctx context.Context, key string) (client.Lease, error) {
	return r.client.Lease(ctx, key)
}

// inquire starts to find out whether a suspect is alive.
func (s *Service) inquire(ctx context.Context, group *sync.WaitGroup, h guard.Suspect) {
	if reader, can := s.mirror.source.(LeaseReader); can {
		group.Go(func() { s.readLease(ctx, reader, h) })
	}
	if h.Dead {
		group.Go(func() { s.connect(ctx, h) })
	}
}

func (s *Service) readLease(ctx context.Context, reader LeaseReader, h guard.Suspect) {
	ctx, cancel := context.WithTimeout(ctx, inquiryTimeout)
	defer cancel()
	if s.prober.leases.Wait(ctx) != nil {
		return
	}
	lease, err := reader.Lease(ctx, path.Join(s.conf.Prefix, h.Key))
	if err != nil {
		s.log.Debug("failed to read the lease of an unreachable host", "key", h.Key, "error", err)
		return
	}
	s.mu.Lock()
	s.guard.LeaseRead(time.Now(), h.Addr, lease.Age, lease.TTL)
	s.mu.Unlock()
	notify.Wake(s.dirty)
}

func (s *Service) connect(ctx context.Context, h guard.Suspect) {
	ctx, cancel := context.WithTimeout(ctx, inquiryTimeout)
	defer cancel()
	if _, answered, _ := s.prober.try(ctx, h.Addr, s.prober.slots); !answered {
		return
	}
	s.mu.Lock()
	s.guard.Connected(h.Addr)
	s.mu.Unlock()
	notify.Wake(s.dirty)
}
