package machines

import (
	"context"
	"time"

	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/registry/client"
)

// endedTTL is how long an entry says that its host has ended. It expires and is never deleted: changes are coalesced, and every balancer
// has to see it.
const endedTTL = 5 * time.Second

// MarkEnded tells the balancers that the container, pod or machine of a key has ended, so that none keeps its address. It also writes a key
// that is deleted already. It leaves a key with another address or instance id alone. After an error, call it again.
func (m *Machines) MarkEnded(ctx context.Context, key string, host pool.Server) error {
	options := client.SetOptions{TTL: endedTTL}
	switch resp, err := m.Client.Get(ctx, key, client.GetOptions{}); {
	case client.IsNotFound(err):
		options.PrevExist = client.PrevAbsent
	case err != nil:
		return err
	default:
		present, _ := hoststate.Parse(resp.Node.Value) // A value that cannot be used has no address.
		if present.Ended || present.Addr != host.Addr || present.InstanceID != host.InstanceID {
			return nil
		}
		options.PrevValue = resp.Node.Value
	}
	// An lbsync that does not know "ended" goes by the state. It would take "down" for a failed check, and might overrule that.
	ended := pool.Server{Addr: host.Addr, InstanceID: host.InstanceID, Weight: pool.DefaultWeight, State: pool.Drain, Ended: true}
	_, err := m.Client.Set(ctx, key, ended.Value(), options)
	return err
}

func hasEnded(n *client.Node) bool {
	server, _ := hoststate.Parse(n.Value) // A value that cannot be used has not.
	return server.Ended
}
