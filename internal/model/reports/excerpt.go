package reports

import (
	"encoding/json"
	"slices"
	"strings"
)

// Reports are long, and a history has many. These functions cut the text before they decode it. They rely on the order of the fields.

// ParseAbout is [Parse] for one host: the report has only the lines with its key.
func ParseAbout(text, key string) (Report, error) {
	head, lines, ok := excerpt(text, key)
	if !ok {
		return Parse(text)
	}
	return Parse(head + hostsField + strings.Join(lines, ",") + "]}")
}

// SameAbout reports whether two reports of one balancer certainly say the same of a host.
func SameAbout(a, b, key string) bool {
	headA, linesA, okA := excerpt(a, key)
	headB, linesB, okB := excerpt(b, key)
	_, healthA, isCompleteA := strings.Cut(headA, `"complete":`) // What changes with each report stands before it.
	_, healthB, isCompleteB := strings.Cut(headB, `"complete":`)
	return okA && okB && isCompleteA && isCompleteB && healthA == healthB && slices.Equal(linesA, linesB)
}

const hostsField = `"hosts":[`

// excerpt returns the text before the hosts, and the lines with a key in their quotes.
func excerpt(text, key string) (head string, lines []string, ok bool) {
	head, rest, ok := strings.Cut(text, hostsField)
	if !ok || key == "" {
		return head, nil, ok
	}
	quoted, _ := json.Marshal(key) // A string always has a JSON form.
	begin := string(quoted[:len(quoted)-1]) + " "
	for _, rest, found := strings.Cut(rest, begin); found; _, rest, found = strings.Cut(rest, begin) {
		line, _, _ := strings.Cut(rest, `"`)
		lines = append(lines, begin+line+`"`)
	}
	return head, lines, true
}
