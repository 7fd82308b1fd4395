package haproxy

import (
	"path/filepath"
	"testing"

	"rollcall/lbsync"
	"rollcall/lbsync/lbtest"
)

// A candidate that HAProxy refuses, here from an operator's template, is never put in place.
func TestCandidateThatHAProxyRefuses(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	before := readFile(t, r.config)
	r.conf.Template = filepath.Join(t.TempDir(), "bad.tmpl")
	writeFile(t, r.conf.Template, "frontend x\n    bind {{.Bind}}\n    default_backend nobody\n"+
		"backend y\n{{range (index .Pools 0).Servers}}    server {{.Name}} {{.Address}}\n{{end}}")
	r.registry.Set(prefix, "fe1", "127.0.0.2:80")
	r.start(t)
	lbtest.Eventually(t, waitLimit, "the check fails twice", func() bool { return r.failures(lbsync.StepCheck) >= 2 })
	if readFile(t, r.config) != before || !r.old(t) {
		t.Error("the file in place was replaced")
	}
	if !r.log.Has("failed to apply change", "step=check", "unable to find required default_backend") {
		t.Error("the log does not say what HAProxy says")
	}
}
