package hooks

import (
	"encoding/json"

	"rollcall/internal/ops/machines"
	"rollcall/internal/register/cloud/lifecycle"
)

// An event is what a message asks for.
type event struct {
	kind kind
	// action has the instance, and the hook if there is one.
	action lifecycle.Action
	// destination is where the instance goes.
	destination string
}

// The destinations from which an instance that leaves comes back.
const (
	toPool  = "WarmPool"
	toGroup = "AutoScalingGroup" // Its root volume is replaced.
)

type kind int

const (
	other kind = iota // nothing to do
	launching
	warming // It starts only to wait in a warm pool.
	terminating
	interrupted // by AWS, which does not wait
)

// A detail is the part of a message that AWS's services have made.
type detail struct {
	LifecycleTransition  string
	LifecycleHookName    string
	LifecycleActionToken string
	AutoScalingGroupName string
	EC2InstanceID        string `json:"EC2InstanceId"`
	Destination          string

	// Those of a spot instance.

	InstanceID     string `json:"instance-id"`
	InstanceAction string `json:"instance-action"`
}

// parse reads a message of EventBridge, of SNS, or of a group itself.
func parse(body string) (event, error) {
	var envelope struct {
		Message string          // SNS
		Detail  json.RawMessage // EventBridge
	}
	if err := json.Unmarshal([]byte(body), &envelope); err != nil {
		return event{}, err
	}
	if envelope.Message != "" {
		return parse(envelope.Message)
	}
	if envelope.Detail != nil {
		body = string(envelope.Detail)
	}
	var d detail
	if err := json.Unmarshal([]byte(body), &d); err != nil {
		return event{}, err
	}
	e := event{
		action:      lifecycle.Action{Group: d.AutoScalingGroupName, Hook: d.LifecycleHookName, Instance: d.EC2InstanceID, Token: d.LifecycleActionToken},
		destination: d.Destination,
	}
	switch {
	case d.LifecycleTransition == "autoscaling:EC2_INSTANCE_LAUNCHING" && d.Destination == toPool:
		e.kind = warming
	case d.LifecycleTransition == "autoscaling:EC2_INSTANCE_LAUNCHING":
		e.kind = launching
	case d.LifecycleTransition == "autoscaling:EC2_INSTANCE_TERMINATING":
		e.kind = terminating
	case d.InstanceAction != "":
		e.kind, e.action.Instance = interrupted, d.InstanceID
	default:
		return event{}, nil
	}
	return e, machines.CheckID(e.action.Instance)
}

func (e event) isStart() bool { return e.kind == launching || e.kind == warming }
