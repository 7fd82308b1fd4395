// Package hooks lets groups of machines and the registry work together. A [Queue] has the lifecycle hooks of AWS wait for the balancers.
// A [Group] keeps the members of a [Source] in the registry.
package hooks

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/smithy-go/middleware"
	"github.com/prometheus/client_golang/prometheus"

	"rollcall/internal/base/sleep"
	"rollcall/internal/register/cloud"
	"rollcall/internal/register/cloud/lifecycle"
)

// maxPause is the longest time between two attempts at what fails.
const maxPause = time.Minute

// backoff returns the pause after so many failures in a row. It doubles with each, and differs between processes.
func backoff(first time.Duration, failures int) time.Duration {
	d := min(first<<min(failures, 5), maxPause)
	return d - rand.N(d/4+1)
}

// AwaitAWS returns the configuration of AWS as soon as it is known: the metadata service may be away. It fails only when ctx ends.
func AwaitAWS(ctx context.Context, log *slog.Logger) (aws.Config, error) {
	loading := fault{log: log, what: "load the AWS region and credentials"}
	for ; ; sleep.For(ctx, backoff(time.Second, loading.failures)) {
		conf, err := cloud.LoadAWS(ctx)
		if loading.note(ctx, err); err == nil || ctx.Err() != nil {
			return conf, err
		}
	}
}

// CountRequests has the clients of a configuration count their requests, by operation and result.
func CountRequests(conf *aws.Config, requests *prometheus.CounterVec) {
	count := func(ctx context.Context, in middleware.FinalizeInput, next middleware.FinalizeHandler) (middleware.FinalizeOutput, middleware.Metadata, error) {
		out, metadata, err := next.HandleFinalize(ctx, in)
		result := "success"
		switch {
		case isThrottled(err):
			result = "throttled"
		case err != nil && ctx.Err() == nil && !lifecycle.IsOver(err):
			result = "failure"
		}
		requests.WithLabelValues(middleware.GetOperationName(ctx), result).Inc()
		return out, metadata, err
	}
	conf.APIOptions = append(conf.APIOptions, func(stack *middleware.Stack) error {
		return stack.Finalize.Add(middleware.FinalizeMiddlewareFunc("count", count), middleware.After)
	})
}

// isThrottled tells whether AWS has answered "Rate exceeded", or the SDK holds back because it has done so too often.
func isThrottled(err error) bool {
	_, holdsBack := errors.AsType[ratelimit.QuotaExceededError](err)
	return holdsBack || retry.IsErrorThrottles(retry.DefaultThrottles).IsErrorThrottle(err).Bool()
}

// A fault is logged when it begins and when it ends. It is for one goroutine.
type fault struct {
	log      *slog.Logger
	what     string // cannot be done
	failures int    // in a row
}

// note takes the outcome of an attempt.
func (f *fault) note(ctx context.Context, err error) {
	switch {
	case ctx.Err() != nil:
	case err != nil && f.failures == 0:
		f.log.WarnContext(ctx, "operation failed; retrying", "action", f.what, "error", cloud.Explain(err))
	case err == nil && f.failures > 0:
		f.log.InfoContext(ctx, "operation recovered", "action", f.what)
	}
	if f.failures++; err == nil {
		f.failures = 0
	}
}
