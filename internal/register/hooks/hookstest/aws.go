// Package hookstest has a small AWS, and the tests of a queue that run with any SQS.
package hookstest

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"

	"rollcall/internal/server/direct"
	"rollcall/internal/server/node/nodetest"
)

// AWS is an Auto Scaling with one group that has the name web, an EC2 with its members, and an SQS.
type AWS struct {
	// Config is for the real clients.
	Config aws.Config

	sqs http.Handler

	mu         sync.Mutex        // guards what follows
	away       bool              // It answers nothing.
	throttles  bool              // It answers "Rate exceeded".
	states     map[string]string // of the members, by their ids
	active     map[string]string // instances for which a hook waits, by its token
	completed  []string
	heartbeats int
}

// New starts one that ends with the test.
func New(t *testing.T, sqs http.Handler) *AWS {
	t.Helper()
	a := InMemory(sqs)
	server := httptest.NewServer(a)
	t.Cleanup(server.Close)
	a.Config.BaseEndpoint, a.Config.HTTPClient = &server.URL, server.Client()
	return a
}

// InMemory returns one that only its Config reaches, without sockets, for a synctest bubble.
func InMemory(sqs http.Handler) *AWS {
	a := &AWS{sqs: sqs, states: map[string]string{}, active: map[string]string{}}
	a.Config = aws.Config{
		Region: "eu-west-1", BaseEndpoint: aws.String(nodetest.MemoryURL), Credentials: credentials.NewStaticCredentialsProvider("AKID", "secret", ""),
		RetryMaxAttempts: 1, HTTPClient: &http.Client{Transport: &direct.Transport{Handler: a}},
	}
	return a
}

// Setenv has the commands of this process use it until the test ends.
func (a *AWS) Setenv(t *testing.T) {
	t.Helper()
	for _, variable := range a.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
}

// Environ returns the variables of [AWS.Setenv], for another process.
func (a *AWS) Environ() []string {
	return []string{
		"AWS_ENDPOINT_URL=" + *a.Config.BaseEndpoint, "AWS_REGION=" + a.Config.Region, "AWS_ACCESS_KEY_ID=AKID", "AWS_SECRET_ACCESS_KEY=secret",
		"AWS_EC2_METADATA_DISABLED=true",
	}
}

// SetAway has it refuse everything, or not.
func (a *AWS) SetAway(away bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.away = away
}

// SetThrottles has it say that it gets too many requests, or not.
func (a *AWS) SetThrottles(throttles bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.throttles = throttles
}

// SetMember gives an instance a state in the group; an empty one takes it out.
func (a *AWS) SetMember(id, state string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.states[id] = state
	if state == "" {
		delete(a.states, id)
	}
}

// Begin has a hook wait for an instance, and returns EventBridge's message about it. The transition is TERMINATING or LAUNCHING, the
// destination EC2, AutoScalingGroup or WarmPool.
func (a *AWS) Begin(token, id, transition, destination string) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.active[token] = id
	return message(token, id, transition, destination)
}

func message(token, id, transition, destination string) string {
	return fmt.Sprintf(`{"source":"aws.autoscaling","detail":{"LifecycleActionToken":%q,"AutoScalingGroupName":"web","LifecycleHookName":"rollcall",
		"EC2InstanceId":%q,"LifecycleTransition":"autoscaling:EC2_INSTANCE_%s","Destination":%q}}`, token, id, transition, destination)
}

// Waits tells whether a hook waits.
func (a *AWS) Waits(token string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.active[token] != ""
}

// Heartbeats counts those of hooks, also while AWS is away.
func (a *AWS) Heartbeats() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.heartbeats
}

// TakeCompleted returns the hooks that were completed since the last call, as "i-1 CONTINUE".
func (a *AWS) TakeCompleted() (all []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	all, a.completed = a.completed, nil
	return all
}

