package nginx

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rollcall/internal/test/testenv"
	"rollcall/lbsync/config"
	"rollcall/lbsync/lbtest"
)

// Without verify, only the files show that nginx keeps using a host which lbsync has taken out.
func TestViewIsIncompleteUntilTheFileIsIncluded(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	host, included := lbtest.NewBackend(t, "one", "127.0.0.2"), r.config
	writeFile(t, included, "upstream frontends { server "+host.Addr+"; }\n")
	r.config = filepath.Join(r.dir, "elsewhere.conf")
	r.conf.Config, r.conf.Verify = r.config, ""
	file, driver := r.put(t, newPoolOf(t, "frontends")), newTarget(t, r.conf).Driver
	reason := func() string {
		t.Helper()
		if err := r.reload(t); err != nil {
			t.Fatal(err)
		}
		var reason string
		lbtest.Eventually(t, waitLimit, "old workers exit", func() bool {
			live, err := driver.Sync(t.Context(), file)
			reason = live.IncompleteReason
			return err == nil && live.OldWorkers == 0
		})
		return reason
	}
	if got := reason(); !r.only(t, "one") || !strings.Contains(got, "does not include "+r.config) {
		t.Errorf("while the operator's upstream has the host: %q", got)
	}
	for name, include := range map[string]func(from, to string) error{
		"symbolic link": os.Symlink,
		"hard link":     os.Link,
		"copy":          func(_, to string) error { return os.WriteFile(to, file, 0o600) },
		"within a line": func(from, to string) error { return os.WriteFile(to, []byte("gzip off; include "+from+";"), 0o600) },
	} {
		if err := errors.Join(os.Remove(included), include(r.config, included)); err != nil {
			t.Fatal(err)
		}
		if got := reason(); got != "" {
			t.Errorf("%s: %q", name, got)
		}
	}
}

// An nginx in a container has lbsync's directory at another path, so the files that lbsync sees prove nothing.
func TestFileThatIsIncludedAtAnotherPath(t *testing.T) {
	t.Parallel()
	testenv.Root(t)
	r := &rig{dir: t.TempDir(), port: lbtest.FreePort(t)}
	own, mounted, main := t.TempDir(), filepath.Join(r.dir, "conf.d"), filepath.Join(r.dir, "nginx.conf")
	if err := os.Mkdir(mounted, 0o755); err != nil {
		t.Fatal(err)
	}
	r.config = filepath.Join(own, "frontends.conf")
	r.conf = Settings{Config: r.config, Services: []string{"frontends"}, Check: config.Command{"nginx", "-t", "-c", main}}
	file := r.put(t, newPoolOf(t, "frontends", lbtest.NewBackend(t, "one", "127.0.0.2").Addr))
	writeFile(t, main, lbtest.NginxConf(r.dir, r.port))
	lbtest.Start(t, lbtest.Program(t, "unshare"), "--mount", "sh", "-c", `mount --bind "$1" "$2" && exec "$3" -c "$4"`, "sh",
		own, mounted, lbtest.Program(t, "nginx"), main)
	lbtest.Eventually(t, waitLimit, "one gets traffic", func() bool { return r.only(t, "one") })
	if live := r.live(t, file); live.IncompleteReason != "" {
		t.Error(live.IncompleteReason)
	}
}
