package hoststate

import (
	"time"

	"rollcall/internal/model/dirs"
)

// TransitionTTL is how long a load balancer may take to start before its faults count.
const TransitionTTL = time.Minute

// TransitionDir has a lease for each load balancer pod that gets no new visitors, because it is starting or stopping. The value is its
// name. Waits must ignore these leases: such a pod has open requests, or may get some at any moment.
func TransitionDir(root string) string { return root + dirs.Transitions }

// TransitionKey is the lease of one pod. It has the form that access rules allow an lbsync.
func TransitionKey(root, name string) string { return TransitionDir(root) + "/" + name + ".00000000" }
