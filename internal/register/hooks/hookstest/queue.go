package hookstest

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/ops/machines"
	"rollcall/internal/register/hooks"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/metrics"
	"rollcall/registry/client"
)

// TestQueue tests how nodes handle the messages of a queue. newSQS starts an SQS that ends with the test. With an [SQS] the time is fake.
func TestQueue(t *testing.T, newSQS func(t *testing.T) http.Handler) {
	t.Helper()
	for name, test := range map[string]func(*site){
		"messages": testMessages, "a node dies": testNodeDies, "a node dies without a queue": testQueueAway, "others are away": testOthersAway,
		"a late start without AWS": testLateStart, "many starts": testManyStarts, "a new root volume": testNewRootVolume, "rate exceeded": testRateExceeded,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			handler := newSQS(t)
			if _, isMock := handler.(*SQS); isMock {
				synctest.Test(t, func(t *testing.T) { test(newSite(t, InMemory(handler))) })
				return
			}
			test(newSite(t, New(t, handler)))
		})
	}
}

const patient = time.Minute // More than any step of a test takes.

// A site is an AWS with a queue and a group, and a registry with a balancer.
type site struct {
	t        *testing.T
	aws      *AWS
	sqs      *sqs.Client
	queue    string
	node     http.RoundTripper
	registry *client.Client
	balancer *lbtest.Follower
}

func newSite(t *testing.T, cloud *AWS) *site {
	t.Helper()
	s := &site{t: t, aws: cloud}
	s.sqs = sqs.NewFromConfig(s.aws.Config)
	queue, err := s.sqs.CreateQueue(t.Context(), &sqs.CreateQueueInput{QueueName: aws.String("lifecycle-" + rand.Text())}) // Emulators may share their queues.
	if err != nil {
		t.Fatal(err)
	}
	s.queue = *queue.QueueUrl
	s.registry, s.node = nodetest.InMemory(t)
	s.balancer = lbtest.Follow(t, s.registry, "lb1", "/frontends")
	return s
}

// A wire can be cut: then nothing gets through, in both directions.
type wire struct{ cut atomic.Bool }

// A link sends requests over a wire.
type link struct {
	*wire
	send func(*http.Request) (*http.Response, error)
}

// Do implements [aws.HTTPClient].
func (l link) Do(r *http.Request) (*http.Response, error) { return l.RoundTrip(r) }

// RoundTrip implements [http.RoundTripper].
func (l link) RoundTrip(r *http.Request) (*http.Response, error) {
	if l.cut.Load() {
		return nil, errors.New("cut")
	}
	return l.send(r)
}

// read reads the queue as a node does, until the test ends or stop is called.
func (s *site) read(toAWS, toRegistry *wire, change func(*hooks.Queue)) (stop func()) {
	s.t.Helper()
	c, err := client.New([]string{nodetest.MemoryURL}, client.Options{Transport: link{toRegistry, s.node.RoundTrip}})
	if err != nil {
		s.t.Fatal(err)
	}
	q := &hooks.Queue{
		URL: s.queue, Machines: &machines.Machines{Client: c, Reports: dirs.Reports}, DrainTimeout: patient, LaunchTimeout: patient,
		Lock: 3 * time.Second, Places: hooks.Places, AWS: s.aws.Config.Copy(), Log: slog.New(slog.DiscardHandler),
	}
	q.AWS.HTTPClient = link{toAWS, s.aws.Config.HTTPClient.Do}
	if change != nil {
		change(q)
	}
	ctx, cancel := context.WithCancel(s.t.Context())
	done := make(chan struct{})
	go func() { defer close(done); q.Run(ctx) }()
	stop = func() { cancel(); <-done }
	s.t.Cleanup(stop)
	return stop
}

func (s *site) send(body string) {
	s.t.Helper()
	if _, err := s.sqs.SendMessage(s.t.Context(), &sqs.SendMessageInput{QueueUrl: &s.queue, MessageBody: &body}); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) register(id string) {
	s.t.Helper()
	nodetest.Set(s.t, s.registry, "/frontends/"+id, "127.0.0."+strings.TrimPrefix(id, "i-")+":80")
}

func (s *site) isDrained(id string) bool {
	s.t.Helper()
	_, drained, err := drain.Get(s.t.Context(), s.registry, id)
	if err != nil {
		s.t.Fatal(err)
	}
	return drained
}

// settle waits until the queue is empty, and checks which hooks were completed since the last time, in any order.
func (s *site) settle(want ...string) {
	s.t.Helper()
	lbtest.Eventually(s.t, patient, "the queue is empty", func() bool {
		out, err := s.sqs.GetQueueAttributes(s.t.Context(), &sqs.GetQueueAttributesInput{QueueUrl: &s.queue, AttributeNames: []types.QueueAttributeName{"All"}})
		if err != nil {
			s.t.Fatal(err)
		}
		return out.Attributes["ApproximateNumberOfMessages"] == "0" && out.Attributes["ApproximateNumberOfMessagesNotVisible"] == "0"
	})
	got := s.aws.TakeCompleted()
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		s.t.Errorf("completed: %q, want %q", got, want)
	}
}

