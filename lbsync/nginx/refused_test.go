package nginx

import (
	"path/filepath"
	"testing"

	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

// randomTemplate is one of an operator who has not thought of backups. nginx refuses them with random, as with ip_hash.
const randomTemplate = `{{range .Pools}}
upstream {{.Name}} {
    random;
{{- range .Servers}}
    server {{.Address}}{{if .Backup}} backup{{end}}{{if .Down}} down{{end}};
{{- end}}
{{- if .Placeholder}}
    server 127.0.0.1:1 down;
{{- end}}
}
{{- end}}
`

// An entry that makes nginx refuse the file is left out. All others go on, until it is corrected.
func TestRefusedEntryIsIsolated(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.conf.Services = []string{"frontends", "api"}
	r.conf.Pace = config.Pace{MinGap: new(config.Duration), PerMinute: 1000}
	r.conf.Template = filepath.Join(r.dir, "template")
	writeFile(t, r.conf.Template, randomTemplate)
	port := lbtest.FreePort(t)
	writeFile(t, filepath.Join(r.dir, "conf.d", "operator.conf"),
		"server { listen 127.0.0.1:"+port+"; location / { proxy_pass http://api; } }\n")
	addr := map[string]string{}
	for name, ip := range map[string]string{"one": "127.0.0.2", "two": "127.0.0.3", "bad": "127.0.0.4", "api": "127.0.0.5"} {
		addr[name] = lbtest.NewBackend(t, name, ip).Addr
	}
	serve := func(who ...string) {
		t.Helper()
		lbtest.Eventually(t, waitLimit, "they get traffic", func() bool { return r.only(t, who...) })
	}

	r.registry.Set(prefix, "bad", backup(addr["bad"])) // Alone it is no backup, and served.
	r.start(t)
	serve("bad")
	r.registry.Set(prefix, "one", addr["one"])
	serve("one")
	r.registry.Set(prefix, "two", addr["two"])
	serve("one", "two")
	r.registry.Set(apiPrefix, "api1", addr["api"])
	lbtest.Eventually(t, waitLimit, "another service continues", func() bool { return lbtest.Only(t.Context(), port, "api") })
	r.registry.Delete(prefix, "one")
	serve("two")

	refused := r.syncer.Status().Targets[0].Refused
	if len(refused) != 1 || refused[0].Key != "bad" || refused[0].Service != "frontends" || refused[0].Addr.String() != addr["bad"] {
		t.Errorf("refused are %+v", refused)
	}
	if stats := r.syncer.Stats().Services[1]; stats.Rejected[pool.ReasonRefused] != 1 || stats.Rejections[pool.ReasonRefused] != 1 {
		t.Errorf("counted are %v now, %v in all", stats.Rejected, stats.Rejections)
	}
	if !r.log.Has("ERROR", "load balancer rejected an entry", "service=frontends", "key=bad", `does not support parameter`) {
		t.Error("the log does not name the entry")
	}

	r.registry.Set(prefix, "bad", addr["bad"])
	serve("two", "bad")
	if refused := r.syncer.Status().Targets[0].Refused; len(refused) > 0 {
		t.Errorf("refused are %+v", refused)
	}
	r.registry.Set(prefix, "bad", backup(addr["bad"]))
	lbtest.Eventually(t, waitLimit, "it is refused again", func() bool { return len(r.syncer.Status().Targets[0].Refused) == 1 })
	r.registry.Set(prefix, "one", addr["one"])
	serve("one", "two", "bad") // By its former value.
	r.registry.Delete(prefix, "bad")
	serve("one", "two")
}
