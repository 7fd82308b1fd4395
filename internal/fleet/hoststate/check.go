package hoststate

import (
	"encoding/json"
	"strings"

	"rollcall/internal/base/text"
)

// maxCheck is the longest cause of a failed check in bytes.
const maxCheck = 120

// FailedCheck returns why a host is down: the field "check" of its value, as one short line of printable text. It is empty if there is none.
func FailedCheck(value string) string {
	if !strings.Contains(value, `"check"`) {
		return ""
	}
	var fields map[string]json.RawMessage
	var cause string
	if json.Unmarshal([]byte(value), &fields) != nil || json.Unmarshal(fields["check"], &cause) != nil {
		return ""
	}
	cause = text.Printable(cause)
	return strings.ToValidUTF8(cause[:min(len(cause), maxCheck)], "")
}
