package enroll

import (
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/pki"
	"rollcall/registry"
)

// isSuccessor reports whether a host that joins is new, and takes the name of a previous one. Otherwise a drain of the name is meant for
// this very machine, which can be terminated before or between its joins.
func (l ledger) isSuccessor(id pki.Identity) bool {
	_, isKnown := l.value(machineKey(id))
	return id.Role == pki.Host && !isKnown && len(l.machines(machinePrefix(id.Role, id.Name))) > 0
}

// endDeparture ends the drain with which a machine was terminated. An operator's drain stays. So does a departure with a reason, such as
// a new root volume: the cloud hooks end that when the machine is in service again.
func (l ledger) endDeparture(name string, now time.Time) error {
	key := registry.Key(drain.Key(name))
	value, _ := l.value(key)
	mark := drain.Parse(value)
	if mark.IsOrder() || mark.Reason != "" {
		return nil
	}
	order := drain.Parse(mark.Order)
	if mark.Order == "" || order.Over(now) {
		return l.remove(key)
	}
	return l.put(key, mark.Order, order.Life())
}
