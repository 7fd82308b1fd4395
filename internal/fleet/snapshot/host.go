package snapshot

import (
	"cmp"
	"context"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
)

// A Host is what a registry has about one.
type Host struct {
	Registration
	// Balancers are all that follow a directory above its key.
	Balancers []hoststate.Balancer
	// Roster has the load balancers of all services. Any of them may hold the host under another prefix.
	Roster hoststate.Roster
	// Index is one from which watches can continue.
	Index uint64
}

// A Registration is what the registry asks for a host. Without an entry it asks for nothing.
type Registration struct {
	Exists    bool
	Value     string
	HasTTL    bool
	IsDrained bool
	Mark      drain.Mark
}

// RegistrationOf returns what an entry asks for, without its drain.
func RegistrationOf(e hoststate.Entry) Registration {
	return Registration{Exists: true, Value: e.Value, HasTTL: e.Left > 0}
}

// ReadHost returns the host of a key. Its cost does not depend on the number of services.
func (s Source) ReadHost(ctx context.Context, key string) (h Host, err error) {
	r, err := s.readReports(ctx, Above(key)...)
	if err != nil {
		return h, err
	}
	h.Balancers, h.Index = r.of(Above(key)...), r.index
	h.Roster = r.roster
	h.Registration, err = s.ReadRegistration(ctx, key)
	return h, err
}

// ReadRegistration returns the entry of a key, and the mark that holds for it.
func (s Source) ReadRegistration(ctx context.Context, key string) (r Registration, err error) {
	f, exists, err := s.Get(ctx, key)
	if !exists {
		return r, err
	}
	r = RegistrationOf(f.Entry)
	r.Mark, r.IsDrained = hoststate.DrainOf(key, hoststate.MachineOf(key, f.Value), func(name string) (drain.Mark, bool) {
		mark, isDrained, failure := drain.Get(ctx, s.Client, name)
		err = cmp.Or(err, failure)
		return mark, isDrained
	})
	return r, err
}
