package hooks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/autoscaling"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"golang.org/x/sync/semaphore"

	"rollcall/internal/base/sleep"
	"rollcall/internal/model/drain"
	"rollcall/internal/ops/machines"
	"rollcall/internal/register/cloud/lifecycle"
)

// LockTime is the usual time for which a message belongs to the node that has read it. If the node dies, another one gets the message then.
const LockTime = time.Minute

// Places is the usual number of starts, and of ends, that a node handles at a time.
const Places = 1000

const (
	// receiveTime is how long a request waits for messages; more is not possible.
	receiveTime = 20 * time.Second
	// batch is how many messages a request can bring.
	batch = 10
	// retryPause is the time between two attempts to read the queue if that fails.
	retryPause = 5 * time.Second
	// lockTimeout bounds a request about a lock, also the last one of a node that stops.
	lockTimeout = 5 * time.Second
	// poolStay is how long a machine in a warm pool stays drained. It normally ends with the message that the machine starts.
	poolStay = 30 * 24 * time.Hour
	// endStay is how long a machine that ends stays drained. Other hooks may hold it for 48 hours, and its id does not return.
	endStay = 3 * 24 * time.Hour
	// These are the reasons of departures that end when AWS has the machine in service again.
	newRootVolume, inWarmPool = "its root volume is replaced", "in the warm pool"
)

// A Queue is an SQS queue with messages about machines that start or end. Several nodes can read it: each message is handled by one.
type Queue struct {
	URL      string
	Machines *machines.Machines
	// DrainTimeout is how long the end of a machine waits for the balancers. Then the machine ends all the same.
	DrainTimeout time.Duration
	// LaunchTimeout is how long a machine may take from its start until the balancers serve it. Then its group gives it up.
	LaunchTimeout time.Duration
	// Lock is how long a message belongs to this process if it does not ask for more time.
	Lock time.Duration
	// Places is how many starts this process handles at a time. Ends have as many places of their own.
	Places int64
	AWS    aws.Config
	Log    *slog.Logger

	messages *sqs.Client
	scaling  *scaling
	failing  sync.Map // the ids of instances with a failure that was logged
	leaving  departures
}

// Run handles messages until ctx ends. What is not done then, another node does.
func (q *Queue) Run(ctx context.Context) {
	q.messages, q.scaling = sqs.NewFromConfig(q.AWS), &scaling{api: autoscaling.NewFromConfig(q.AWS), shortest: q.Lock / 3, log: q.Log}
	q.leaving.log = q.Log
	defer q.leaving.group.Wait()
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { q.takeBack(ctx) })
	starts, ends := semaphore.NewWeighted(q.Places), semaphore.NewWeighted(q.Places)
	reading := fault{log: q.Log, what: "read the queue"}
	for ctx.Err() == nil {
		out, err := q.messages.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{
			QueueUrl: &q.URL, MaxNumberOfMessages: batch, WaitTimeSeconds: seconds(receiveTime), VisibilityTimeout: seconds(q.Lock),
		})
		reading.note(ctx, err)
		if err != nil {
			q.resume(ctx)
			sleep.For(ctx, retryPause)
			continue
		}
		for _, m := range out.Messages {
			e, free := q.read(ctx, m), ends
			if e.isStart() {
				free = starts
			}
			if free.TryAcquire(1) { // Otherwise it comes again when its lock ends.
				group.Go(func() {
					defer free.Release(1)
					q.handle(ctx, m, e)
				})
			}
		}
	}
}

// read returns what a message asks for: nothing, if it is not understood.
func (q *Queue) read(ctx context.Context, m types.Message) event {
	e, err := parse(aws.ToString(m.Body))
	if err != nil {
		q.Log.WarnContext(ctx, "deleting an unrecognized message", "error", err, "body", fmt.Sprintf("%.300s", aws.ToString(m.Body)))
		return event{}
	}
	return e
}

// takeBack ends the drain of machines that are in service again, until ctx ends. After a new root volume no message says that. And a late
// message may have drained a machine that was back from the warm pool, while AWS could not be asked.
func (q *Queue) takeBack(ctx context.Context) {
	asking := fault{log: q.Log, what: "check whether drained machines are back in service (autoscaling:DescribeAutoScalingInstances)"}
	for ; ctx.Err() == nil; sleep.For(ctx, backoff(q.Lock/12, asking.failures)) {
		marks, _ := q.Machines.Departures(ctx, "/") // The next round asks again.
		maps.DeleteFunc(marks, func(_ string, m drain.Mark) bool {
			age := q.Machines.Client.Now().Sub(m.At)
			mayBeBack := m.Reason == newRootVolume || m.Reason == inWarmPool && age < time.Hour
			return !mayBeBack || !m.Removed || age < q.Lock/6 // AWS's answers may be some seconds old.
		})
		back, err := q.scaling.inService(ctx, slices.Collect(maps.Keys(marks)))
		for _, id := range back {
			err = errors.Join(err, q.Machines.Return(ctx, id, marks[id].By))
		}
		asking.note(ctx, err)
	}
}

// resume goes on with departures that the registry knows. Their messages cannot be read now.
func (q *Queue) resume(ctx context.Context) {
	marks, err := q.Machines.Departures(ctx, "/")
	if err != nil {
		q.Log.DebugContext(ctx, "failed to resume drains", "error", err)
	}
	for id, mark := range marks {
		if !mark.Removed {
			q.leaving.start(ctx, id, func(ctx context.Context) (users string, err error) { return q.Machines.Resume(ctx, id, mark) })
		}
	}
}

func seconds(d time.Duration) int32 { return int32(d / time.Second) }

