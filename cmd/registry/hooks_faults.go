package main

import (
	"context"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/smithy-go/middleware"

	"rollcall/internal/base/faults"
	"rollcall/internal/register/hooks"
)

// registryFaultTime is how long a failed request to the registry counts as a fault. It is longer than the pauses between retries. A
// success does not end it: the rules may allow reads and refuse writes.
const registryFaultTime = time.Minute

const queueSubject = "queue"

// watchQueue records whether the clients of a configuration can read the queue.
func watchQueue(conf *aws.Config, set *faults.Set) {
	watch := func(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (middleware.InitializeOutput, middleware.Metadata, error) {
		out, metadata, err := next.HandleInitialize(ctx, in)
		if _, reads := in.Parameters.(*sqs.ReceiveMessageInput); reads {
			set.Note(faults.Source, queueSubject, err)
		}
		return out, metadata, err
	}
	conf.APIOptions = append(conf.APIOptions, func(stack *middleware.Stack) error {
		return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("faults", watch), middleware.Before)
	})
}

// A watchedSource records whether a source lists its members.
type watchedSource struct {
	source  hooks.Source
	subject string
	faults  *faults.Set
}

// Members implements [hooks.Source].
func (s watchedSource) Members(ctx context.Context, registered map[string]hooks.Member) (map[string]hooks.Member, error) {
	members, err := s.source.Members(ctx, registered)
	s.faults.Note(faults.Source, s.subject, err)
	return members, err
}

// Ended implements [hooks.EndSource].
func (s watchedSource) Ended(ctx context.Context, names []string) ([]string, error) {
	source, ok := s.source.(hooks.EndSource)
	if !ok {
		return nil, nil
	}
	ended, err := source.Ended(ctx, names)
	s.faults.Note(faults.Source, s.subject+", ended hosts", err)
	return ended, err
}
