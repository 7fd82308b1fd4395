package httpapi

import (
	"encoding/json"
	"net/http"
	"strconv"
	"strings"

	"rollcall/registry"
)

// versionsFor reads the parameter versions=true. It returns the store that knows them, or nil if the request does not ask for them.
func (a *api) versionsFor(r *http.Request) *registry.Store {
	if strings.Contains(r.URL.RawQuery, "versions") && r.URL.Query().Get("versions") == "true" {
		return a.store
	}
	return nil
}

// appendVersion adds the fields for a version to a node. The zero version has none.
func appendVersion(b []byte, v registry.Version) []byte {
	if v == (registry.Version{}) {
		return b
	}
	b = append(v.Append(append(b, `,"version":"`...)), '"')
	if at := v.RestoredAt(); !at.IsZero() {
		b = append(appendTime(append(b, `,"restored":"`...), at), '"')
	}
	return b
}

// A fate is one part of the response of [api.fates].
type fate struct {
	Fate    registry.Fate `json:"fate"`
	Removal string        `json:"removal,omitempty"`
}

// fates says what has become of some changes. The query has their keys and versions, and the response has a [fate] for each key.
func (a *api) fates(w http.ResponseWriter, r *http.Request) {
	if a.refuses(w) {
		return
	}
	caller := CallerOf(r)
	all := map[string]fate{}
	for name, values := range r.URL.Query() {
		key, err := registry.ParseKey(name)
		version, isValid := registry.ParseVersion(values[0])
		if err != nil || !isValid {
			a.writeError(w, &registry.Error{Code: registry.CodeInvalidField, Cause: strconv.Quote(name) + " is not a key with a version"})
			return
		}
		if caller != nil {
			if err := caller.MayRead(key, false); err != nil {
				a.refuseCaller(w, r, err)
				return
			}
		}
		found, removal := a.store.FateOf(key, version)
		one := fate{Fate: found}
		if found == registry.FateRemoved {
			one.Removal = string(removal.Append(nil))
		}
		all[name] = one
	}
	body, _ := json.Marshal(all) //nolint:errchkjson // It has only strings.
	a.write(w, http.StatusOK, a.store.Index(), append(body, '\n'))
}
