package drain

import (
	"crypto/rand"
	"path"
	"strings"
	"time"
)

// A question asks the balancers of a service for a new report: each lbsync lists the service again, applies it, observes its balancer, and
// names the question's id. It is a key in the service's directory below [dirs.Drains], so that it arrives after the marks that its writer
// has set or deleted. No entry can have its name, and its value is a mark that has ended, so programs that know no questions ignore it.

const questionPrefix = "~"

// NewID returns a random id for a mark or a question.
func NewID() string { return strings.ToLower(rand.Text()[:10]) }

// Question returns the key and the value of a question about the service with a prefix.
func Question(prefix, id string) (key, value string) {
	dir := strings.ReplaceAll(path.Clean("/"+prefix), "/_", "/"+questionPrefix+"_") // Listings and watches leave out hidden directories.
	return Key(path.Join(dir, questionPrefix+id)), Mark{Until: time.Unix(1, 0).UTC()}.Value()
}

// ParseQuestion returns the prefix and the id of a question, without slashes at their ends. The key is below [dirs.Drains].
func ParseQuestion(key string) (prefix, id string, ok bool) {
	dir, name := path.Split(key)
	id, ok = strings.CutPrefix(name, questionPrefix)
	return strings.Trim(strings.ReplaceAll("/"+dir, "/"+questionPrefix+"_", "/_"), "/"), id, ok
}
