// Package lifecycle tells autoscaling groups of AWS that a lifecycle hook is done.
package lifecycle

import (
	"context"
	"errors"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/autoscaling"
	"github.com/aws/smithy-go"
)

// The results of an action. After Continue the group goes on. Abandon ends an instance that is starting; one that ends it ends anyway,
// or keeps it out of service if its policy says so.
const (
	Continue = "CONTINUE"
	Abandon  = "ABANDON"
)

// An Action is one run of a hook: the group waits with an instance until it is completed.
type Action struct {
	Group, Hook, Instance string
	// Token tells the action from later ones of the same instance. Empty means the one that is waiting now.
	Token string
}

// Complete ends an action. One that is over already, by its time-out or because somebody else has completed it, is no error.
func Complete(ctx context.Context, api *autoscaling.Client, a Action, result string) error {
	in := &autoscaling.CompleteLifecycleActionInput{
		AutoScalingGroupName: &a.Group, LifecycleHookName: &a.Hook, InstanceId: &a.Instance, LifecycleActionResult: &result,
	}
	if a.Token != "" {
		in.LifecycleActionToken = aws.String(a.Token)
	}
	_, err := api.CompleteLifecycleAction(ctx, in)
	if IsOver(err) {
		return nil
	}
	return err
}

// IsOver reports whether an error of Complete's or of a heartbeat's request says that no such action is waiting.
func IsOver(err error) bool {
	fault, ok := errors.AsType[smithy.APIError](err)
	return ok && fault.ErrorCode() == "ValidationError" && strings.Contains(fault.ErrorMessage(), "No active Lifecycle Action found")
}
