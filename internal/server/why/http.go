package why

import (
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

// Handler serves [Notes] below [client.WhyPath], and [client.HostChanges] at its root with the parameter hosts. elsewhere returns
// the other directories of reports.
func Handler(store *registry.Store, clients *Clients, elsewhere func() []string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			w.Header().Set("Allow", http.MethodGet)
			http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
			return
		}
		key, err := registry.ParseKey(strings.TrimPrefix(r.URL.Path, client.WhyPath))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		caller := httpapi.CallerOf(r)
		if caller != nil {
			if err := caller.MayRead(key, false); err != nil {
				httpapi.Unauthorized(w, err, store.Index())
				return
			}
		}
		w.Header().Set("Content-Type", "application/json")
		if key == registry.Root && r.URL.Query().Has("hosts") {
			mayRead := func(key registry.Key) bool { return caller == nil || caller.MayRead(key, false) == nil }
			_ = json.NewEncoder(w).Encode(client.HostChanges{Hosts: snapshot.HostChanges(store, mayRead, time.Now())})
			return
		}
		_ = json.NewEncoder(w).Encode(client.History{Notes: Notes(store, clients, elsewhere(), key)}) // The client is gone if this fails.
	}
}