// Each message ends in the right way, and each leaves the queue.
func testMessages(s *site) {
	stop := s.read(&wire{}, &wire{}, func(q *hooks.Queue) { q.LaunchTimeout = time.Second })
	for _, id := range []string{"i-1", "i-2", "i-3", "i-4", "i-5", "i-7"} {
		s.register(id)
	}
	end := s.aws.Begin("end", "i-1", "TERMINATING", "EC2")
	for _, body := range []string{
		end, end, // Twice.
		s.aws.Begin("one of two", "i-2", "TERMINATING", "EC2"), s.aws.Begin("other of two", "i-2", "TERMINATING", "EC2"),
		s.aws.Begin("unknown", "i-9", "TERMINATING", "EC2"),
		s.aws.Begin("sleep", "i-3", "TERMINATING", "WarmPool"),
		message("late sleep", "i-4", "TERMINATING", "WarmPool"), // The machine is back.
		s.aws.Begin("prepare", "i-7", "LAUNCHING", "WarmPool"),
		`{"detail":{"instance-id":"i-5","instance-action":"terminate"}}`,
		s.aws.Begin("broken", "i-6", "LAUNCHING", "AutoScalingGroup"), // It never registers.
		`{"Event":"autoscaling:TEST_NOTIFICATION"}`, `{"a":`,
	} {
		s.send(body)
	}
	s.settle("i-1 CONTINUE", "i-2 CONTINUE", "i-2 CONTINUE", "i-9 CONTINUE", "i-3 CONTINUE", "i-7 CONTINUE", "i-6 ABANDON")
	for id, stays := range map[string]bool{"i-1": false, "i-2": false, "i-3": false, "i-4": true, "i-5": false, "i-7": false} {
		if _, err := s.registry.Get(s.t.Context(), "/frontends/"+id, client.GetOptions{}); stays != (err == nil) || s.isDrained(id) == stays {
			s.t.Errorf("%s: %v, drained %v", id, err, s.isDrained(id))
		}
	}
	if mark, _, err := drain.Get(s.t.Context(), s.registry, "i-1"); time.Until(mark.Until) < 48*time.Hour { // So long may other hooks hold it.
		s.t.Errorf("a machine that ends is drained until %v, %v", mark.Until, err)
	}
	stop()
	s.read(&wire{}, &wire{}, nil)
	s.send(message("late start", "i-1", "LAUNCHING", "AutoScalingGroup"))
	s.register("i-3")
	s.send(s.aws.Begin("wake up", "i-3", "LAUNCHING", "AutoScalingGroup"))
	s.settle("i-3 CONTINUE")
	if !s.isDrained("i-1") || s.isDrained("i-3") {
		s.t.Errorf("after a late start: drained %v; after the warm pool: drained %v", s.isDrained("i-1"), s.isDrained("i-3"))
	}
}

// A node that dies while it handles a message is replaced by another one. Meanwhile the machine gets no new requests, and its hook waits.
func testNodeDies(s *site) {
	s.register("i-1")
	s.balancer.AwaitServing(s.t, "i-1")
	s.balancer.Busy.Store(true)
	var toAWS, toRegistry wire
	stop := s.read(&toAWS, &toRegistry, nil)
	s.send(s.aws.Begin("end", "i-1", "TERMINATING", "EC2"))
	lbtest.Eventually(s.t, patient, "drained, and the hook has a heartbeat", func() bool { return s.isDrained("i-1") && s.aws.Heartbeats() > 0 })
	toAWS.cut.Store(true)
	toRegistry.cut.Store(true)
	stop()
	s.read(&wire{}, &wire{}, nil)
	s.balancer.Busy.Store(false)
	s.settle("i-1 CONTINUE")
	if s.balancer.Up.Load() > 0 {
		s.t.Error("the machine came back")
	}
}

// A node that cannot read the queue goes on with a departure that another one has begun. The hook is completed when the queue is back.
func testQueueAway(s *site) {
	s.register("i-1")
	s.balancer.AwaitServing(s.t, "i-1")
	s.balancer.Busy.Store(true)
	var toAWS wire
	stop := s.read(&toAWS, &wire{}, nil)
	s.send(s.aws.Begin("end", "i-1", "TERMINATING", "EC2"))
	lbtest.Eventually(s.t, patient, "drained", func() bool { return s.isDrained("i-1") })
	toAWS.cut.Store(true)
	stop()
	s.read(&toAWS, &wire{}, nil)
	s.balancer.Busy.Store(false)
	lbtest.Eventually(s.t, patient, "removed", func() bool {
		_, err := s.registry.Get(s.t.Context(), "/frontends/i-1", client.GetOptions{})
		return client.IsNotFound(err)
	})
	toAWS.cut.Store(false)
	s.settle("i-1 CONTINUE")
}