// ServeHTTP implements [http.Handler].
func (a *AWS) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.Header.Get("X-Amz-Target"), "AmazonSQS.") {
		a.sqs.ServeHTTP(w, r)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	id, token, action := r.FormValue("InstanceId"), r.FormValue("LifecycleActionToken"), r.FormValue("Action")
	isHook := action == "CompleteLifecycleAction" || action == "RecordLifecycleActionHeartbeat"
	if action == "RecordLifecycleActionHeartbeat" {
		a.heartbeats++
	}
	switch {
	case !strings.HasPrefix(r.Header.Get("Authorization"), "AWS4-HMAC-SHA256 Credential=AKID/"):
		refuse(w, http.StatusForbidden, "AuthFailure", "not signed")
	case a.away:
		refuse(w, http.StatusInternalServerError, "InternalFailure", "away")
	case a.throttles:
		refuse(w, http.StatusBadRequest, "Throttling", "Rate exceeded")
	case action == "DescribeLifecycleHooks":
		answer(w, action, "<LifecycleHooks><member><HeartbeatTimeout>300</HeartbeatTimeout></member></LifecycleHooks>")
	case action == "DescribeAutoScalingInstances":
		answer(w, action, "<AutoScalingInstances>"+a.members(func(id string) bool {
			return slices.ContainsFunc(slices.Collect(maps.Values(r.Form)), func(v []string) bool { return v[0] == id })
		})+"</AutoScalingInstances>")
	case isHook && (id == "" || a.active[token] != id):
		refuse(w, http.StatusBadRequest, "ValidationError", "No active Lifecycle Action found with instance ID "+id)
	case action == "CompleteLifecycleAction":
		delete(a.active, token)
		a.completed = append(a.completed, id+" "+r.FormValue("LifecycleActionResult"))
		answer(w, action, "")
	case isHook:
		answer(w, action, "")
	case action == "DescribeAutoScalingGroups":
		answer(w, action, a.groups(r.FormValue("AutoScalingGroupNames.member.1")))
	case action == "DescribeInstances":
		fmt.Fprintf(w, "<DescribeInstancesResponse><reservationSet>%s</reservationSet></DescribeInstancesResponse>", a.instances(r))
	default:
		refuse(w, http.StatusBadRequest, "InvalidAction", action)
	}
}

func (a *AWS) groups(name string) string {
	if name != "web" {
		return "<AutoScalingGroups/>"
	}
	members := a.members(func(string) bool { return true })
	return "<AutoScalingGroups><member><AutoScalingGroupName>web</AutoScalingGroupName><Instances>" + members + "</Instances></member></AutoScalingGroups>"
}

func (a *AWS) members(isAsked func(id string) bool) string {
	var members strings.Builder
	for id, state := range a.states {
		if isAsked(id) {
			fmt.Fprintf(&members, "<member><InstanceId>%s</InstanceId><LifecycleState>%s</LifecycleState><AvailabilityZone>eu-west-1a</AvailabilityZone></member>", id, state)
		}
	}
	return members.String()
}

// instances gives i-7 the address 127.0.0.7.
func (a *AWS) instances(r *http.Request) string {
	var all strings.Builder
	for i := 1; ; i++ {
		id := r.FormValue(fmt.Sprintf("Filter.1.Value.%d", i))
		if id == "" {
			return all.String()
		}
		state := cmp.Or(map[string]string{"Terminating": "shutting-down", "Terminated": "terminated"}[a.states[id]], "running")
		fmt.Fprintf(&all, "<item><instancesSet><item><instanceId>%s</instanceId><privateIpAddress>127.0.0.%s</privateIpAddress>"+
			"<instanceState><name>%s</name></instanceState></item></instancesSet></item>", id, strings.TrimPrefix(id, "i-"), state)
	}
}

func answer(w http.ResponseWriter, action, result string) {
	w.Header().Set("Content-Type", "text/xml")
	fmt.Fprintf(w, "<%[1]sResponse><%[1]sResult>%[2]s</%[1]sResult></%[1]sResponse>", action, result)
}

func refuse(w http.ResponseWriter, status int, code, message string) {
	w.Header().Set("Content-Type", "text/xml")
	w.WriteHeader(status)
	fmt.Fprintf(w, "<ErrorResponse><Error><Code>%s</Code><Message>%s</Message></Error></ErrorResponse>", code, message)
}
