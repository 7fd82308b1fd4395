package lbsyncd_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"rollcall/internal/lbsyncd"
	"rollcall/lbsync/lbtest"
)

// --check-config has HAProxy check what it has now, and names a variable that only HAProxy's service may have.
func TestCheckOfThePresentConfiguration(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for name, text := range map[string]string{
		"own.cfg":   lbtest.HAProxy{Bind: `"$ROLLCALL_TEST_BIND"`, Backend: "web"}.Text(),
		"pools.cfg": "backend web\n",
		"lbsync.yaml": "endpoints: [\"http://127.0.0.1:1\"]\nservices: {web: {prefix: /web}}\nhaproxy:\n  - {config: DIR/pools.cfg, services: [web], " +
			"check: [PROGRAM, -c, -f, DIR/own.cfg, -f, \"{file}\"], reload: [\"true\"]}\n",
	} {
		text = strings.NewReplacer("DIR", dir, "PROGRAM", lbtest.Program(t, "haproxy")).Replace(text)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	log, logger := lbtest.NewLog(t)
	if err := lbsyncd.Check(filepath.Join(dir, "lbsync.yaml"), logger); err != nil {
		t.Error(err)
	}
	if !log.Has("WARN", "the load balancer rejects its current configuration", "uses ROLLCALL_TEST_BIND, which is not set here") {
		t.Error("the log does not name the variable")
	}
}

// Eight times the services cost about eight times the allocations. The test is not parallel, since it counts those of the process.
func TestCheckIsLinear(t *testing.T) {
	cost := func(n int) (objects, bytes float64) {
		var services, names strings.Builder
		for i := range n {
			fmt.Fprintf(&services, "  s%d:\n    prefix: /s/%[1]d\n    port: 80\n    max_hold: 5m\n    max_loss: 20%%\n", i)
			fmt.Fprintf(&names, "s%d, ", i)
		}
		dir := t.TempDir()
		target := fmt.Sprintf("services: [%s], check: ['true', '{file}'], reload: ['true']", &names)
		text := fmt.Sprintf("endpoints: ['http://127.0.0.1:1']\nservices:\n%shaproxy: [{config: %s/h, %s}]\nnginx: [{config: %[2]s/n, %[3]s}]\n", &services, dir, target)
		path := filepath.Join(dir, "lbsync.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		if err := lbsyncd.Check(path, slog.New(slog.DiscardHandler)); err != nil {
			t.Fatal(err)
		}
		runtime.ReadMemStats(&after)
		return float64(after.Mallocs - before.Mallocs), float64(after.TotalAlloc - before.TotalAlloc)
	}
	fewObjects, fewBytes := cost(100)
	objects, bytes := cost(800)
	if objects > 10*fewObjects || bytes > 12*fewBytes {
		t.Errorf("%.1f times the objects and %.1f times the bytes", objects/fewObjects, bytes/fewBytes)
	}
}
