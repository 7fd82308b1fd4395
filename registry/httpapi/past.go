package httpapi

import (
	"net/http"
	"strings"
	"time"

	"rollcall/registry"
)

// past answers a read of a directory as it was at ?at=, a time as in RFC 3339, in the form of the keys API.
func (a *api) past(w http.ResponseWriter, r *http.Request) {
	key, err := registry.ParseKey(strings.TrimPrefix(r.URL.Path, pastPath))
	at, badTime := time.Parse(time.RFC3339Nano, r.URL.Query().Get("at"))
	if err != nil || badTime != nil {
		a.writeError(w, &registry.Error{Code: registry.CodeInvalidField, Cause: "at= must be a time such as 2026-01-02T03:04:05Z", Index: a.store.Index()})
		return
	}
	caller := CallerOf(r)
	filtered := isFiltered(caller, key)
	if caller != nil && !filtered {
		if err := caller.MayRead(key, true); err != nil {
			a.refuseCaller(w, r, err)
			return
		}
	}
	found, err := a.store.ListAt(key, at)
	if err != nil {
		a.writeError(w, err)
		return
	}
	if filtered {
		found, _ = readable(caller, found, true) // This listing is flat, so the omitted keys are the names of the secrets.
	}
	a.writeRead(w, a.store.Index(), appendGet(nil, found, at, nil))
}
