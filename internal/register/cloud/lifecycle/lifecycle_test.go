package lifecycle

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/autoscaling"
)

// The answers are those of Auto Scaling. An action that is over is no error.
func TestComplete(t *testing.T) {
	t.Parallel()
	var status int
	var code, message, form string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm() // A faulty form has not what the test wants.
		form = r.Form.Encode()
		w.WriteHeader(status)
		fmt.Fprintf(w, "<ErrorResponse><Error><Type>Sender</Type><Code>%s</Code><Message>%s</Message></Error></ErrorResponse>", code, message)
	}))
	defer server.Close()
	api := autoscaling.New(autoscaling.Options{
		BaseEndpoint: &server.URL, Region: "eu-west-1", Credentials: credentials.NewStaticCredentialsProvider("key", "secret", ""), Retryer: aws.NopRetryer{},
	})
	for _, c := range []struct {
		status              int
		code, message, want string
	}{
		{400, "ValidationError", "No active Lifecycle Action found with instance ID i-1", ""},
		{400, "ValidationError", "AutoScalingGroup name not found", "name not found"},
		{403, "AccessDenied", "User is not authorized", "not authorized"},
	} {
		status, code, message = c.status, c.code, c.message
		err := Complete(t.Context(), api, Action{Group: "web", Hook: "drain", Instance: "i-1", Token: "t-1"}, Continue)
		if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %v", c.message, err)
		}
	}
	const want = "Action=CompleteLifecycleAction&AutoScalingGroupName=web&InstanceId=i-1&LifecycleActionResult=CONTINUE&LifecycleActionToken=t-1&LifecycleHookName=drain"
	if !strings.HasPrefix(form, want) {
		t.Errorf("%s, want %s", form, want)
	}
}
