// Package cloudtest has small fakes of the services that AWS and GCP have for their machines.
package cloudtest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// AWS answers the SDK for the machine i-1 with the address 10.0.1.1. It belongs to the autoscaling group "web", in which a machine may
// wait by the hook "drain".
type AWS struct {
	*Issuer
	server *httptest.Server

	mu        sync.Mutex        // guards what follows
	metadata  map[string]string // by the path below meta-data
	ahead     time.Duration     // of the machine's clock
	session   time.Time         // when the credentials of the machine's role end
	states    []string          // of the machine in its group: for each question one, the last one for all others
	refusal   string            // code of the error that the group answers, empty for none
	completed []string          // hooks
}

// StartAWS starts the services.
func StartAWS(t *testing.T) *AWS {
	t.Helper()
	a := &AWS{
		Issuer: newIssuer(t, "https://abc.tokens.sts.global.api.aws"), session: time.Now().Add(6 * time.Hour), states: []string{"InService"},
		metadata: map[string]string{"iam/security-credentials/": "web-role"},
	}
	a.server = httptest.NewServer(a)
	t.Cleanup(a.server.Close)
	return a
}

// NewAWS starts the services and has the SDK use them. The test cannot be parallel.
func NewAWS(t *testing.T) *AWS {
	t.Helper()
	a := StartAWS(t)
	for _, variable := range a.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	return a
}

// Environ returns the variables that have the SDK use the services.
func (a *AWS) Environ() []string {
	return []string{
		"AWS_EC2_METADATA_SERVICE_ENDPOINT=" + a.server.URL, "AWS_ENDPOINT_URL=" + a.server.URL, "AWS_REGION=", "AWS_PROFILE=",
		"AWS_ACCESS_KEY_ID=", "AWS_SECRET_ACCESS_KEY=", "AWS_CONFIG_FILE=/dev/null", "AWS_SHARED_CREDENTIALS_FILE=/dev/null",
	}
}

// Set gives a value to a path of the metadata. Without one it is removed.
func (a *AWS) Set(path, value string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.metadata[path] = value
}

// SetTime sets how far the clock of AWS is ahead of the machine's, and how long the credentials of the machine's role are good.
func (a *AWS) SetTime(ahead, session time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ahead, a.session = ahead, time.Now().Add(ahead+session)
}

// SetStates sets what the group answers about the machine, in turn. An error that is not empty answers each question.
func (a *AWS) SetStates(refusal string, states ...string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refusal, a.states, a.completed = refusal, states, nil
}

// Completed returns the hooks that were completed since the last call of SetStates.
func (a *AWS) Completed() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return strings.Join(a.completed, " ")
}

func (a *AWS) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now().Add(a.ahead)
	w.Header().Set("Date", now.UTC().Format(http.TimeFormat))
	const session = "x-aws-ec2-metadata-token"
	path, isMetadata := strings.CutPrefix(r.URL.Path, "/latest/")
	switch {
	case !isMetadata:
		a.serveAPI(w, r, now)
	case path == "api/token" && r.Method == http.MethodPut:
		w.Header().Set(session+"-ttl-seconds", r.Header.Get(session+"-ttl-seconds"))
		fmt.Fprint(w, "session")
	case r.Header.Get(session) != "session": // IMDSv2
		w.WriteHeader(http.StatusUnauthorized)
	case path == "dynamic/instance-identity/document":
		fmt.Fprint(w, `{"instanceId":"i-1","availabilityZone":"eu-west-1a","region":"eu-west-1"}`)
	case path == "meta-data/iam/security-credentials/web-role":
		_ = json.NewEncoder(w).Encode(map[string]any{
			"Code": "Success", "AccessKeyId": "key", "SecretAccessKey": "secret", "Token": "token", "Expiration": a.session,
		})
	default:
		value := a.metadata[strings.TrimPrefix(path, "meta-data/")]
		if value == "" {
			w.WriteHeader(http.StatusNotFound)
		}
		fmt.Fprint(w, value)
	}
}

// serveAPI answers calls of STS and Auto Scaling.
func (a *AWS) serveAPI(w http.ResponseWriter, r *http.Request, now time.Time) {
	action := r.PostFormValue("Action")
	fail := func(code, message string) {
		w.WriteHeader(http.StatusBadRequest)
		fmt.Fprintf(w, "<ErrorResponse><Error><Type>Sender</Type><Code>%s</Code><Message>%s</Message></Error></ErrorResponse>", code, message)
	}
	answer := func(result string) {
		fmt.Fprintf(w, "<%[1]sResponse><%[1]sResult>%[2]s</%[1]sResult></%[1]sResponse>", action, result)
	}
	signed, _ := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
	switch {
	case now.Sub(signed).Abs() > 5*time.Minute:
		fail("RequestTimeTooSkewed", "the clocks differ")
	case !strings.Contains(r.Header.Get("Authorization"), "Credential=key/"):
		fail("MissingAuthenticationToken", "not signed")
	case action == "GetWebIdentityToken":
		seconds, _ := strconv.Atoi(r.PostFormValue("DurationSeconds"))
		life := time.Duration(seconds) * time.Second
		if life < time.Minute || life > time.Hour || now.Add(life).After(a.session) {
			fail("SessionDurationEscalationException", "the token would outlive the session")
			return
		}
		answer("<WebIdentityToken>" + a.Sign(r.PostFormValue("Audience.member.1"), now, life, map[string]any{
			"sub": "arn:aws:iam::123456789012:role/web-role", "https://sts.amazonaws.com/": map[string]any{
				"ec2_source_instance_arn":          "arn:aws:ec2:eu-west-1:123456789012:instance/i-1",
				"ec2_instance_source_private_ipv4": "10.0.1.1",
			},
		}) + "</WebIdentityToken>")
	case a.refusal != "":
		fail(a.refusal, "not authorized")
	case action == "DescribeAutoScalingInstances" && r.PostFormValue("InstanceIds.member.1") == "i-1":
		answer("<AutoScalingInstances><member><AutoScalingGroupName>web</AutoScalingGroupName><InstanceId>i-1</InstanceId><LifecycleState>" +
			a.states[0] + "</LifecycleState></member></AutoScalingInstances>")
		a.states = a.states[min(1, len(a.states)-1):]
	case action == "CompleteLifecycleAction":
		hook := r.PostFormValue("LifecycleHookName")
		if hook != "drain" || r.PostFormValue("AutoScalingGroupName") != "web" || slices.Contains(a.completed, hook) {
			fail("ValidationError", "No active Lifecycle Action found with instance ID "+r.PostFormValue("InstanceId"))
			return
		}
		a.completed = append(a.completed, hook)
		answer("")
	default:
		fail("InvalidAction", action)
	}
}
