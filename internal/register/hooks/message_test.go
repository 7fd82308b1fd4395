package hooks

import (
	"fmt"
	"strings"
	"testing"
)

// What AWS sends in all its forms, and what else can be in a queue.
func TestParse(t *testing.T) {
	t.Parallel()
	const hook = `"LifecycleHookName":"h","AutoScalingGroupName":"web","EC2InstanceId":"i-1","LifecycleActionToken":"tok"`
	const raw = `{` + hook + `,"AccountId":"1","Service":"AWS Auto Scaling","LifecycleTransition":"autoscaling:EC2_INSTANCE_TERMINATING"}`
	action := "{web h i-1 tok}"
	event := func(transition, destination string) string {
		return fmt.Sprintf(`{"version":"0","detail-type":"EC2 Instance Lifecycle Action","source":"aws.autoscaling","detail":{%s,
			"LifecycleTransition":"autoscaling:EC2_INSTANCE_%s","Origin":"x","Destination":"%s"}}`, hook, transition, destination)
	}
	for name, tt := range map[string]struct{ body, want string }{
		"end":               {event("TERMINATING", "EC2"), wanted(terminating, action, "EC2")},
		"end, warm pool":    {event("TERMINATING", "WarmPool"), wanted(terminating, action, "WarmPool")},
		"start":             {event("LAUNCHING", "AutoScalingGroup"), wanted(launching, action, "AutoScalingGroup")},
		"start, warm pool":  {event("LAUNCHING", "WarmPool"), wanted(warming, action, "WarmPool")},
		"group to queue":    {raw, wanted(terminating, action, "")},
		"group to SNS":      {fmt.Sprintf(`{"Type":"Notification","MessageId":"1","Message":%q}`, raw), wanted(terminating, action, "")},
		"spot":              {`{"detail-type":"EC2 Spot Instance Interruption Warning","detail":{"instance-id":"i-1","instance-action":"terminate"}}`, wanted(interrupted, "{  i-1 }", "")},
		"rebalance":         {`{"detail-type":"EC2 Instance Rebalance Recommendation","detail":{"instance-id":"i-1"}}`, wanted(other, "{   }", "")},
		"test notification": {`{"Event":"autoscaling:TEST_NOTIFICATION","AutoScalingGroupName":"web"}`, wanted(other, "{   }", "")},
		"after the fact":    {`{"detail-type":"EC2 Instance Terminate Successful","detail":{"EC2InstanceId":"i-1"}}`, wanted(other, "{   }", "")},
		"no JSON":           {`hello`, "error: invalid character"},
		"no instance":       {strings.Replace(raw, "i-1", "", 1), "error: invalid instance ID \"\""},
		"no word":           {strings.Replace(raw, "i-1", "../a", 1), "error: invalid instance ID \"../a\""},
	} {
		e, err := parse(tt.body)
		got := fmt.Sprint(e)
		if err != nil {
			got = "error: " + err.Error()
		}
		if !strings.HasPrefix(got, tt.want) {
			t.Errorf("%s: %s, want %s", name, got, tt.want)
		}
	}
}

func wanted(k kind, action, destination string) string {
	return fmt.Sprintf("{%d %s %v}", k, action, destination)
}
