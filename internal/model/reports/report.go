// Package reports defines what lbsync tells the registry: the hosts that a load balancer serves ([Report]), that waits need its answer
// ([Member]), and what the reports on routes, settings and certificates share ([Topic]).
package reports

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/pool"
)

// TTL is the time to live of a report. lbsync renews it every third of that.
const TTL = 15 * time.Second

// A Report says which hosts of one service a balancer serves. It is written into the registry below [Dir] with
// [TTL], for programs that wait until a change has arrived everywhere.
type Report struct {
	// Version is 2 if IncompleteReason is set, else 1. Programs that do not know that field must not conclude that a
	// missing host is not served.
	Version    int       `json:"v"`
	Name       string    `json:"name"`
	Kind       string    `json:"kind"`
	Config     string    `json:"config"`
	Service    string    `json:"service"`
	Prefix     string    `json:"prefix"`
	Generation string    `json:"generation"` // Of the file, when the report became what it is.
	InSync     bool      `json:"in_sync"`
	At         time.Time `json:"at"` // When the report became what it is, or since when InSync is false.
	// Member is the id of the balancer, see [Member]. Old programs set neither it nor Confirmed.
	Member string `json:"member,omitempty"`
	// Confirmed are the ids of drain marks and questions. lbsync has applied what the registry had with them, and has observed the balancer
	// afterwards.
	Confirmed []string `json:"confirmed,omitempty"`
	// Complete is true if Hosts are all hosts that get requests from the balancer or have open ones. Old programs do
	// not set it.
	Complete bool `json:"complete,omitempty"`
	// IncompleteReason says why Hosts may be incomplete, and what helps.
	IncompleteReason string `json:"unseen,omitempty"`
	// Rejection names the line of an operator's file that the balancer rejects, and what to do. Old programs do not set it.
	Rejection string `json:"rejection,omitempty"`
	// Stopped is true if the balancer provably does not run. Then Hosts are those that it would have after a start. The state of a host that
	// would get requests is [FromFile], so that old programs do not take it for one that is gone.
	Stopped bool `json:"stopped,omitempty"`
	// Ended is true if lbsync has ended for good, so that nobody misses the balancer.
	Ended bool `json:"ended,omitempty"`
	// IgnoredChecks says that the balancer sends requests also to hosts that fail its checks, and why.
	IgnoredChecks string `json:"ignored_checks,omitempty"`
	// Checked is true if the balancer checks the hosts itself. Then Failing are those that would get requests, and fail that check. Old
	// programs set neither. For nginx, both are set while lbsync cannot connect to some hosts.
	Checked bool             `json:"checked,omitempty"`
	Failing []netip.AddrPort `json:"failing,omitempty"`
	// Replicas are those of Failing that answer a check for the primary while another host passes it. CheckFailed are hosts that get requests
	// although their latest check has failed, and Unchecked those that get some before their first one. Standby are backups that get none,
	// because other hosts work. Old programs set none of them.
	Replicas    []netip.AddrPort `json:"replicas,omitempty"`
	CheckFailed []netip.AddrPort `json:"check_failed,omitempty"`
	Unchecked   []netip.AddrPort `json:"unchecked,omitempty"`
	Standby     []netip.AddrPort `json:"standby,omitempty"`
	// Probation are hosts that have just entered service, and that outlier detection has not judged yet. Old programs do not set it.
	Probation []netip.AddrPort `json:"probation,omitempty"`
	// Unproven lists the hosts on probation with too few good answers to count as healthy. Old programs do not set it.
	Unproven []netip.AddrPort `json:"unproven,omitempty"`
	// Rejected says why entries cannot be used, by their keys below the prefix; see [Report.Reject]. Old programs do not set it.
	Rejected map[string]pool.Reason `json:"rejected,omitempty"`
	// Duplicates are the addresses of entries that are rejected because another entry has them too, by their keys.
	Duplicates map[string]netip.AddrPort `json:"duplicates,omitempty"`
	// Dead are the keys of entries that lbsync leaves out because their hosts are presumed dead. Old programs do not set it.
	Dead []string `json:"dead,omitempty"`
	// Inherited is this service's part of [Member].Inherited, and is written only there.
	Inherited map[netip.AddrPort]string `json:"-"`
	// Hosts are those that the balancer serves or is about to remove, in no particular order. They are the last field.
	Hosts []Host `json:"hosts"`

	isAlone bool // see [Machines]
}

// maxRejected is how many rejected entries a report names.
const maxRejected = 50

