package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
)

// lbsyncConfig is a configuration of one HAProxy file, which nothing loads.
const lbsyncConfig = `endpoints: [ENDPOINT]
services:
  frontends: {prefix: /frontends, port: 8080}
haproxy:
  - config: DIR/haproxy.cfg
    bind: "127.0.0.1:8000"
    services: [frontends]
    check: [haproxy, -c, -f, "{file}"]
    reload: ["true"]
`

// newLbsyncDir returns a directory with lbsync.yaml for such a registry.
func newLbsyncDir(t *testing.T, status int, body string) string {
	t.Helper()
	dir := t.TempDir()
	text := strings.NewReplacer("ENDPOINT", nodetest.StartRegistry(t, status, body), "DIR", dir).Replace(lbsyncConfig)
	if err := os.WriteFile(filepath.Join(dir, "lbsync.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestLbsyncOnce(t *testing.T) {
	t.Parallel()
	lbtest.Program(t, "haproxy")
	dir := newLbsyncDir(t, http.StatusOK, nodetest.ListingOfTwo)
	got := runCommand(t.Context(), testEnv([]string{"lbsync", "--once"}, "ROLLCALL_CONFIG="+filepath.Join(dir, "lbsync.yaml")))
	if got.code != 0 {
		t.Fatalf("exit code %d: %s", got.code, got.stderr)
	}
	text, err := os.ReadFile(filepath.Join(dir, "haproxy.cfg"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"bind 127.0.0.1:8000\n", "server s_10.0.1.1_8080 10.0.1.1:8080 ", "server s_10.0.1.2_81 10.0.1.2:81 "} {
		if !strings.Contains(string(text), want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
	if strings.Contains(string(text), "server x") || !strings.Contains(got.stderr, "bad_syntax") {
		t.Errorf("the bad entry: %s\n%s", text, got.stderr)
	}
}

func TestLbsyncOnceThatFails(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		status int
		body   string
		code   int
		stderr string
	}{
		"no servers":    {http.StatusNotFound, `{"errorCode":100,"message":"Key not found","cause":"/frontends","index":7}`, exitFailure, "no servers in the registry"},
		"not ready":     {http.StatusServiceUnavailable, `{"errorCode":300,"message":"x","index":0}`, exitUnavailable, "no registry node answers"},
		"no directory":  {http.StatusOK, `{"action":"get","node":{"key":"/frontends","value":"x"}}`, exitFailure, "not a directory"},
		"not an answer": {http.StatusOK, `<html>`, exitUnavailable, "not a keys API response"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := newLbsyncDir(t, tt.status, tt.body)
			got := runCommand(t.Context(), testEnv([]string{"lbsync", "--once", "--config", filepath.Join(dir, "lbsync.yaml")}))
			if got.code != tt.code || !strings.Contains(got.stderr, tt.stderr) {
				t.Errorf("exit code %d: %s", got.code, got.stderr)
			}
			if _, err := os.Stat(filepath.Join(dir, "haproxy.cfg")); !os.IsNotExist(err) {
				t.Errorf("a file was written: %v", err)
			}
		})
	}
}

func TestLbsyncConfigErrors(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lbsync.yaml")
	if err := os.WriteFile(path, []byte("endpoints: [http://127.0.0.1:1]\nservice: {}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	got := runCommand(t.Context(), testEnv([]string{"lbsync", "--config", path}))
	if want := path + `:2:1: unknown field "service"`; got.code != exitFailure || !strings.Contains(got.stderr, want) {
		t.Errorf("exit code %d: %s", got.code, got.stderr)
	}
	if got := runCommand(t.Context(), testEnv([]string{"lbsync"})); got.code != exitFailure || !strings.Contains(got.stderr, "--config is required") {
		t.Errorf("exit code %d: %s", got.code, got.stderr)
	}
}

func TestLbsyncStops(t *testing.T) {
	dir := newLbsyncDir(t, http.StatusNotFound, `{"errorCode":100,"message":"Key not found","cause":"/frontends","index":7}`)
	env, log := testEnv([]string{"lbsync", "--config", filepath.Join(dir, "lbsync.yaml")}), &lbtest.Log{}
	env.stderr = log
	p := start(t, env)
	lbtest.Eventually(t, patience, "lbsync runs", func() bool { return log.Has("INFO") })
	p.stop()
	p.wantCode(t, 0)
}
