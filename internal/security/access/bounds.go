package access

import (
	"fmt"
	"strings"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/quota"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// Rules say which keys a caller may write. The bounds here say how much, for everybody but administrators.
// docs/reference/limits.md lists them.

const (
	// maxValue is the size of the largest value in [smallDirs].
	maxValue = 64 << 10
	// maxLife is the longest TTL of a key that only matters for the moment.
	maxLife = 24 * time.Hour
)

var (
	// smallDirs are Rollcall's own directories, except that of the reports: one of those may nearly fill a request.
	smallDirs = []registry.Key{dirs.Drains, dirs.Checks, dirs.Routes, dirs.Settings, dirs.Hooks}

	hostBudget     = quota.Budget{Bytes: 4 << 20, Keys: 10_000}
	deployerBudget = quota.Budget{Bytes: 32 << 20, Keys: 200_000}
	// fleetBudget is for a credential that may write for thousands of hosts.
	fleetBudget = quota.Budget{Bytes: 128 << 20, Keys: 200_000}
	// Whoever has a join token can make any number of machines. These are for all with the same role and services.
	serviceBudget   = quota.Budget{Bytes: 128 << 20, Keys: 500_000}
	balancersBudget = quota.Budget{Bytes: 512 << 20, Keys: 500_000}
)

// accounts returns those that pay for the writes of an identity, its own first.
func (id *identity) accounts() []quota.Account {
	own := quota.Account{Name: id.String(), Budget: fleetBudget}
	if id.enrolled == nil {
		return []quota.Account{own}
	}
	role := id.enrolled.Role
	if !role.IsMachine() {
		own.Budget = deployerBudget
		return []quota.Account{own}
	}
	own.Name += " with the ID " + id.enrolled.ID // The next machine with its name has an account of its own.
	group := quota.Account{Name: "the role " + string(role), Budget: serviceBudget}
	if role.HasServices() {
		group.Name += " of " + strings.Join(id.enrolled.Services, ", ")
	}
	if role == pki.Host || role == pki.Forget {
		own.Budget = hostBudget
	}
	if role == pki.Balancer {
		group.Budget = balancersBudget
		group.NeverShrinks = true
	}
	return []quota.Account{own, group}
}

// checkBounds returns why a write that the rules allow is too much. Removals are always allowed.
func (c *caller) checkBounds(w httpapi.Write) error {
	isRemoval := w.KeepsValue && w.TTL == 0
	if isRemoval {
		return nil
	}
	if (w.TTL == 0 || w.TTL > maxLife) && c.needsTTL(w.Key) {
		return c.beyondBounds("%s needs a TTL of at most %d seconds", w.Key, int(maxLife.Seconds()))
	}
	if w.KeepsValue {
		return nil
	}
	if err := c.checkSize(w.Key, w.Value); err != nil || c.rules.quota == nil {
		return err
	}
	return c.rules.quota().Charge(w.Key, w.Value, c.accounts...)
}

func (c *caller) checkSize(key registry.Key, value string) error {
	if len(value) <= maxValue {
		return nil
	}
	if isWithin(key, smallDirs) || c.enrolled != nil && key.IsBelow(dirs.Services) {
		return c.beyondBounds("the value of %s has %d bytes, and may have %d", key, len(value), maxValue)
	}
	return nil
}

// needsTTL reports whether a key is a question, an answer, a report or a pod's entry. Its writer renews it for as long as it matters.
func (c *caller) needsTTL(key registry.Key) bool {
	switch {
	case key.IsBelow(dirs.Services):
		return c.enrolled != nil && c.enrolled.Role == pki.Sync
	case key.IsBelow(dirs.Drains):
		_, _, isQuestion := drain.ParseQuestion(string(key))
		return isQuestion
	case key.IsBelow(dirs.Routes):
		return c.isDeployer() // It moves routes by [caller.RestrictPut].
	case key.IsBelow(dirs.Reports):
		return key.Parent() != dirs.Reports+dirs.Members
	}
	return key.IsBelow(dirs.Checks)
}

func (c *caller) beyondBounds(format string, args ...any) error {
	cause := fmt.Sprintf("for %s, %s; see docs/reference/limits.md#roles", c, fmt.Sprintf(format, args...))
	return &registry.Error{Code: registry.CodeLimit, Cause: cause}
}
