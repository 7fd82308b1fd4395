package configfile

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"

	"rollcall/internal/model/pool"
)

// A poolEncoder writes pools as the JSON of [savedForm]. It encodes only the hosts of services that have changed since its previous call.
// The zero value is ready for use.
type poolEncoder struct {
	pools []encodedPool // sorted by name
	text  []byte
}

type encodedPool struct {
	name, prefix                    string
	hosts                           []pool.Member
	nameJSON, prefixJSON, hostsJSON []byte
}

// encode returns the text of the file. The next call overwrites it.
func (e *poolEncoder) encode(services map[string]SavedPool) []byte {
	e.setNames(services)
	text := e.text[:0]
	text = append(text, `{"services":{`...)
	for i := range e.pools {
		p := &e.pools[i]
		saved := services[p.name]
		if p.hostsJSON == nil || !sameHosts(p.hosts, saved.Hosts) {
			p.hostsJSON = toJSON(hostForms(saved.Hosts))
		}
		if p.hosts = saved.Hosts; i > 0 {
			text = append(text, ',')
		}
		text = append(append(text, p.nameJSON...), `:{"index":`...)
		text = append(strconv.AppendUint(text, saved.Index, 10), `,"hosts":`...)
		text = append(text, p.hostsJSON...)
		if saved.Prefix != p.prefix {
			p.prefix = saved.Prefix
			p.prefixJSON = toJSON(saved.Prefix)
		}
		if p.prefix != "" {
			text = append(append(text, `,"prefix":`...), p.prefixJSON...)
		}
		if len(saved.Settings) > 0 {
			text = append(append(text, `,"settings":`...), toJSON(saved.Settings)...)
		}
		text = append(text, '}')
	}
	text = append(text, "}}\n"...)
	e.text = text
	return text
}

// setNames starts over if the services are not those of the previous call.
func (e *poolEncoder) setNames(services map[string]SavedPool) {
	isGone := func(p encodedPool) bool { _, there := services[p.name]; return !there }
	if len(e.pools) == len(services) && !slices.ContainsFunc(e.pools, isGone) {
		return
	}
	e.pools = nil
	for _, name := range slices.Sorted(maps.Keys(services)) {
		e.pools = append(e.pools, encodedPool{name: name, nameJSON: toJSON(name)})
	}
}

func sameHosts(a, b []pool.Member) bool {
	return len(a) > 0 && len(a) == len(b) && &a[0] == &b[0] || slices.Equal(a, b)
}

func hostForms(hosts []pool.Member) []savedHostForm {
	forms := make([]savedHostForm, 0, len(hosts))
	for _, h := range hosts {
		h.Server.Host = "" // The address is what was applied.
		forms = append(forms, savedHostForm{Key: h.Key, Value: h.Server.Value()})
	}
	return forms
}

func toJSON(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic("failed to encode saved pools: " + err.Error())
	}
	return text
}