// A late message does not bring back a machine that leaves, also if AWS does not say that the message is late.
func testLateStart(s *site) {
	if _, err := drain.Set(s.t.Context(), s.registry, "i-1", drain.Mark{Deadline: time.Now().Add(patient)}, time.Hour); err != nil {
		s.t.Fatal(err)
	}
	s.aws.SetAway(true)
	s.read(&wire{}, &wire{}, nil)
	s.send(message("late start", "i-1", "LAUNCHING", "AutoScalingGroup"))
	lbtest.Eventually(s.t, patient, "the message has come twice, or its hook is kept waiting", func() bool { return s.aws.Heartbeats() > 1 })
	if !s.isDrained("i-1") {
		s.t.Error("the machine is back")
	}
	s.aws.SetAway(false)
	s.settle()
}

// While the registry is away, a message waits. A balancer that does not let go delays the end only until the deadline.
func testOthersAway(s *site) {
	s.register("i-1")
	s.balancer.AwaitServing(s.t, "i-1")
	s.balancer.Busy.Store(true)
	var toRegistry wire
	toRegistry.cut.Store(true)
	s.read(&wire{}, &toRegistry, func(q *hooks.Queue) { q.DrainTimeout = 300 * time.Millisecond })
	s.send(s.aws.Begin("end", "i-1", "TERMINATING", "EC2"))
	s.send(s.aws.Begin("start", "i-2", "LAUNCHING", "AutoScalingGroup"))
	lbtest.Eventually(s.t, patient, "a hook has a heartbeat", func() bool { return s.aws.Heartbeats() > 0 })
	if got := s.aws.TakeCompleted(); len(got) > 0 {
		s.t.Errorf("completed without a registry: %q", got)
	}
	s.register("i-2")
	toRegistry.cut.Store(false)
	s.settle("i-1 CONTINUE", "i-2 CONTINUE")
}

// A machine can end while more start than there are places. A hook gets heartbeats by its own time-out, not with each lock of its message.
func testManyStarts(s *site) {
	const places = 10
	s.read(&wire{}, &wire{}, func(q *hooks.Queue) { q.Places = places })
	for i := range 2 * places {
		id := "i-" + strconv.Itoa(100+i)
		s.send(s.aws.Begin(id, id, "LAUNCHING", "AutoScalingGroup"))
	}
	lbtest.Eventually(s.t, patient, "all places are taken", func() bool { return s.aws.Heartbeats() >= places })
	time.Sleep(3 * time.Second) // one lock
	if got := s.aws.Heartbeats(); got != places {
		s.t.Errorf("%d heartbeats for %d hooks", got, places)
	}
	s.send(s.aws.Begin("end", "i-1", "TERMINATING", "EC2"))
	lbtest.Eventually(s.t, patient/2, "the end goes on", func() bool { return !s.aws.Waits("end") })
}

// A machine that gets a new root volume is drained until it is in service again. The states are those of "Replace root volumes during instance
// refresh" in the user guide of Auto Scaling.
func testNewRootVolume(s *site) {
	s.read(&wire{}, &wire{}, nil)
	for _, id := range []string{"i-1", "i-2"} {
		s.register(id)
		s.aws.SetMember(id, "ReplacingRootVolume:Wait")
		s.send(s.aws.Begin(id, id, "TERMINATING", "AutoScalingGroup"))
		s.settle(id + " CONTINUE")
	}
	s.aws.SetMember("i-1", "RootVolumeReplaced")
	s.aws.SetMember("i-2", "InService")
	lbtest.Eventually(s.t, patient, "i-2 is back", func() bool { return !s.isDrained("i-2") })
	if !s.isDrained("i-1") {
		s.t.Error("i-1 is back before it is in service")
	}
}

// A hook is completed as soon as AWS takes requests again, long before its message would come again.
func testRateExceeded(s *site) {
	requests := metrics.NewAWSRequests()
	s.aws.SetThrottles(true)
	s.read(&wire{}, &wire{}, func(q *hooks.Queue) {
		q.Lock = hooks.LockTime
		hooks.CountRequests(&q.AWS, requests)
	})
	s.send(s.aws.Begin("end", "i-1", "TERMINATING", "EC2"))
	lbtest.Eventually(s.t, patient, "a refusal is counted", func() bool { return requests.DeleteLabelValues("CompleteLifecycleAction", "throttled") })
	s.aws.SetThrottles(false)
	lbtest.Eventually(s.t, hooks.LockTime/2, "the end goes on", func() bool { return !s.aws.Waits("end") })
}