// handle does what a message asks for, and deletes it. After a failure it stays, and comes again when the lock ends.
func (q *Queue) handle(ctx context.Context, m types.Message, e event) {
	working, done := context.WithCancel(ctx)
	var holding sync.WaitGroup
	holding.Go(func() { q.hold(working, m) })
	holding.Go(func() { q.scaling.keepWaiting(working, e) })
	err := q.do(ctx, e)
	done()
	holding.Wait()
	switch id := e.action.Instance; {
	case err == nil:
		q.failing.Delete(id)
		q.remove(ctx, m)
	case ctx.Err() != nil:
		q.lock(context.WithoutCancel(ctx), m, 0) // Another node need not wait.
	default:
		if _, told := q.failing.LoadOrStore(id, true); !told {
			q.Log.WarnContext(ctx, "failed to handle a message; retrying", "instance_id", id, "error", err)
		}
	}
}

func (q *Queue) do(ctx context.Context, e event) error {
	switch e.kind {
	case launching:
		return q.launch(ctx, e, q.serve)
	case warming:
		return q.launch(ctx, e, q.warm)
	case terminating:
		return q.terminate(ctx, e)
	case interrupted:
		return q.drain(ctx, e, machines.Stay)
	case other:
	}
	return nil
}

// terminate lets a group go on with the end of an instance when no balancer uses it any more.
func (q *Queue) terminate(ctx context.Context, e event) error {
	stay := endStay
	if e.destination == toPool || e.destination == toGroup {
		if lifecycle.IsOver(q.scaling.heartbeat(ctx, e.action)) {
			return nil // The message is late, and the instance may be back already.
		}
		stay = poolStay
	}
	if err := q.drain(ctx, e, stay); err != nil {
		return err
	}
	return q.scaling.complete(ctx, e.action, lifecycle.Continue)
}

// drain takes an instance out of service, and keeps it out for some time.
func (q *Queue) drain(ctx context.Context, e event, stay time.Duration) error {
	d := machines.Departure{By: "autoscaling group " + e.action.Group, Timeout: q.DrainTimeout, Stay: stay}
	switch {
	case e.kind == interrupted:
		d.By = "a spot interruption"
	case e.destination == toGroup:
		d.Reason = newRootVolume
	case e.destination == toPool:
		d.Reason = inWarmPool
	}
	users, err := q.Machines.Drain(ctx, e.action.Instance, d)
	if err == nil {
		logGone(ctx, q.Log, e.action.Instance, users)
	}
	return err
}

// launch lets a group go on with the start of an instance when it is ready. await returns why that is not so in time.
func (q *Queue) launch(ctx context.Context, e event, await func(context.Context, event) (problem string, err error)) error {
	waits := q.scaling.patiently(ctx, func() error { return q.scaling.heartbeat(ctx, e.action) })
	if lifecycle.IsOver(waits) {
		return nil // The message is late, and the instance may be on its way out.
	}
	if _, drained, err := drain.Get(ctx, q.Machines.Client, e.action.Instance); err != nil || drained && waits != nil {
		return cmp.Or(err, waits) // Only AWS knows whether the instance comes or goes.
	}
	problem, err := await(ctx, e)
	if err != nil {
		return err
	}
	if problem != "" {
		q.Log.WarnContext(ctx, "abandoning the launch of a new machine", "instance_id", e.action.Instance, "cause", problem)
		return q.scaling.complete(ctx, e.action, lifecycle.Abandon)
	}
	q.Log.InfoContext(ctx, "new machine is ready", "instance_id", e.action.Instance)
	return q.scaling.complete(ctx, e.action, lifecycle.Continue)
}

// serve waits until all balancers serve an instance.
func (q *Queue) serve(ctx context.Context, e event) (problem string, err error) {
	if err := q.Machines.Return(ctx, e.action.Instance, ""); err != nil {
		return "", err
	}
	return q.Machines.AwaitServed(ctx, e.action.Instance, q.LaunchTimeout)
}

// warm waits until an instance on its way to a warm pool has registered, and takes it out of service: its group may stop it next.
func (q *Queue) warm(ctx context.Context, e event) (problem string, err error) {
	if mark, drained, err := drain.Get(ctx, q.Machines.Client, e.action.Instance); err != nil || drained && mark.Removed {
		return "", err // The message comes once more.
	}
	problem, err = q.Machines.AwaitRegistered(ctx, e.action.Instance, q.LaunchTimeout)
	if problem != "" || err != nil {
		return problem, err
	}
	return "", q.drain(ctx, e, poolStay)
}

// hold keeps the lock of a message until ctx ends.
func (q *Queue) hold(ctx context.Context, m types.Message) {
	for sleep.For(ctx, q.Lock/3) {
		q.lock(ctx, m, q.Lock)
	}
}

// lock has a message belong to this node for some time from now on. If it fails, another node may do the same work, which does no harm.
func (q *Queue) lock(ctx context.Context, m types.Message, d time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	_, err := q.messages.ChangeMessageVisibility(ctx, &sqs.ChangeMessageVisibilityInput{
		QueueUrl: &q.URL, ReceiptHandle: m.ReceiptHandle, VisibilityTimeout: seconds(d),
	})
	if err != nil {
		q.Log.DebugContext(ctx, "failed to change the visibility timeout of a message", "error", err)
	}
}

// remove deletes a message. If it fails, the message comes again, and finds nothing to do.
func (q *Queue) remove(ctx context.Context, m types.Message) {
	if _, err := q.messages.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: &q.URL, ReceiptHandle: m.ReceiptHandle}); err != nil {
		q.Log.DebugContext(ctx, "failed to delete a message", "error", err)
	}
}
