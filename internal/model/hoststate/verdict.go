// Package hoststate says whether a load balancer sends requests to a host, why, and whether the host is safe to stop.
//
// A [Verdict] is about one load balancer. A [Summary] adds the host's entry and drain, and has the state that people see. Waits, commands,
// the page and metrics only print them. The package has no clock, no memory and no network.
package hoststate

import (
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/model/reports"
)

// A State is what one balancer does with one host.
type State string

// The states.
const (
	// Active hosts get new requests.
	Active State = "active"
	// Standby hosts get no new requests until others fail, or until the balancer starts.
	Standby State = "standby"
	// Unhealthy hosts get no new requests until they pass the balancer's check.
	Unhealthy State = "unhealthy"
	// Draining hosts are out of service, but have requests or may still get some.
	Draining State = "draining"
	// None is the only state in which a host is safe to stop.
	None State = "none"
	// Unknown hosts may get requests.
	Unknown State = "unknown"
)

// Join returns what two balancers do with a host together. The empty state is that of no balancer.
func (s State) Join(o State) State {
	order := []State{None, Draining, Unhealthy, Standby, Unknown, Active}
	if slices.Index(order, o) > slices.Index(order, s) {
		return o
	}
	return s
}

// A Reason is the code for why a host is in its state.
type Reason string

// The reasons. Each belongs to one state.
const (
	Serves        Reason = "serves"
	OlderValue    Reason = "older_value"
	Unchecked     Reason = "unchecked"
	CheckFailed   Reason = "check_failed"
	FailsOpen     Reason = "fails_open"
	OtherBackend  Reason = "other_backend"
	OtherPrefix   Reason = "other_prefix"
	StickyClients Reason = "sticky_clients"

	Backup      Reason = "backup"
	Replica     Reason = "replica"
	AwaitsStart Reason = "awaits_start"

	FailsChecks Reason = "fails_checks"
	Unreachable Reason = "unreachable"
	Dead        Reason = "presumed_dead"

	OldWorker  Reason = "old_worker"
	InFile     Reason = "in_file"
	Sessions   Reason = "sessions"
	StaleValue Reason = "stale_value"

	Idle       Reason = "idle"
	Absent     Reason = "absent"
	Succeeded  Reason = "succeeded"
	Stopped    Reason = "stopped"
	OutOfReach Reason = "out_of_reach"

	Silent      Reason = "silent"
	Unanswered  Reason = "unanswered"
	Unreadable  Reason = "unreadable"
	Unseen      Reason = "unseen"
	TooOld      Reason = "too_old"
	UnknownKeys Reason = "unknown_keys"
)

// reasons has the state and the sentence of each reason. The balancer is the subject; {} stands for the verdict's detail.
var reasons = map[Reason]struct {
	state    State
	sentence string
}{
	Serves:        {Active, "serves it"},
	OlderValue:    {Active, "serves an older value"},
	Unchecked:     {Active, "serves it, but has not health-checked it yet"},
	CheckFailed:   {Active, "serves it, although it failed the latest health check"},
	FailsOpen:     {Active, reports.FromFailOpen.Describe()},
	OtherBackend:  {Active, reports.FromOtherBackend.Describe()},
	OtherPrefix:   {Active, "holds it under the prefix {}, where it is not registered; check the prefix in its lbsync.yaml"},
	StickyClients: {Active, reports.FromStickyClients.Describe()},

	Backup:      {Standby, "has it as a backup"},
	Replica:     {Standby, "has it as a replica, which fails the check for the primary"},
	AwaitsStart: {Standby, "has it in its configuration file, but {} is not running"},

	FailsChecks: {Unhealthy, "sends it no requests, because it fails the health check"},
	Unreachable: {Unhealthy, "cannot connect to it"},
	Dead:        {Unhealthy, "has removed it as dead: it missed a heartbeat and the health check cannot connect"},

	OldWorker:  {Draining, reports.FromOldWorker.Describe()},
	InFile:     {Draining, reports.FromFile.Describe()},
	Sessions:   {Draining, "still {}"},
	StaleValue: {Draining, "has not applied the latest value yet"},

	Idle:       {None, "has no session with it"},
	Absent:     {None, "does not have it"},
	Succeeded:  {None, "serves its address for {}"},
	Stopped:    {None, "sends it no requests, because {} is not running"},
	OutOfReach: {None, "cannot reach it, because it listens only on the loopback of another machine"},

	Silent:      {Unknown, `its lbsync is not reporting; if the load balancer was removed permanently, run "registry balancers --forget {}"`},
	Unanswered:  {Unknown, "its lbsync has not confirmed this change"},
	Unreadable:  {Unknown, "its report cannot be read"},
	Unseen:      {Unknown, "incomplete view: {}"},
	TooOld:      {Unknown, "its lbsync is too old to report whether its view is complete; upgrade it"},
	UnknownKeys: {Unknown, "uses hosts whose keys it does not know"},
}

// A Verdict is what one balancer does with one host. Verdicts can be compared.
type Verdict struct {
	Reason Reason
	// Detail completes the sentence of some reasons.
	Detail string
	// As is the key under which the balancer has the host's address, if that is another host's.
	As string
}

// State returns the state that the reason belongs to.
func (v Verdict) State() State { return reasons[v.Reason].state }

// SafeToStop reports whether the host has no request from the balancer, and gets none.
func (v Verdict) SafeToStop() bool { return v.State() == None }

// Healthy reports whether the balancer has the host in service under its own key, and it passes the checks that there are.
func (v Verdict) Healthy() bool { return v.As == "" && (v.Reason == Serves || v.Reason == Backup) }

// InService reports whether the balancer has the host in service under its own key, whatever its health.
func (v Verdict) InService() bool {
	return v.Healthy() || v.As == "" && slices.Contains([]Reason{Unchecked, CheckFailed, Replica, FailsChecks, Unreachable}, v.Reason)
}

// String returns the sentence, such as "serves it".
func (v Verdict) String() string {
	sentence := strings.Replace(reasons[v.Reason].sentence, "{}", text.Printable(v.Detail), 1)
	if v.As != "" {
		sentence += " as " + text.Printable(v.As)
	}
	return sentence
}
