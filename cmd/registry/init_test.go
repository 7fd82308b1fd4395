package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rollcall/lbsync/lbtest"
)

// Without a terminal, "lbsync init" shows its proposal and writes it only with --yes.
func TestLbsyncInit(t *testing.T) {
	t.Parallel()
	lbtest.Program(t, "haproxy")
	dir := t.TempDir()
	own, config := filepath.Join(dir, "haproxy.cfg"), filepath.Join(dir, "new", "lbsync.yaml")
	text := lbtest.HAProxyConf("8080") + "    default_backend web\nbackend web\n    server web1 127.0.0.11:8080\n"
	if err := os.WriteFile(own, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"lbsync", "init", own, "--config", config, "--endpoints", "http://127.0.0.1:1"}
	got := runCommand(t.Context(), testEnv(args))
	if got.code != 0 || !strings.Contains(got.stdout, "+    default_backend web-hosts\n") || !strings.Contains(got.stdout, "No files were written.") {
		t.Errorf("exit code %d: %s%s", got.code, got.stdout, got.stderr)
	}
	if _, err := os.Stat(config); err == nil {
		t.Error("lbsync.yaml is written without a yes")
	}
	if got := runCommand(t.Context(), testEnv(append(args, "--yes"))); got.code != 0 || !strings.Contains(got.stdout, "Next steps:") {
		t.Errorf("exit code %d: %s%s", got.code, got.stdout, got.stderr)
	}
	if got := runCommand(t.Context(), testEnv([]string{"lbsync", "--check-config", "--config", config})); got.code != 0 {
		t.Errorf("the new lbsync.yaml: exit code %d: %s", got.code, got.stderr)
	}
	if got := runCommand(t.Context(), testEnv(append(args, "--yes"))); got.code != exitFailure || !strings.Contains(got.stderr, "lbsync.yaml: file already exists") {
		t.Errorf("a second time: exit code %d: %s", got.code, got.stderr)
	}
}
