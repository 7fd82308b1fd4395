package nginx

import (
	"path/filepath"
	"strings"
	"testing"

	"rollcall/internal/test/testenv"
	"rollcall/lbsync"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

// readOnlyRig is a rig whose check, unlike nginx itself, finds a directory read-only. It returns that directory.
func readOnlyRig(t *testing.T) (*rig, string) {
	t.Helper()
	testenv.Root(t)
	r, dir := newRig(t), lbtest.ShortDir(t)
	script := `mount --bind -o ro "$0" "$0" && exec "$@"`
	r.conf.Check = append(config.Command{"unshare", "--mount", "sh", "-c", script, dir}, r.conf.Check...)
	return r, dir
}

// New hosts are served although a site has its files where lbsync may not write.
func TestCheckWithReadOnlyPaths(t *testing.T) {
	t.Parallel()
	for name, site := range map[string]string{
		"access log":          "server { listen 127.0.0.1:PORT; access_log DIR/access.log; }",
		"error log":           "error_log DIR/error.log;",
		"cache":               "proxy_cache_path DIR/cache keys_zone=site:64k;",
		"directory of bodies": "server { listen 127.0.0.1:PORT; client_body_temp_path DIR/body; }",
		"socket":              "server { listen unix:DIR/site.sock; }",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, dir := readOnlyRig(t)
			writeFile(t, filepath.Join(r.dir, "conf.d", "site.conf"), strings.NewReplacer("DIR", dir, "PORT", lbtest.FreePort(t)).Replace(site))
			if err := r.conf.Check.Run(t.Context(), waitLimit); err == nil {
				t.Fatal("nginx -t passes")
			}
			r.registry.Set(prefix, "fe1", lbtest.NewBackend(t, "one", "127.0.0.2").Addr)
			r.start(t)
			lbtest.Eventually(t, waitLimit, "the host gets traffic", func() bool { return r.only(t, "one") })
		})
	}
}

// A read-only log hides no fault: the check finds those in directives, and the reload finds a log that nginx cannot open either.
func TestFaultsBesideReadOnlyPaths(t *testing.T) {
	t.Parallel()
	for step, fault := range map[lbsync.Step]string{lbsync.StepCheck: "nonsense on;", lbsync.StepVerify: "error_log /nowhere/error.log;"} {
		r, dir := readOnlyRig(t)
		writeFile(t, filepath.Join(r.dir, "conf.d", "site.conf"), "error_log "+dir+"/error.log;\n"+fault)
		r.registry.Set(prefix, "fe1", "127.0.0.2:80")
		r.start(t)
		lbtest.Eventually(t, waitLimit, "a failure with "+fault, func() bool { return r.failures(step) > 0 })
		if r.applied() > 0 {
			t.Errorf("%s: the change counts as applied", fault)
		}
	}
}

func TestCheckNamesAnIncludeLoop(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	site := filepath.Join(r.dir, "conf.d", "site.conf")
	writeFile(t, site, "include conf.d/s*.conf;\n")
	if err := newTarget(t, r.conf).Driver.CheckInstalled(t.Context()); err == nil || !strings.Contains(err.Error(), site+" includes "+site) {
		t.Error(err)
	}
}
