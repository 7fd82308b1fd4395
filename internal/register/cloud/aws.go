package cloud

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/autoscaling"
	"github.com/aws/aws-sdk-go-v2/service/autoscaling/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	ststypes "github.com/aws/aws-sdk-go-v2/service/sts/types"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"rollcall/internal/base/sleep"
	"rollcall/internal/register/cloud/lifecycle"
)

// hookPause is the time between two looks at whether a lifecycle hook waits.
const hookPause = 10 * time.Second

// ec2 is a machine in AWS.
type ec2 struct {
	metadata *imds.Client
	target   string // the last lifecycle state that was not InService, empty after that
}

func newEC2() *ec2 {
	return &ec2{metadata: imds.New(imds.Options{HTTPClient: withoutProxy(), EnableFallback: aws.FalseTernary})}
}

// Describe implements [Machine].
func (e *ec2) Describe(ctx context.Context) (id, zone string, err error) {
	machine, err := e.metadata.GetInstanceIdentityDocument(ctx, nil)
	if err != nil {
		return "", "", Explain(err)
	}
	return machine.InstanceID, machine.AvailabilityZone, nil
}

// Notice returns the state that the machine's autoscaling group has in mind for it, or that AWS takes it back or restarts it. Only InService
// ends the notice of a group: a machine that the group has given up, and keeps, must not come back.
func (e *ec2) Notice(ctx context.Context) (string, error) {
	target, err := e.get(ctx, "autoscaling/target-lifecycle-state")
	if err != nil {
		return "", err
	}
	switch target {
	case "":
	case string(types.LifecycleStateInService):
		e.target = ""
	default:
		e.target = target
	}
	if e.target != "" {
		return e.target, nil
	}
	action, err := e.get(ctx, "spot/instance-action")
	switch {
	case err != nil:
		return "", err
	case action != "":
		return "spot interruption", nil
	}
	return e.maintenance(ctx)
}

// maintenance returns the code of a scheduled event that restarts or stops the machine soon.
func (e *ec2) maintenance(ctx context.Context) (string, error) {
	text, err := e.get(ctx, "events/maintenance/scheduled")
	if err != nil || text == "" {
		return "", err
	}
	var events []struct{ Code, State, NotBefore, NotAfter string }
	if err := json.Unmarshal([]byte(text), &events); err != nil {
		return "", err
	}
	const layout = "2 Jan 2006 15:04:05 MST"
	for _, event := range events {
		end, err := time.Parse(layout, event.NotAfter)
		isOver := event.State != "active" || err == nil && time.Now().After(end)
		if !isOver && event.Code != "system-maintenance" && isSoon(layout, event.NotBefore) { // With that one the machine goes on.
			return event.Code, nil
		}
	}
	return "", nil
}

// IsWarmPool tells whether a notice says that the machine is to wait in a warm pool.
func IsWarmPool(notice string) bool {
	return strings.HasPrefix(notice, "Warmed:") && notice != string(types.LifecycleStateWarmedTerminated)
}

// get returns a value, empty if there is none.
func (e *ec2) get(ctx context.Context, path string) (string, error) {
	out, err := e.metadata.GetMetadata(ctx, &imds.GetMetadataInput{Path: path})
	if fault, ok := errors.AsType[*smithyhttp.ResponseError](err); ok && fault.HTTPStatusCode() == http.StatusNotFound {
		return "", nil
	}
	if err != nil {
		return "", Explain(err)
	}
	defer out.Content.Close()
	text, err := io.ReadAll(io.LimitReader(out.Content, maxAnswer))
	return strings.TrimSpace(string(text)), err
}

// beforeHook are the states of a leaving machine in which a hook does not wait yet. With a load balancer of AWS it takes minutes.
var beforeHook = []types.LifecycleState{
	types.LifecycleStateInService, types.LifecycleStateTerminating, types.LifecycleStateWarmedPending, types.LifecycleStateWarmedTerminating,
	"ReplacingRootVolume",
}

// CompleteHook has the autoscaling group of this machine go on, which waits by the lifecycle hook with this name. If the group waits for
// the machine later, so does CompleteHook. If the group does not wait at all, as before a standby, there is nothing to do.
func CompleteHook(ctx context.Context, name string) error { return completeHook(ctx, name, hookPause) }

func completeHook(ctx context.Context, name string, interval time.Duration) error {
	machine, err := newEC2().metadata.GetInstanceIdentityDocument(ctx, nil)
	if err != nil {
		return err
	}
	conf, err := LoadAWS(ctx)
	if err != nil {
		return err
	}
	conf.Region = machine.Region
	api := autoscaling.NewFromConfig(conf)
	for ; ; sleep.For(ctx, interval) {
		found, err := api.DescribeAutoScalingInstances(ctx, &autoscaling.DescribeAutoScalingInstancesInput{InstanceIds: []string{machine.InstanceID}})
		if err != nil || len(found.AutoScalingInstances) == 0 {
			return err
		}
		member := found.AutoScalingInstances[0]
		state := types.LifecycleState(aws.ToString(member.LifecycleState))
		if strings.HasSuffix(string(state), ":Wait") {
			action := lifecycle.Action{Group: aws.ToString(member.AutoScalingGroupName), Hook: name, Instance: machine.InstanceID}
			return lifecycle.Complete(ctx, api, action, lifecycle.Continue)
		}
		if !slices.Contains(beforeHook, state) {
			return nil
		}
	}
}

// awsToken returns a token of the machine's role, which names the machine, too. It lives for an hour, or for a shorter time if AWS refuses
// that: a token must not outlive the credentials of the role. AWS has to say so, because the clock of the machine may be wrong.
func awsToken(ctx context.Context, audience string) (string, error) {
	conf, err := LoadAWS(ctx)
	if err != nil {
		return "", err
	}
	api := sts.NewFromConfig(conf)
	for life := time.Hour; ; life /= 2 {
		out, err := api.GetWebIdentityToken(ctx, &sts.GetWebIdentityTokenInput{
			Audience: []string{audience}, SigningAlgorithm: aws.String("ES384"), DurationSeconds: aws.Int32(int32(life.Seconds())),
		})
		if err == nil {
			return aws.ToString(out.WebIdentityToken), nil
		}
		if _, tooLong := errors.AsType[*ststypes.SessionDurationEscalationException](err); !tooLong || life < 2*time.Minute {
			return "", Explain(err)
		}
	}
}
