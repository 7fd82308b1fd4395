package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A file that is too large is refused with its name and the limit.
func TestLargeFilesAreRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	large := filepath.Join(dir, "large")
	if err := errors.Join(os.WriteFile(large, nil, 0o600), os.Truncate(large, 257<<20)); err != nil { // It takes no space.
		t.Fatal(err)
	}
	fill := strings.NewReplacer("LARGE", large, "DIR", dir, "NODE", "--endpoints https://127.0.0.1:1").Replace
	for _, kind := range []string{"haproxy", "nginx"} {
		text := "endpoints: [http://127.0.0.1:1]\nservices: {web: {prefix: /web}}\n" +
			kind + ": [{config: DIR/pools, template: LARGE, services: [web], check: ['true', '{file}'], reload: ['true']}]\n"
		if err := os.WriteFile(filepath.Join(dir, kind), []byte(fill(text)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, line := range []string{
		"get /a NODE --token-file LARGE",
		"get /a NODE --cacert LARGE",
		"get /a NODE --cert LARGE --key LARGE",
		"serve --check-config --config LARGE",
		"serve --check-config --access LARGE",
		"serve --check-config --tls-cert LARGE --tls-key LARGE",
		"serve --check-config --gossip-listen 127.0.0.1:7946 --gossip-key-file LARGE",
		"lbsync --check-config --config LARGE",
		"lbsync --check-config --config DIR/haproxy",
		"lbsync --check-config --config DIR/nginx",
		"lbsync init NODE --config DIR/new LARGE",
		"lbsync init NODE --config LARGE DIR/haproxy",
		"lbsync init NODE --config DIR/new --token-file LARGE DIR/haproxy",
	} {
		got := runCommand(t.Context(), testEnv(strings.Fields(fill(line))))
		if said := got.stdout + got.stderr; got.code == 0 || !strings.Contains(said, large+": the file is larger than the limit of") {
			t.Errorf("%s: exit code %d: %.300s", line, got.code, said)
		}
	}
}

func TestLargeStandardInputIsRefused(t *testing.T) {
	t.Parallel()
	for line, limit := range map[string]string{"set /a": "8 MiB", "mk /a": "8 MiB", "update /a": "8 MiB", "https set -": "1 MiB"} {
		env := testEnv(strings.Fields(line + " --endpoints http://127.0.0.1:1 --rounds 1"))
		input := strings.NewReader(strings.Repeat("x", 9<<20))
		env.stdin = input
		got := runCommand(t.Context(), env)
		namesLimit := strings.Contains(got.stderr, "standard input") && strings.Contains(got.stderr, limit)
		if got.code != exitFailure || input.Len() == 0 || !namesLimit {
			t.Errorf("%s: exit code %d with %d bytes unread: %.300s", line, got.code, input.Len(), got.stderr)
		}
	}
}
