package page

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/registry"
)

// A hostForm is what a viewer may say about a host without a TTL.
type hostForm struct {
	Service, Name      string // of a new host
	Key, Was           string // of a host that is edited, with the hash of the value that the viewer has seen
	Addr, Weight, Zone string
	Backup             bool
	// Problem says why the form cannot be used.
	Problem string
}

func readForm(r *http.Request) hostForm {
	field := func(name string) string { return strings.TrimSpace(r.FormValue(name)) }
	return hostForm{
		Service: r.FormValue("service"), Name: field("name"), Key: r.FormValue("key"), Was: r.FormValue("was"),
		Addr: field("addr"), Weight: field("weight"), Zone: field("zone"), Backup: field("backup") != "",
	}
}

// showForm asks for a new host of a service, or for the changes of one.
func (p *Page) showForm(w http.ResponseWriter, r *http.Request) {
	f := readForm(r)
	f.Weight = strconv.Itoa(pool.DefaultWeight)
	if f.Key != "" {
		_, _, entry, err := p.editable(registry.Key(f.Key))
		if err != nil {
			p.refuse(w, r, http.StatusConflict, err)
			return
		}
		f.fill(entry.Value)
	}
	p.answerForm(w, r, http.StatusOK, f)
}

// answerForm sends a form, unless the viewer may not submit it.
func (p *Page) answerForm(w http.ResponseWriter, r *http.Request, code int, f hostForm) {
	title, key := "Edit "+f.Key, f.Key
	if f.Key == "" {
		title, key = "Add a host to "+f.Service, anyHostKey(f.Service)
	}
	if !mayWrite(r, key) {
		p.deny(w, r, key)
		return
	}
	p.answerPlain(w, r, code, title, execute("form-page", f))
}

// fill takes over the value of an entry. Of one that cannot be used it takes nothing.
func (f *hostForm) fill(value string) {
	f.Was = reports.ValueHash(value)
	if s, addr, err := hoststate.ParseAddress(value); err == nil {
		f.Addr, f.Weight, f.Zone, f.Backup = addr, strconv.Itoa(s.Weight), s.Zone, s.Backup
	}
}

// value returns the value of the entry. It keeps the fields of the former value that the form does not have.
func (f *hostForm) value(former string) (string, error) {
	weight, err := strconv.Atoi(cmp.Or(f.Weight, strconv.Itoa(pool.DefaultWeight)))
	switch {
	case err != nil || weight < 1 || weight > pool.MaxWeight:
		return "", fmt.Errorf("invalid weight: must be a number from 1 to %d", pool.MaxWeight)
	case f.Zone != "" && !text.IsWord(f.Zone):
		return "", errors.New("invalid zone: use only letters, digits and ._-")
	}
	var kept map[string]json.RawMessage
	_ = json.Unmarshal([]byte(former), &kept) // A plain address has no fields.
	fields := map[string]any{"addr": f.Addr}
	for name, field := range kept {
		if !slices.Contains([]string{"addr", "port", "weight", "zone", "backup"}, name) {
			fields[name] = field
		}
	}
	if weight != pool.DefaultWeight {
		fields["weight"] = weight
	}
	if f.Zone != "" {
		fields["zone"] = f.Zone
	}
	if f.Backup {
		fields["backup"] = true
	}
	value, err := json.Marshal(fields)
	if err == nil {
		_, err = hoststate.Parse(string(value))
	}
	if rejected, ok := errors.AsType[*pool.RejectError](err); ok {
		return "", errors.New("invalid host entry: " + rejected.Reason.Help())
	}
	if len(fields) == 1 {
		return pool.Canonical(f.Addr), err
	}
	return pool.Canonical(string(value)), err
}
