package hooks

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"rollcall/internal/base/faults"
	"rollcall/internal/base/sleep"
	"rollcall/internal/base/whereami"
	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/inventory"
	"rollcall/internal/model/pki"
	"rollcall/internal/ops/drains"
	"rollcall/internal/security/enroll"
)

// Balancers forgets the silent load balancers whose machines or pods have ended. Any number of processes can do this.
type Balancers struct {
	Registry snapshot.Source
	// Source is asked by instance ids, and only while a balancer is silent.
	Source EndSource
	// OnlyOffline waits until the nodes take a joined load balancer for offline. The role forget is refused before that.
	OnlyOffline bool
	// Period is the time between two polls.
	Period time.Duration
	// Faults gets the failures of the source. It may be nil.
	Faults *faults.Set
	Log    *slog.Logger
}

// Run polls until ctx ends.
func (b *Balancers) Run(ctx context.Context) {
	forgetting := fault{log: b.Log, what: "forget the load balancers of terminated machines or pods"}
	for ; ctx.Err() == nil; sleep.For(ctx, backoff(b.Period, forgetting.failures)) {
		forgetting.note(ctx, b.Poll(ctx))
	}
}

// Poll forgets those that have ended by now. One that reports is alive, whatever the source says.
func (b *Balancers) Poll(ctx context.Context) error {
	all, err := b.candidates(ctx)
	if err != nil {
		return err
	}
	silent := map[string][]snapshot.Balancer{}
	for _, e := range all {
		host, _, _ := strings.Cut(e.Name, ".") // EC2 can name a machine i-0abc.ec2.internal.
		id := cmp.Or(e.InstanceID, host)
		silent[id] = append(silent[id], e)
	}
	ended, err := b.Source.Ended(ctx, slices.Sorted(maps.Keys(silent)))
	b.Faults.Note(faults.Source, "terminated load balancers", err)
	for _, id := range ended {
		for _, e := range silent[id] {
			failure := drains.Forget(ctx, b.Registry.Client, e.Keys...)
			if err = errors.Join(err, failure); failure == nil {
				b.Log.InfoContext(ctx, "load balancer forgotten: its machine or pod was terminated", "balancer", e.ID, "instance_id", id)
			}
		}
	}
	return err
}

// candidates returns the silent load balancers that this process may forget.
func (b *Balancers) candidates(ctx context.Context) ([]snapshot.Balancer, error) {
	all, err := b.Registry.Balancers(ctx)
	all = slices.DeleteFunc(all, func(e snapshot.Balancer) bool { return !e.Silent })
	if err != nil || len(all) == 0 || !b.OnlyOffline {
		return all, err
	}
	joined, err := enroll.Admin{Client: b.Registry.Client}.Machines(ctx)
	for _, m := range joined {
		if m.Role == pki.Balancer && m.State == inventory.Online {
			all = slices.DeleteFunc(all, func(e snapshot.Balancer) bool { return e.Name == m.Name })
		}
	}
	return all, err
}

// EC2 is an [EndSource] for all instances of an account in a region.
type EC2 struct{ AWS aws.Config }

// Ended implements [EndSource]. It asks only for ids that can be EC2's.
func (e EC2) Ended(ctx context.Context, ids []string) ([]string, error) {
	ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !whereami.IsEC2(id) })
	return (&AutoScalingGroup{AWS: e.AWS}).Ended(ctx, ids)
}
