package routing

import (
	"context"
	"time"

	"rollcall/registry/client"
)

const (
	// questionTTL is how long a question outlasts a wait that was killed.
	questionTTL = 10 * time.Second
	// withdrawTimeout limits the time to delete it.
	withdrawTimeout = time.Second
)

// A question is the key that has the load balancers report what they run for a name.
type question struct {
	client  *client.Client
	id, key string
	sentAt  time.Time
}

// ask writes the question, or renews it if that is due. A renewal wakes no lbsync.
func (q *question) ask(ctx context.Context) (err error) {
	if time.Since(q.sentAt) < rereadPeriod {
		return nil
	}
	if !q.sentAt.IsZero() {
		_, err = q.client.Set(ctx, q.key, "", client.SetOptions{TTL: questionTTL, Refresh: true})
	}
	if q.sentAt.IsZero() || client.IsNotFound(err) { // It may have been lost with its node.
		_, err = q.client.Set(ctx, q.key, "", client.SetOptions{TTL: questionTTL})
	}
	if err == nil {
		q.sentAt = time.Now()
	}
	return err
}

// withdraw deletes the question, also after an interrupt.
func (q *question) withdraw(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), withdrawTimeout)
	defer cancel()
	_, _ = q.client.Delete(ctx, q.key, client.DeleteOptions{}) // Else it expires.
}
