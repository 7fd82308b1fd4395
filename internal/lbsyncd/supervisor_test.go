package lbsyncd_test

import (
	"log/slog"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"rollcall/internal/lbsyncd"
	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
)

func TestSupervisorReloads(t *testing.T) {
	t.Parallel()
	d := nodetest.NewLbsyncDir(t, nodetest.Endpoints(nodetest.StartRegistry(t, http.StatusOK, nodetest.ListingOfTwo)))
	s, log, reload := nodetest.RunLbsync(t, d)
	d.Has(t, "haproxy.cfg", "# one\n# 10.0.1.1:8080\n")
	first, url := s.Syncer(), "http://"+s.Addr()

	d.Write(t, "lbsync.yaml", strings.Replace(d.YAML, "port: 8080", "port: 0", 1))
	reload()
	nodetest.WantMetrics(t, url, `rollcall_lbsync_config_reloads_total{result="failure"} 1`, "rollcall_lbsync_config_last_reload_success 0")
	if !log.Has("failed to reload configuration", "lbsync.yaml:5:41: port must be") {
		t.Error("the log does not name the place")
	}

	d.Write(t, "lbsync.yaml", d.YAML)
	d.Write(t, "haproxy.tmpl", "{{.Nothing")
	reload()
	nodetest.WantMetrics(t, url, `rollcall_lbsync_config_reloads_total{result="failure"} 2`, "rollcall_lbsync_config_last_reload_success 0")
	if s.Syncer() != first {
		t.Error("a bad configuration is in use")
	}
	d.Has(t, "haproxy.cfg", "# one\n")

	d.Write(t, "lbsync.yaml", strings.Replace(d.YAML, "listen: 127.0.0.1:0", "listen: 127.0.0.1:1", 1))
	d.Write(t, "haproxy.tmpl", "# two\n{{range .Pools}}{{range .Servers}}# {{.Address}}\n{{end}}{{end}}")
	reload()
	d.Has(t, "haproxy.cfg", "# two\n# 10.0.1.1:8080\n# 10.0.1.2:81\n")
	nodetest.WantMetrics(t, url, `rollcall_lbsync_config_reloads_total{result="success"} 1`, "rollcall_lbsync_config_last_reload_success 1",
		`rollcall_lbsync_pool_servers{service="frontends",state="up"} 2`)
	if !log.Has("changing listen requires a restart", "127.0.0.1:1") {
		t.Error("the log is silent about the new listen")
	}
}

// A template that is bad at the start is replaced by the last good one; without one lbsync does not start.
func TestSupervisorStartsWithTheLastGoodTemplate(t *testing.T) {
	t.Parallel()
	d := nodetest.NewLbsyncDir(t, nodetest.Endpoints(nodetest.StartRegistry(t, http.StatusOK, nodetest.ListingOfTwo)))
	d.Write(t, "lbsync.yaml", d.YAML+"state_dir: "+d.File("state")+"\n")
	t.Run("good", func(t *testing.T) {
		nodetest.RunLbsync(t, d)
		d.Has(t, "haproxy.cfg", "# one\n# 10.0.1.1:8080\n")
	})
	d.Write(t, "haproxy.tmpl", "{{.Nothing")
	if err := os.Remove(d.File("haproxy.cfg")); err != nil {
		t.Fatal(err)
	}
	s, log, reload := nodetest.RunLbsync(t, d)
	d.Has(t, "haproxy.cfg", "# one\n# 10.0.1.1:8080\n")
	url := "http://" + s.Addr()
	nodetest.WantMetrics(t, url, "rollcall_lbsync_config_last_reload_success 0", `rollcall_lbsync_config_reloads_total{result="failure"} 0`)
	if !log.Has("invalid template; using the last good one", "haproxy.tmpl") {
		t.Error("the log is silent")
	}
	reload() // A reload has the former configuration to go back to, and says so.
	nodetest.WantMetrics(t, url, `rollcall_lbsync_config_reloads_total{result="failure"} 1`)
	d.Write(t, "haproxy.tmpl", "# two\n{{range .Pools}}{{range .Servers}}# {{.Address}}\n{{end}}{{end}}")
	reload()
	d.Has(t, "haproxy.cfg", "# two\n# 10.0.1.1:8080\n")
	nodetest.WantMetrics(t, url, "rollcall_lbsync_config_last_reload_success 1")
}

