package main

import (
	"strings"
	"testing"

	"rollcall/internal/cli/preflight"
)

// Without any setting, a check reads the packaged file and says so. A node does not.
func TestPackagedFile(t *testing.T) {
	path := writeConfig(t, "max_body: 0\n")
	for name, service := range checkedServices {
		t.Cleanup(func() { checkedServices[name] = service })
		checkedServices[name] = preflight.Service{Unit: "rollcall-no-such.service", Config: path}
	}
	for line, want := range map[string]struct {
		code   int
		stderr string
	}{
		"serve --check-config":                   {exitFailure, "Using " + path + ".\nError:  " + path + ":1:1: --max-body 0"},
		"serve --check-config --log-level=debug": {exitFailure, "Using " + path},
		"serve --check-config --name=a":          {0, "Not using " + path + ", because --name"},
		"serve --check-config --config=":         {0, ""},
		"config":                                 {0, "Using " + path},
		"lbsync --check-config":                  {exitFailure, "Using " + path + ".\nError:  " + path + ":1:1: "},
		"lbsync --once":                          {exitFailure, "Error:  --config is required"},
		"serve --max-depth=0":                    {exitFailure, "Error:  --max-depth 0"},
	} {
		env := testEnv(strings.Fields(line))
		env.lookup = func(string) (string, bool) { return "", false }
		if got := runCommand(t.Context(), env); got.code != want.code || !strings.HasPrefix(got.stderr, want.stderr) {
			t.Errorf("%s: exit code %d: %s", line, got.code, got.stderr)
		}
	}
}

// A check refuses what a start refuses.
func TestCheckLikeStart(t *testing.T) {
	t.Parallel()
	lbsync := writeConfig(t, "endpoints: [http://127.0.0.1:1]\nlisten: 127.0.0.1:4002\nlisten_tls: {cert: /no/cert, key: /no/key}\n"+
		"services: {web: {prefix: /web}}\nnginx: [{config: /no/pools.conf, services: [web], check: [\"true\", \"{file}\"], reload: [\"true\"]}]\n")
	for line, want := range map[string]string{
		"serve --listen=127.0.0.1:70000":   `--listen: invalid port "70000"`,
		"serve --audit-log=" + t.TempDir(): "is a directory",
		"lbsync --config=" + lbsync:        "listen_tls.cert",
	} {
		if got := runCommand(t.Context(), testEnv(strings.Fields(line+" --check-config"))); got.code != exitFailure || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: exit code %d: %s", line, got.code, got.stderr)
		}
	}
}
