package page

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// isSecret reports whether the page shows nothing of a key.
func (p *Page) isSecret(key registry.Key) bool {
	return slices.ContainsFunc(p.opts.Secret, func(secret registry.Key) bool { return key == secret || key.IsBelow(secret) })
}

// ReadOnly is the parameter with which "registry ui" asks for pages that offer no changes.
const ReadOnly = "readonly"

func isReadOnly(r *http.Request) bool { return r.URL.Query().Has(ReadOnly) }

// mayWrite reports whether the access rules let the sender of a request change a key.
func mayWrite(r *http.Request, key string) bool {
	if isReadOnly(r) {
		return false
	}
	caller := httpapi.CallerOf(r)
	return caller == nil || caller.MayWrite(httpapi.Write{Key: registry.Key(key), KeepsValue: true}) == nil
}

// deny answers a request for a form or a change that the access rules do not allow.
func (p *Page) deny(w http.ResponseWriter, r *http.Request, key string) {
	p.refuse(w, r, http.StatusForbidden, fmt.Errorf("permission denied: %s may not write %s; log in with an admin token", sender(r), key))
}

// anyHostKey stands for a host of a service whose name is not known yet. Only a rule with a wildcard matches it.
func anyHostKey(prefix string) string { return prefix + "/*" }

// permissions are the changes that the fleet page offers to one viewer. Viewers with equal permissions share a view.
type permissions struct {
	id string
	// add has the prefixes of services, forget the absences of problems.
	add, forget map[string]bool
}

// permissions returns which of a look's changes the sender of a request may make.
func (p *Page) permissions(r *http.Request, l *look) permissions {
	may := permissions{add: map[string]bool{}, forget: map[string]bool{}}
	var keys []string
	offer := func(offers map[string]bool, name, key string) {
		if mayWrite(r, key) {
			offers[name], keys = true, append(keys, key)
		}
	}
	for _, s := range l.services {
		offer(may.add, s.Prefix, anyHostKey(s.Prefix))
	}
	for _, problem := range l.problems.Shown {
		for _, a := range problem.Absences {
			offer(may.forget, a.Key, p.forgetKey(a.Key))
		}
	}
	may.id = idOf(strings.Join(keys, "\x00"))
	return may
}
