package setting

import (
	"errors"
	"slices"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
)

// Each setting has its own key, so that two nodes can change different ones at the same time.
//
//	/_service-settings/web/sticky   a value, or [Unset]
//	/_service-settings/web@ID       a question: each load balancer reports what it runs for the service, see [Report].Answers
const (
	// Unset is the value of a setting that was removed. lbsync keeps one whose key is merely missing, because the registry may have lost it.
	Unset = "default"

	maxIDLen = 32
)

// ServiceDir returns the directory of a service's settings.
func ServiceDir(service string) string { return dirs.Settings + "/" + service }

// Key returns where a service has a setting.
func Key(service string, name Name) string { return ServiceDir(service) + "/" + string(name) }

// QuestionKey returns the key of a question with a random id.
func QuestionKey(service, id string) string { return ServiceDir(service) + "@" + id }

// ParseQuestion reads a key relative to [dirs.Settings].
func ParseQuestion(key string) (service, id string, isQuestion bool) {
	service, id, _ = strings.Cut(key, "@")
	return service, id, pool.IsServiceName(service) && text.IsWord(id) && len(id) <= maxIDLen
}

// An Entry is a setting as the registry has it.
type Entry struct {
	// Key is absolute. After an error, it and the next two fields may contain any character.
	Key     string
	Service string
	Name    Name
	// Value is canonical. It is empty if the setting is unset or invalid.
	Value string
	// Err says why the entry cannot be used.
	Err error
}

var errKey = errors.New("the key must be " + dirs.Settings + "/SERVICE/SETTING")

// ParseEntry reads a key relative to [dirs.Settings] that is no question.
func ParseEntry(key, value string) Entry {
	service, name, hasName := strings.Cut(key, "/")
	e := Entry{Key: dirs.Settings + "/" + key, Service: service, Name: Name(name)}
	if !hasName || !pool.IsServiceName(service) {
		e.Err = errKey
		return e
	}
	if strings.TrimSpace(value) == Unset {
		return e
	}
	canonical, err := e.Name.Parse(value)
	if err != nil {
		e.Err = err
		return e
	}
	e.Value = canonical
	return e
}

// Entries are settings in any order.
type Entries []Entry

// Values returns the valid settings of a service.
func (all Entries) Values(service string) Values {
	values := Values{}
	for _, e := range all {
		if e.Service == service && e.Value != "" {
			values[e.Name] = e.Value
		}
	}
	return values
}

// Find returns one entry.
func (all Entries) Find(service string, name Name) (Entry, bool) {
	i := slices.IndexFunc(all, func(e Entry) bool { return e.Service == service && e.Name == name })
	if i < 0 {
		return Entry{}, false
	}
	return all[i], true
}
