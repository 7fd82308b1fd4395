package agent

import (
	"context"
	"errors"
	"sync"
	"time"

	"rollcall/internal/model/healthcheck"
)

// A lateProbe tells a busy service from one that hangs. A check waits in the service's queue, so its time-out says nothing of that. The probe
// lets one check at a time run on after its time-out, and remembers how that has ended.
type lateProbe struct {
	try   probe
	limit time.Duration

	mu        sync.Mutex // guards what follows
	isRunning bool
	// answers counts the checks that were answered in time. Each makes the earlier late ones irrelevant.
	answers   int
	hasResult bool
	result    error
}

// until returns the probe. Its late checks end with a context.
func (p *lateProbe) until(serviceCtx context.Context) probe {
	return func(ctx context.Context) error {
		answers, isFree := p.begin()
		if !isFree {
			return p.try(ctx)
		}
		result := make(chan error, 1)
		go func() {
			err := p.try.within(serviceCtx, p.limit)
			p.end(answers, err)
			result <- err
		}()
		select {
		case err := <-result:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (p *lateProbe) begin() (answers int, isFree bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	isFree = !p.isRunning
	p.isRunning = true
	return p.answers, isFree
}

func (p *lateProbe) end(answers int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isRunning = false
	p.hasResult = answers == p.answers
	p.result = err
}

// explain takes the result of each check, and returns its cause. For a time-out, that includes what has become of a late check.
func (p *lateProbe) explain(err error) (cause string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !isTimeout(err) {
		p.answers++
		p.hasResult = false
	}
	switch {
	case err == nil:
		return ""
	case !p.hasResult:
		return causeOf(err)
	case p.result == nil:
		return causeOf(err) + healthcheck.AnswersLate
	case isTimeout(p.result):
		return healthcheck.NoResponse + p.limit.String()
	}
	return causeOf(p.result)
}

func isTimeout(err error) bool {
	return errors.As(err, new(timeoutError)) || errors.As(err, new(hangError))
}
