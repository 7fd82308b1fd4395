package node

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/model/drain"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/security/enroll"
	"rollcall/lbsync/feed"
	"rollcall/registry"
	"rollcall/registry/httpapi"
)

// discoveryPath is where Prometheus finds what is registered at a node.
const discoveryPath = "/v1/sd/prometheus"

// discovery serves the entries below ?prefix= as Prometheus' http_sd_configs reads them, with ?port= for values that have
// none. While the node is not ready it is 503, on which Prometheus keeps what it has: half a list would end targets.
// With ?role= it serves the joined machines instead.
func discovery(store *registry.Store, machines *enroll.Service, ready func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			w.Header().Set("Allow", "GET, HEAD")
			http.Error(w, "Method Not Allowed", http.StatusMethodNotAllowed)
			return
		}
		if err := ready(); err != nil {
			unavailable(w, err)
			return
		}
		if query := r.URL.Query(); query.Has("role") && !query.Has("prefix") {
			serveTargets(w, r, machines)
			return
		}
		if err := mayDiscover(r); err != nil {
			httpapi.Unauthorized(w, err, store.Index())
			return
		}
		p, err := discover(store, httpapi.CallerOf(r), r.URL.Query().Get("prefix"), r.URL.Query().Get("port"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		feed.Serve(w, r, feed.Prometheus([]pool.Pool{p}))
	}
}

// mayDiscover returns why a client may not see what is below the prefix that it asks for.
func mayDiscover(r *http.Request) error {
	key, err := registry.ParseKey(r.URL.Query().Get("prefix"))
	if caller := httpapi.CallerOf(r); caller != nil && err == nil {
		return caller.MayRead(key, key != registry.Root) // As in the keys API, the root is read without its secrets.
	}
	return nil // discover refuses what is no prefix.
}

// discover returns what is registered below a prefix. A prefix that is not there has nothing below it.
func discover(store *registry.Store, caller httpapi.Caller, prefix, port string) (pool.Pool, error) {
	if prefix == "" {
		return pool.Pool{}, errors.New("prefix required, such as ?prefix=/frontends")
	}
	var number uint64
	if port != "" {
		var err error
		if number, err = strconv.ParseUint(port, 10, 16); err != nil || number == 0 {
			return pool.Pool{}, fmt.Errorf("invalid port %.20q", port)
		}
	}
	key, err := registry.ParseKey(prefix)
	if err != nil {
		return pool.Pool{}, err
	}
	var entries []pool.Entry
	if found, err := store.Get(key, registry.GetOptions{Recursive: true}); err == nil {
		entries = entriesOf(key, found.Listing)
	}
	if caller != nil && key == registry.Root {
		entries = slices.DeleteFunc(entries, func(e pool.Entry) bool { return caller.MayRead(registry.Key("/"+e.Key), false) != nil })
	}
	p, _ := pool.Read(strings.Trim(string(key), "/"), entries, uint16(number))
	for _, e := range entries {
		host, err := pool.ParseValue(e.Value, uint16(number))
		if err != nil {
			continue
		}
		if mark, drained := drainOf(store, string(key)+"/"+e.Key, host.InstanceID); drained {
			if i := slices.IndexFunc(p.Servers, func(s pool.Server) bool { return s.Addr == host.Addr && s.State != pool.Down }); i >= 0 {
				p.Servers[i].State = mark.State()
			}
		}
	}
	return p, nil
}

// drainOf returns by what an operator has drained a host or its machine.
func drainOf(store *registry.Store, key, instance string) (mark drain.Mark, drained bool) {
	return hoststate.DrainOf(key, drain.Machine(key, instance), func(name string) (drain.Mark, bool) {
		found, err := store.Get(registry.Key(drain.Key(name)), registry.GetOptions{})
		if err != nil || found.IsDir() {
			return drain.Mark{}, false
		}
		mark := drain.Parse(found.Value)
		return mark, !mark.Over(time.Now())
	})
}

// entriesOf returns the files of a directory.
func entriesOf(dir registry.Key, l registry.Listing) []pool.Entry {
	return below(l, strings.TrimSuffix(string(dir), "/")+"/", nil)
}

// below appends the files of a listing, with their keys as they go on after the prefix.
func below(l registry.Listing, prefix string, to []pool.Entry) []pool.Entry {
	for _, e := range l.Entries {
		if e.IsDir() {
			to = below(e, prefix, to)
		} else {
			to = append(to, pool.Entry{Key: strings.TrimPrefix(string(e.Key), prefix), Value: e.Value})
		}
	}
	return to
}
