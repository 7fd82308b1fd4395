package wait

import (
	"context"
	"errors"
	"time"

	"rollcall/registry/client"
)

const (
	// QuestionTTL is how long a question outlasts a wait that was killed.
	QuestionTTL = 10 * time.Second
	// RenewPeriod is how often a question is renewed.
	RenewPeriod = 2 * time.Second
	// renewMargin is the time before a deadline in which no question is renewed: a write that is cut off can arrive after the withdrawal.
	renewMargin = 100 * time.Millisecond
)

// Questions are keys that have the load balancers report anew. A report that names one is younger than it.
type Questions struct {
	Client *client.Client
	// Value is that of each key.
	Value string

	sentAt map[string]time.Time // zero for one that may not have arrived
}

// Ask writes a question, or writes it again if that is due: its node may have died. A renewal wakes no lbsync.
func (q *Questions) Ask(ctx context.Context, key string) error {
	if q.sentAt == nil {
		q.sentAt = map[string]time.Time{}
	}
	if time.Since(q.sentAt[key]) < RenewPeriod {
		return nil
	}
	deadline, hasDeadline := ctx.Deadline()
	if hasDeadline && time.Until(deadline) < renewMargin && q.Has(key) {
		return nil
	}
	began := time.Now()
	_, err := q.Client.Set(ctx, key, q.Value, client.SetOptions{TTL: QuestionTTL})
	if q.sentAt[key] = began; err != nil {
		q.sentAt[key] = time.Time{}
	}
	return err
}

// Has reports whether a question was asked.
func (q *Questions) Has(key string) bool { return !q.sentAt[key].IsZero() }

// ErrExpired means that a question was gone for a while, as after a pause of this process.
var ErrExpired = errors.New("the question has expired")

// Hold renews the questions of at least an age. Unlike [Questions.Ask], it fails if one has expired.
func (q *Questions) Hold(ctx context.Context, age time.Duration) error {
	for key, at := range q.sentAt {
		if time.Since(at) < age {
			continue
		}
		q.sentAt[key] = time.Now()
		if _, err := q.Client.Update(ctx, key, q.Value, client.UpdateOptions{TTL: QuestionTTL}); client.IsNotFound(err) {
			return ErrExpired
		} else if err != nil {
			return err
		}
	}
	return nil
}

// Withdraw deletes the questions within a time, also after an interrupt. Otherwise they expire.
func (q *Questions) Withdraw(ctx context.Context, limit time.Duration) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	for key := range q.sentAt {
		_, _ = q.Client.Delete(ctx, key, client.DeleteOptions{})
	}
	clear(q.sentAt)
}
