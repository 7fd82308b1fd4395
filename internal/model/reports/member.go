package reports

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/netip"
	"path"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/dirs"
)

// A Member is a balancer that every wait needs an answer from. Its lbsync writes it below [MemberDir] without a TTL, so that it outlasts
// the reports. It counts until it has ended or somebody deletes it.
type Member struct {
	// ID is random: 8 hexadecimal digits. Clones have the same name and file.
	ID     string `json:"id"`
	Name   string `json:"name"`
	Config string `json:"config"`
	// Prefixes are those of its services.
	Prefixes []string `json:"prefixes"`
	// Inherited has, by prefix, the addresses and keys of hosts in use whose entries lbsync has not seen there. They come from a saved
	// pool or an import, and may be registered under another prefix. Among very many, keys are empty. Old programs do not set it.
	Inherited map[string]map[netip.AddrPort]string `json:"inherited,omitempty"`
	// Routes is true if it takes routes, so that their waits need its answer.
	Routes bool `json:"routes,omitempty"`
	// Settings is true if its lbsync follows the registry's settings of services. Old programs do not set it.
	Settings bool `json:"settings,omitempty"`
	// HTTPS is true if its lbsync reports on certificates for visitors, once the cluster has any. Old programs do not set it.
	HTTPS bool `json:"https,omitempty"`
	// InstanceID is that of its pod, or of its machine in a cloud; empty for unknown.
	InstanceID string `json:"instance_id,omitempty"`
	// Started is when its lbsync began to use the id. Of two that use one id, the later keeps it.
	Started time.Time `json:"started"`
	// Clone is true if another member had the same name and file. Then the keys of its reports depend on its id.
	Clone bool `json:"clone,omitempty"`
	// SettingsFault says which of its settings lbsync cannot use, such as a line of lbsync.yaml. Old programs do not set it.
	SettingsFault string `json:"settings_fault,omitempty"`
	// Rules is nil if they are not known. Old programs do not set it.
	Rules *Rules `json:"rules,omitempty"`
	// Newer lists changes that its lbsync keeps although the registry lacks them, and MoreNewer counts the rest. Old programs set neither.
	Newer     []Change `json:"newer,omitempty"`
	MoreNewer int      `json:"more_newer,omitempty"`
	// Ended is true if the balancer has ended in good order. Such a value expires.
	Ended bool `json:"ended,omitempty"`

	isAlone bool // see [Machines]
}

// A Change is the latest one of a route, a drain, a setting or a certificate.
type Change struct {
	Key string `json:"key"`
	// Value is only a digest for a certificate.
	Value   string `json:"value,omitempty"`
	Deleted bool   `json:"deleted,omitempty"`
	// Version is that of the change. For a deletion, it may be that of what it has deleted.
	Version string `json:"version"`
}

// SaysSame reports whether two changes leave a key in the same state.
func (c Change) SaysSame(other Change) bool {
	other.Version = c.Version
	return c == other
}

// MemberDir is the directory of all members, below that of the reports. No prefix has this name there.
func MemberDir(root string) string { return root + dirs.Members }

// Label is the name and the id, such as lb1.0a1b2c3d. It has the form that access rules allow an lbsync.
func (m Member) Label() string { return m.Name + "." + m.ID }

// Key is where the member is written, below the directory of the reports.
func (m Member) Key(root string) string { return path.Join(MemberDir(root), m.Label()) }

// Text returns the member as it is written into the registry.
func (m Member) Text() string { return text.MustJSON("member record", m) }

// ParseMember reads a member from the registry.
func ParseMember(text string) (m Member, err error) {
	if err = json.Unmarshal([]byte(text), &m); err == nil && (m.ID == "" || m.Name == "") {
		err = errors.New("invalid member record")
	}
	return m, err
}

// Wrote reports whether a report is the member's. One without an id is that of an older lbsync in its place.
func (m Member) Wrote(r Report) bool {
	return r.Name == m.Name && (r.Member == m.ID || r.Member == "" && r.Config == m.Config && !m.Clone)
}

// SamePrefix reports whether two prefixes name one directory.
func SamePrefix(a, b string) bool { return strings.Trim(a, "/") == strings.Trim(b, "/") }

// NewID returns 8 random hexadecimal digits.
func NewID() string {
	var b [4]byte
	rand.Read(b[:])
	return hex.EncodeToString(b[:])
}

// Placeholder returns the member for a load balancer that has rebooted, until its lbsync reports. It keeps all that the previous
// member says about the load balancer, and drops what belongs to one run of lbsync.
func Placeholder(m Member) Member {
	m.Started = time.Time{}
	m.SettingsFault = ""
	m.Newer = nil
	m.MoreNewer = 0
	m.Ended = false
	return m
}
