package dashboards

import (
	"encoding/json"
	"fmt"
	"math"
	"strconv"
)

// A mapping is a value mapping of Grafana's: of some numbers, or of missing data.
type mapping struct {
	numbers map[string]display
	special struct {
		Match  string
		Result display
	}
}

// UnmarshalJSON refuses the types of mappings that are not modeled here.
func (m *mapping) UnmarshalJSON(text []byte) error {
	var head struct {
		Type    string
		Options json.RawMessage
	}
	if err := json.Unmarshal(text, &head); err != nil {
		return err
	}
	switch head.Type {
	case "value":
		return json.Unmarshal(head.Options, &m.numbers)
	case "special":
		return json.Unmarshal(head.Options, &m.special)
	}
	return fmt.Errorf("a mapping of the type %q is not understood", head.Type)
}

// resultFor takes NaN for missing data.
func (m *mapping) resultFor(value float64) (result display, matches bool) {
	if math.IsNaN(value) {
		return m.special.Result, m.special.Match == "null+nan"
	}
	result, matches = m.numbers[strconv.FormatFloat(value, 'f', -1, 64)]
	return result, matches
}
