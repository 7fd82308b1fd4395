package certs

import (
	"cmp"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/text"
	"rollcall/internal/model/https"
)

// A memory has what the files do not show. It stands in for a registry that is unreachable or has lost keys. A renewal does not change it.
type memory struct {
	IsOptedIn  bool                      `json:"opted_in,omitempty"`
	Thumbprint string                    `json:"thumbprint,omitempty"`
	Modes      map[https.Name]https.Mode `json:"modes,omitempty"`
	Notes      map[https.Name]note       `json:"sites,omitempty"`

	saved string // the content of its file; empty for none
}

// A note is what was last decided about a name.
type note struct {
	Upload      string `json:"upload,omitempty"`
	IsConfirmed bool   `json:"confirmed,omitempty"`
	IsExpected  bool   `json:"expected,omitempty"`
	Redirects   bool   `json:"redirect,omitempty"`
	Answers     bool   `json:"acme,omitempty"`
	// Shares is the name whose file has its certificate, if it has no file of its own.
	Shares https.Name `json:"shares,omitempty"`
}

func (d Dir) memoryPath() string { return filepath.Join(string(d), "state.json") }

// loadMemory returns an empty one if the file is missing or invalid. Then nothing changes until the registry answers.
func loadMemory(d Dir) memory {
	content, err := os.ReadFile(d.memoryPath())
	m := memory{saved: string(content)}
	if err != nil || json.Unmarshal(content, &m) != nil || !m.isValid() {
		return memory{}
	}
	return m
}

// isValid reports whether its values are safe in a load balancer's files.
func (m *memory) isValid() bool {
	names := slices.Collect(maps.Keys(m.Notes))
	for _, name := range slices.AppendSeq(names, maps.Keys(m.Modes)) {
		if parsed, err := https.ParseName(string(name)); err != nil || parsed != name {
			return false
		}
	}
	return m.Thumbprint == "" || https.IsThumbprint(m.Thumbprint)
}

func (m *memory) save(d Dir) error {
	content := text.MustJSON("HTTPS state", m)
	if content == m.saved {
		return nil
	}
	err := d.write("save", func() error { return atomicfile.WriteBytes(d.memoryPath(), []byte(content)) })
	if err == nil {
		m.saved = content
	}
	return err
}

// merge takes the registry's switches, and returns a copy of its state with the switches that it lacks.
func (m *memory) merge(registry *https.State) *https.State {
	state := *registry
	state.Modes = map[https.Name]https.Mode{}
	maps.Copy(state.Modes, m.Modes)
	maps.Copy(state.Modes, registry.Modes)
	state.Confirmed = map[https.Name]bool{}
	for name, n := range m.Notes {
		state.Confirmed[name] = n.IsConfirmed
	}
	maps.Copy(state.Confirmed, registry.Confirmed)

	m.Modes = state.Modes
	m.Thumbprint = cmp.Or(registry.Thumbprint, m.Thumbprint)
	m.IsOptedIn = m.IsOptedIn || registry.IsOptedIn()
	return &state
}
