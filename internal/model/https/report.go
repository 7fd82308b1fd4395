package https

import (
	"encoding/json"
	"errors"

	"rollcall/internal/base/text"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
)

// A Report says what one load balancer serves by HTTPS. Its lbsync writes it only in a cluster that has HTTPS.
type Report struct {
	reports.Header
	// Limits are its limits for routes.
	Limits route.Limits `json:"limits,omitempty"`
	// IsExempt is true if nobody expects HTTPS from it: lbsync.yaml says so, or it has neither routes nor the lines for HTTPS.
	IsExempt bool `json:"exempt,omitempty"`
	// AwaitsOptIn is true if it is exempt only until [State.IsOptedIn]. From then on, this report is outdated.
	AwaitsOptIn bool `json:"awaits_opt_in,omitempty"`
	// IsStopped is true if it provably does not run. Sites then describes the files that it loads when it starts.
	IsStopped bool `json:"stopped,omitempty"`
	// Error says why it serves no HTTPS or takes no changes, and what to do. Lines are what its configuration lacks.
	Error string   `json:"error,omitempty"`
	Lines []string `json:"lines,omitempty"`
	// Thumbprint is what it answers challenges with.
	Thumbprint string `json:"thumbprint,omitempty"`
	// Sites has each name that it serves, answers challenges for, or fails at.
	Sites map[Name]Served `json:"sites,omitempty"`
}

// Served is what a visitor of one name gets from a load balancer.
type Served struct {
	// ID is [IDOf] the chain; empty for none. Overdue and Expires are Unix times of its [Validity].
	ID      string `json:"id,omitempty"`
	Overdue int64  `json:"due,omitempty"`
	Expires int64  `json:"end,omitempty"`
	// IsForeign is true if the operator's configuration serves a certificate of its own for the name.
	IsForeign bool `json:"foreign,omitempty"`
	// IsUntrusted is true if it is from an ACME server that the machine does not trust, such as a staging CA. Nothing is redirected to it.
	IsUntrusted bool `json:"untrusted,omitempty"`
	Redirects   bool `json:"redirect,omitempty"`
	// Answers is true if it answers the name's challenges.
	Answers bool `json:"acme,omitempty"`
	// Fault says why it does not serve the registry's certificate. It is empty while an installation is merely under way.
	Fault string `json:"fault,omitempty"`
}

// ServedFor returns what the visitors of a name get. Only a name without an entry follows its wildcard.
func (r Report) ServedFor(name Name) Served {
	if served, isListed := r.Sites[name]; isListed {
		return served
	}
	return r.Sites[name.Wildcard()]
}

// Takes reports whether the load balancer should serve a site.
func (r Report) Takes(site Site) bool { return !r.IsExempt && site.IsFor(r.Limits) }

// Text returns the report as it is written into the registry.
func (r Report) Text() string { return text.MustJSON("HTTPS report", r) }

// ParseReport reads a report from the registry.
func ParseReport(text string) (Report, error) {
	var r Report
	if err := json.Unmarshal([]byte(text), &r); err != nil {
		return Report{}, err
	}
	if r.Name == "" {
		return Report{}, errors.New("invalid HTTPS report")
	}
	return r, nil
}
