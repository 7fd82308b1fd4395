package setting

import (
	"encoding/json"
	"errors"
	"slices"

	"rollcall/internal/base/text"
	"rollcall/internal/model/reports"
)

// A Report says which settings one load balancer runs.
type Report struct {
	reports.Header
	// Groups have its services as it was last seen to run them. Omitted counts those for which the report has no room.
	Groups  []Group `json:"groups,omitempty"`
	Omitted int     `json:"omitted,omitempty"`
	// Answers are by the ids of the open questions. Each was observed after its question had arrived, and follows later changes.
	Answers map[string]Answer `json:"answers,omitempty"`
	// Error says why it does not get changes now.
	Error string `json:"error,omitempty"`
	// Stopped is true if it provably does not run. It has the settings when it starts.
	Stopped bool `json:"stopped,omitempty"`
	// Unverified is true if lbsync cannot see which file it runs, and knows only that the reload command has succeeded.
	Unverified bool `json:"unverified,omitempty"`
}

// A Group is services with the same states. Their names are sorted.
type Group struct {
	Services []string `json:"services"`
	States   States   `json:"settings"`
}

// An Answer is what a load balancer does with the service of a question.
type Answer struct {
	// Registry has the values that its lbsync had got from the registry, whether or not it runs them.
	Registry Values `json:"registry,omitempty"`
	// States is empty if the load balancer does not have the service, and no wildcard would bring it.
	States States `json:"settings,omitempty"`
	// AwaitsHost is true if the states take effect together with the service's first host.
	AwaitsHost bool `json:"awaits_host,omitempty"`
}

// Text returns the report as it is written into the registry.
func (r Report) Text() string { return text.MustJSON("settings report", r) }

// ParseReport reads a report from the registry.
func ParseReport(text string) (Report, error) {
	var r Report
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return Report{}, err
	}
	if r.Name == "" {
		return Report{}, errors.New("invalid settings report")
	}
	return r, nil
}

// StatesOf returns nil if the report lacks the service.
func (r Report) StatesOf(service string) States {
	for _, g := range r.Groups {
		if _, found := slices.BinarySearch(g.Services, service); found {
			return g.States
		}
	}
	return nil
}
