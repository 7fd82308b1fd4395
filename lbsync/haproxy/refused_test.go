package haproxy

import (
	"path/filepath"
	"strings"
	"testing"

	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
	"rollcall/lbsync/refused"
)

// An entry that makes HAProxy refuse the file is left out. All others go on, until it is corrected.
func TestRefusedEntryIsIsolated(t *testing.T) {
	t.Parallel()
	for name, socket := range map[string]string{"with reloads": "", "with commands": "admin.sock"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			if socket != "" {
				r.conf.RuntimeSocket = filepath.Join(t.TempDir(), socket)
			}
			r.conf.Services = []string{"frontends", "api"}
			r.conf.Pace = config.Pace{MinGap: new(config.Duration), PerMinute: 1000}
			r.conf.Template = filepath.Join(t.TempDir(), "template")
			const line = "server {{.Line}} {{$options}}"
			text := strings.Replace(builtIn, line, line+"{{if .Zone}} zone {{.Zone}}{{end}}", 1) // HAProxy does not know "zone".
			writeFile(t, r.conf.Template, withoutSystemCAs(text))
			r.checkIsolation(t)
		})
	}
}

func (r *rig) checkIsolation(t *testing.T) {
	t.Helper()
	addr := map[string]string{}
	for name, ip := range map[string]string{"one": "127.0.0.2", "two": "127.0.0.3", "bad": "127.0.0.4", "api": "127.0.0.5"} {
		addr[name] = lbtest.NewBackend(t, name, ip).Addr
	}
	serve := func(who ...string) {
		t.Helper()
		lbtest.Eventually(t, waitLimit, strings.Join(who, " and ")+" get traffic", func() bool { return r.only(t, who...) })
	}
	refused := func() []refused.Entry { return r.syncer.Status().Targets[0].Refused }

	r.registry.Set(prefix, "bad", `{"addr":"`+addr["bad"]+`","zone":"a"}`)
	r.registry.Set(prefix, "one", addr["one"])
	r.start(t)
	serve("one")
	r.registry.Set(prefix, "two", addr["two"])
	serve("one", "two")
	r.registry.Set("/api", "api1", addr["api"])
	lbtest.Eventually(t, waitLimit, "another service continues", func() bool {
		body, _ := lbtest.Get(t.Context(), r.port, "api")
		return body == "api"
	})
	r.registry.Delete(prefix, "one")
	serve("two")
	if all := refused(); len(all) != 1 || all[0].Key != "bad" || !strings.Contains(all[0].Error, "unknown keyword 'zone'") {
		t.Errorf("refused are %+v", all)
	}
	lbtest.Eventually(t, waitLimit, "the file has the others alone", func() bool {
		file := readFile(t, r.config)
		return !strings.Contains(file, addr["bad"]) && strings.Contains(file, addr["api"]) && strings.Contains(file, addr["two"])
	})
	if n := strings.Count(r.log.String(), "load balancer rejected an entry"); n != 1 {
		t.Errorf("it is logged %d times", n)
	}
	r.registry.Set(prefix, "bad", addr["bad"])
	serve("two", "bad")
	if all := refused(); len(all) > 0 {
		t.Errorf("refused are %+v", all)
	}
}
