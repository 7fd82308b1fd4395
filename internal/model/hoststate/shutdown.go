package hoststate

import (
	"encoding/json"
	"errors"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
)

// A Shutdown records that a load balancer has shut down in good order. No wait needs such a one, but its visitors may. Nodes write the
// record below [ShutdownDir], and delete it when the load balancer is back.
type Shutdown struct {
	Name string `json:"name"`
	// Prefixes are the services that it followed, sorted.
	Prefixes []string  `json:"prefixes"`
	Since    time.Time `json:"since"`
	// IsStatic is true for a joined machine that no autoscaler has started. It is expected to return.
	IsStatic bool `json:"static,omitempty"`
	// Members are what waits expect again when a joined machine returns.
	Members []reports.Member `json:"members,omitempty"`
}

// ShutdownDir is the directory of all such records, below the directory of the reports. No prefix has this name there.
func ShutdownDir(root string) string { return root + dirs.Shutdowns }

// Text returns the record as it is written into the registry.
func (s Shutdown) Text() string { return text.MustJSON("shutdown record", s) }

// ParseShutdown reads a record from the registry.
func ParseShutdown(value string) (Shutdown, error) {
	var s Shutdown
	err := json.Unmarshal([]byte(value), &s)
	if err == nil && (s.Name == "" || s.Since.IsZero()) {
		err = errors.New("invalid shutdown record")
	}
	return s, err
}
