package machines

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/base/sleep"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/hoststate"
	"rollcall/registry/client"
)

// AwaitRegistered waits until a machine has entries. It returns why that is not so in time.
func (m *Machines) AwaitRegistered(ctx context.Context, id string, timeout time.Duration) (problem string, err error) {
	_, problem, err = m.register(ctx, id, time.Now().Add(timeout))
	return problem, err
}

// AwaitServed waits until a machine is registered and all balancers serve all its entries. It returns why that is not so in time, and
// nothing if it is, or if it is only not known of some balancers. An error is one of the registry's and says nothing about the machine.
func (m *Machines) AwaitServed(ctx context.Context, id string, timeout time.Duration) (problem string, err error) {
	deadline := time.Now().Add(timeout)
	entries, problem, err := m.register(ctx, id, deadline)
	for served := 0; problem == "" && err == nil && len(entries) != served; {
		served = len(entries)
		if problem, err = m.serve(ctx, entries, deadline); problem == "" && err == nil {
			entries, err = m.entries(ctx, id, isHost, 0) // There may be more of them.
		}
	}
	return problem, err
}

// register returns the entries of a machine as soon as there are some, or the problem that there are none in time.
func (m *Machines) register(ctx context.Context, id string, deadline time.Time) (entries []*client.Node, problem string, err error) {
	for maxAge := time.Duration(0); ; maxAge = searchPeriod {
		late := !time.Now().Before(deadline)
		entries, err = m.launched(ctx, id, maxAge, late)
		entries = slices.DeleteFunc(entries, isDown) // A service that does not work yet.
		switch {
		case err != nil || len(entries) > 0:
			return entries, "", err
		case late:
			return nil, "nothing is registered for it", nil
		}
		if !sleep.For(ctx, searchPeriod) {
			return nil, "", ctx.Err()
		}
	}
}

// launched returns the entries of a machine that starts. Keys that may be settings count only if there is nothing better, and either no
// balancer reports or it is too late to wait: a machine without entries is replaced.
func (m *Machines) launched(ctx context.Context, id string, maxAge time.Duration, late bool) ([]*client.Node, error) {
	possible, err := m.entries(ctx, id, maybeHost, maxAge)
	if err != nil || len(possible) == 0 {
		return nil, err
	}
	if hosts, err := m.atLeast(ctx, isHost, possible); err != nil || len(hosts) > 0 {
		return hosts, err
	}
	if dirs, err := m.reportDirs(ctx); err != nil || len(dirs) > 0 && !late {
		return nil, err
	}
	return possible, nil
}

// serve waits until all balancers serve entries.
func (m *Machines) serve(ctx context.Context, entries []*client.Node, deadline time.Time) (problem string, err error) {
	problems := make([]string, len(entries))
	group, ctx := errgroup.WithContext(ctx)
	for i, entry := range entries {
		group.Go(func() error {
			waiter, err := wait.ForHost(m.Source(), wait.Options{Key: entry.Key, Goal: hoststate.Applied})
			if err != nil {
				return nil //nolint:nilerr // Balancers follow directories, and it is in none.
			}
			if balancers, err := waiter.Balancers(ctx); err != nil || balancers == 0 {
				return err
			}
			err = waiter.Wait(ctx, max(time.Until(deadline), lookTime))
			if late, ok := errors.AsType[*wait.Error](err); ok {
				if !late.Unknown {
					problems[i] = late.Error()
				} else if m.Log != nil {
					m.Log.WarnContext(ctx, "continuing the launch without confirmation from the load balancers", "error", late)
				}
				return nil
			}
			return err
		})
	}
	err = group.Wait()
	return join(problems), err
}

// AwaitLeft waits until no balancer uses any entry that some machines had at an earlier time, or have now. It fails for a machine without
// one: it is not known what runs there.
func (m *Machines) AwaitLeft(ctx context.Context, ids []string, since time.Time) error {
	before, err := m.Client.Get(ctx, "/", client.GetOptions{Recursive: true, At: since})
	if err != nil {
		return err
	}
	for _, id := range ids {
		entries, err := m.entries(ctx, id, isHost, searchPeriod)
		if err != nil {
			return err
		}
		previous, err := m.atLeast(ctx, isHost, keysOf(before.Node, id))
		if err != nil {
			return err
		}
		if entries = append(entries, previous...); len(entries) == 0 {
			return fmt.Errorf("machine %s not found in the registry", id)
		}
		for _, entry := range entries {
			waiter, err := wait.ForHost(m.Source(), wait.Options{Key: entry.Key, Goal: hoststate.Gone})
			if err == nil {
				err = waiter.Wait(ctx, DrainTimeout)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