// Reject adds an entry that cannot be used, if there is room. A bad key is left out: every reader can tell that itself.
func (r *Report) Reject(key string, reason pool.Reason) {
	if len(r.Rejected) == maxRejected || pool.CheckKey(key) != nil {
		return
	}
	if r.Rejected == nil {
		r.Rejected = map[string]pool.Reason{}
	}
	r.Rejected[key] = reason
}

// Equal tells whether two reports say the same.
func (r Report) Equal(o Report) bool {
	return r.At.Equal(o.At) && r.Generation == o.Generation && SameContent(&r, &o)
}

// SameContent compares all but At and Generation. It runs for each service at each change, for which reflection is too slow.
func SameContent(r, o *Report) bool {
	return r.sameHead(o) && slices.Equal(r.Hosts, o.Hosts) && slices.Equal(r.Confirmed, o.Confirmed) &&
		slices.Equal(r.Probation, o.Probation) && slices.Equal(r.Unproven, o.Unproven) &&
		slices.Equal(r.Failing, o.Failing) && slices.Equal(r.Replicas, o.Replicas) && slices.Equal(r.CheckFailed, o.CheckFailed) &&
		slices.Equal(r.Unchecked, o.Unchecked) && slices.Equal(r.Standby, o.Standby) && slices.Equal(r.Dead, o.Dead) &&
		maps.Equal(r.Rejected, o.Rejected) && maps.Equal(r.Duplicates, o.Duplicates) && maps.Equal(r.Inherited, o.Inherited)
}

func (r *Report) sameHead(o *Report) bool {
	return r.Version == o.Version && r.Name == o.Name && r.Kind == o.Kind && r.Config == o.Config && r.Service == o.Service && r.Prefix == o.Prefix &&
		r.InSync == o.InSync && r.Member == o.Member && r.Complete == o.Complete && r.IncompleteReason == o.IncompleteReason &&
		r.Stopped == o.Stopped && r.Ended == o.Ended && r.IgnoredChecks == o.IgnoredChecks && r.Checked == o.Checked && r.Rejection == o.Rejection
}

// maxReportLen is the longest report in bytes. By default a node takes requests of 1 MiB, and a form makes a report a fifth longer.
const maxReportLen = 800 << 10

// Text returns the report as it is written into the registry. One that is too long has no hosts and says so.
func (r Report) Text() string {
	encoded := text.MustJSON("report", r)
	if len(encoded) > maxReportLen && (r.Standby != nil || r.Unchecked != nil || r.Probation != nil) { // They matter less than the hosts.
		r.Standby, r.Unchecked = nil, nil
		r.Probation = nil
		r.Unproven = nil
		return r.Text()
	}
	if len(encoded) > maxReportLen && r.Hosts != nil {
		r.IncompleteReason = fmt.Sprintf("too many hosts for a report (%d)", len(r.Hosts))
		r.Version, r.Complete, r.Checked, r.Hosts, r.Failing, r.Replicas, r.CheckFailed, r.Duplicates = 2, false, false, nil, nil, nil, nil, nil
		return r.Text()
	}
	return encoded
}

// maxReportVersion is the latest version of reports that this program understands.
const maxReportVersion = 2

// Parse reads a report from the registry. It fails for one of a version that this program does not know.
func Parse(text string) (Report, error) {
	var r Report
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return Report{}, err
	}
	if r.Version < 1 || r.Version > maxReportVersion {
		return Report{}, fmt.Errorf("unsupported report version %d", r.Version)
	}
	return r, nil
}

// Balancer returns the name for people: its lbsync's name, followed by its file unless the machine is known to have no other balancer.
func (r Report) Balancer() string { return NameOf(&r).String() }

// Serving counts the hosts that get requests from the balancer, and those of them that are not known to fail its checks.
func (r Report) Serving() (all, working int) {
	for _, h := range r.Hosts {
		if h.Serves() {
			all++
		}
	}
	return all, all - len(r.Failing)
}

// Dir is the directory of the reports about a prefix, below root.
func Dir(root, prefix string) string {
	return root + "/" + strings.ReplaceAll(strings.Trim(prefix, "/"), "/", ":")
}

// ValueHash names a value in reports: 8 hexadecimal digits.
func ValueHash(value string) string {
	sum := sha256.Sum256([]byte(value))
	return hex.EncodeToString(sum[:4])
}

// KeyHash distinguishes the reports of one lbsync about the same prefix.
func KeyHash(config, service string) string {
	if abs, err := filepath.Abs(config); err == nil {
		config = abs
	}
	return ValueHash(config + "\x00" + service)
}
