package reports

import (
	"encoding/json"
	"errors"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/dirs"
)

// An Absence says that a balancer that is no [Member] has stopped to report. Nodes write it into the registry. It counts until the balancer reports again,
// somebody deletes it, or [AbsenceTTL] is over.
type Absence struct {
	Name   string `json:"name"`
	Config string `json:"config"`
	// Prefixes are those of its services, one a line. Old nodes do not set them.
	Prefixes string `json:"prefixes,omitempty"`
	// Since is the time of the latest report.
	Since time.Time `json:"since"`
}

// AbsenceTTL is how long a balancer that does not report is missed.
const AbsenceTTL = 24 * time.Hour

// AbsenceDir is the directory of all absences, below that of the reports. No prefix has this name there.
func AbsenceDir(root string) string { return root + dirs.Absences }

// Key is where the absence is written, below the directory of the reports.
func (a Absence) Key(root string) string {
	return AbsenceDir(root) + "/" + a.Name + "." + KeyHash(a.Config, "")
}

// Text returns the absence as it is written into the registry.
func (a Absence) Text() string { return text.MustJSON("absence record", a) }

// ParseAbsence reads an absence from the registry.
func ParseAbsence(text string) (a Absence, err error) {
	if err = json.Unmarshal([]byte(text), &a); err == nil && (a.Name == "" || a.Since.IsZero()) {
		err = errors.New("invalid absence record")
	}
	return a, err
}

// Balancer is the name that people know the balancer by.
func (a Absence) Balancer() string { return Report{Name: a.Name, Config: a.Config}.Balancer() }
