package certs

import (
	"fmt"
	"os"
	"testing"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/pki"
)

func (r *rig) wantPlaceholders(want string) {
	r.t.Helper()
	r.settle()
	if got := fmt.Sprint(r.outlet.goal.Placeholders); got != want {
		r.t.Fatalf("the placeholders are %s, want %s", got, want)
	}
}

func TestManagedNameWithoutAFileGetsAPlaceholder(t *testing.T) {
	for name, end := range map[string]func(*rig){
		"certificate": func(r *rig) { r.issue("one", "a.w.test") },
		"route":       func(r *rig) { r.routes = nil },
		"mode":        func(r *rig) { r.values[https.ModesDir+"/a.w.test"] = string(https.Off) },
		"disable":     func(r *rig) { r.values[https.EnabledKey] = https.No },
		"wildcard": func(r *rig) {
			r.values[https.AddedDir+"/a.w.test"] = https.Yes
			r.upload("wild", day, "*.w.test")
		},
	} {
		play(t, "until the "+name, func(r *rig) {
			r.publish("a.w.test")
			r.wantPlaceholders("[a.w.test]")
			r.wantFiles("")
			r.isAway = true
			r.restart()
			r.wantPlaceholders("[a.w.test]")
			r.isAway = false
			end(r)
			r.wantPlaceholders("[]")
		})
	}
	play(t, "after an expiry, only on a new machine", func(r *rig) {
		r.issue("one", "a.test")
		r.settle()
		time.Sleep(day)
		r.wantPlaceholders("[]")
		must(r.t, os.RemoveAll(string(r.options.Dir)))
		r.outlet.goal = Goal{}
		r.restart()
		r.wantPlaceholders("[a.test]")
	})
}

func TestPlaceholderIsNotReported(t *testing.T) {
	r := newRig(t)
	r.publish("a.test")
	f, err := NewPlaceholder("a.test")
	must(t, err)
	key, err := pki.ParseKey(f.PEM[len(pki.EncodeCerts(f.Chain...)):])
	must(t, err)
	r.listen().pair.Store(&httpstest.Pair{Cert: f.Chain[0], Key: key})
	if served := r.settle().Sites["a.test"]; served != (https.Served{}) || len(r.manager.Served()) > 0 {
		t.Errorf("the report has %+v, and the metrics %d names", served, len(r.manager.Served()))
	}
}