func TestSupervisorNeedsAGoodStart(t *testing.T) {
	for name, spoil := range map[string]func(*nodetest.LbsyncDir){
		"template": func(d *nodetest.LbsyncDir) { d.Write(t, "haproxy.tmpl", "{{") },
		"yaml":     func(d *nodetest.LbsyncDir) { d.Write(t, "lbsync.yaml", "service: {}") },
		"no file":  func(d *nodetest.LbsyncDir) { _ = os.Remove(d.File("lbsync.yaml")) },
	} {
		d := nodetest.NewLbsyncDir(t, nodetest.Endpoints("http://127.0.0.1:1"))
		spoil(d)
		_, err := lbsyncd.New(t.Context(), lbsyncd.Options{Path: d.File("lbsync.yaml"), Log: slog.New(slog.DiscardHandler)})
		if err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

// An lbsync that cannot use its files does not start.
func TestLbsyncNeedsGoodTLS(t *testing.T) {
	t.Parallel()
	ca, pems := tlstest.NewCA(t, "a"), tlstest.NewDir(t)
	cert, key := pems.WritePair(t, "lb", ca.Issue(t, tlstest.Cert{}))
	_, other := pems.WritePair(t, "other", ca.Issue(t, tlstest.Cert{}))
	for files, want := range map[string]string{
		"cert: " + cert + ", key: " + other:                           "listen_tls.cert " + cert + ", listen_tls.key " + other + ": tls: private key does not match public key",
		"cert: " + cert + ", key: /none":                              "listen_tls.key: open /none: no such file",
		"cert: " + cert + ", key: " + key + ", client_ca: " + key:     "listen_tls.client_ca " + key + ": no PEM certificate found",
		"cert: " + cert + ", key: " + key + ", client_ca: /none":      "listen_tls.client_ca: open /none: no such file",
		"cert: " + cert + ", key: " + key + ", client_certs: " + cert: "unknown field",
	} {
		d := nodetest.NewLbsyncDir(t, nodetest.Endpoints("http://127.0.0.1:1"))
		d.Write(t, "lbsync.yaml", d.YAML+"listen_tls: {"+files+"}\n")
		s, err := lbsyncd.New(t.Context(), lbsyncd.Options{Path: d.File("lbsync.yaml"), Log: slog.New(slog.DiscardHandler)})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", files, err, want)
		}
		if s != nil && s.Addr() != "" {
			t.Errorf("%s: a port was bound", files)
		}
	}
}

// At SIGHUP a new target is refused when its file is not lbsync's; what ran before goes on.
func TestForeignFileAtReload(t *testing.T) {
	t.Parallel()
	d := nodetest.NewLbsyncDir(t, nodetest.Endpoints(nodetest.StartRegistry(t, http.StatusOK, nodetest.ListingOfTwo)))
	s, log, reload := nodetest.RunLbsync(t, d)
	d.Has(t, "haproxy.cfg", "10.0.1.2:81")
	before := s.Syncer()
	d.Write(t, "mine.cfg", "mine\n")
	d.Write(t, "lbsync.yaml", strings.Replace(d.YAML, "/haproxy.cfg", "/mine.cfg", 1))
	reload()
	lbtest.Eventually(t, 30*time.Second, "the refusal is logged", func() bool {
		return log.Has("failed to reload configuration", "did not write this file")
	})
	reload() // The log comes before the decision, but the next reload comes after it.
	nodetest.WantMetrics(t, "http://"+s.Addr(), `rollcall_lbsync_config_reloads_total{result="failure"} 2`)
	text, err := os.ReadFile(d.File("mine.cfg"))
	stays := err == nil && string(text) == "mine\n"
	if s.Syncer() != before || s.Reloads().LastOK || !stays {
		t.Error("the new target is kept")
	}
	if err := os.Remove(d.File("mine.cfg")); err != nil {
		t.Fatal(err)
	}
	reload()
	d.Has(t, "mine.cfg", "10.0.1.2:81")
}
