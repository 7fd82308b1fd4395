package drains

import (
	"context"

	"rollcall/internal/model/reports"
	"rollcall/registry/client"
)

// Forget removes the keys of a load balancer, so that no wait needs it. If its lbsync runs, that enrols it again within seconds.
func Forget(ctx context.Context, c *client.Client, keys ...string) error {
	for _, key := range keys {
		if err := forgetKey(ctx, c, key); err != nil && !client.IsNotFound(err) { // Somebody else may have been faster.
			return err
		}
	}
	return nil
}

// forgetKey has a member say for a while that it has ended. A wait does not take its mere absence for that: the registry may have lost it.
func forgetKey(ctx context.Context, c *client.Client, key string) error {
	resp, err := c.Get(ctx, key, client.GetOptions{})
	if err != nil || resp.Node == nil {
		return err
	}
	if m, invalid := reports.ParseMember(resp.Node.Value); invalid == nil {
		m.Ended = true
		_, err = c.Set(ctx, key, m.Text(), client.SetOptions{TTL: reports.TTL})
	} else {
		_, err = c.Delete(ctx, key, client.DeleteOptions{})
	}
	return err
}
