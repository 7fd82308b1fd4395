package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/base/text"
	"rollcall/internal/cli/settings"
	"rollcall/internal/security/tlsfiles/tlstest"
)

// splitLine returns the variables and the arguments of a line as a shell has it.
func splitLine(line string) (variables, args []string) {
	words := strings.Fields(line)
	first := slices.IndexFunc(words, func(word string) bool { return !strings.HasPrefix(word, "ROLLCALL_") })
	return words[:first:first], words[first:]
}

func (f fleet) runWithVariables(line string) outcome {
	variables, args := splitLine(line)
	return runCommand(f.t.Context(), testEnv(args, append(variables, "ROLLCALL_ENDPOINTS="+f.url)...))
}

// isVariableUsed reports whether the one variable of a line sets its flag.
func isVariableUsed(t *testing.T, line string) (isUsed bool) {
	t.Helper()
	variables, args := splitLine(line)
	cmd, flags, err := newRootCommand(&cli{}).Find(args)
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.ParseFlags(flags); err != nil {
		t.Fatal(err)
	}
	origins, err := settings.Complete(cmd, testEnv(args, variables...).lookup)
	if err != nil {
		t.Fatalf("%s: %v", line, err)
	}
	for _, origin := range origins {
		isUsed = isUsed || origin.Source == settings.Environment
	}
	return isUsed
}

func TestFlagOverridesAContraryVariable(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]bool{
		"ROLLCALL_ENDPOINTS=http://a status --endpoints http://b": false,
		"ROLLCALL_TOKEN=a join --token-file b":                    false,
		"ROLLCALL_TOKEN_FILE=a join --token b":                    false,
		"ROLLCALL_TOKEN_FILE=a join --token=":                     true,
		"ROLLCALL_PORT=80 join --docker":                          false,
		"ROLLCALL_PORT=80 join --docker=false":                    true,
		"ROLLCALL_DOCKER=true join --port 80":                     false,
		"ROLLCALL_SERVICE=web join --docker":                      true,
		"ROLLCALL_TOKEN_FILE=a hooks --cert b":                    true, // A proxy may need the certificate, and the node the token.
		"ROLLCALL_KEY=a status --cert b":                          true,
		"ROLLCALL_CERT=a status --token-file b":                   true, // A node prefers the token, and TLS may need the certificate.
		"ROLLCALL_IDENTITY=file:a register --token-file b":        false,
		"ROLLCALL_TOKEN_FILE=a register --identity file:b":        false,
		"ROLLCALL_ONCE=true lbsync --dry-run":                     false,
		"ROLLCALL_DRY_RUN=true lbsync --once":                     false,
		"ROLLCALL_DRY_RUN=true lbsync --once=false":               true,
		"ROLLCALL_OUTPUT=json lbsync status --json=false":         false,
		"ROLLCALL_OUTPUT=yaml lbsync status --json":               false,
		"ROLLCALL_JSON=true status -o text":                       false,
		"ROLLCALL_PORT=tcp://a:1 hooks --kubernetes shop":         false,
		"ROLLCALL_KUBERNETES=shop hooks --queue q":                false,
		"ROLLCALL_GROUP=g hooks --balancers ec2":                  false,
		"ROLLCALL_BALANCERS=ec2 hooks --group g":                  false,
		"ROLLCALL_GROUP=g hooks --queue q":                        true,
		"ROLLCALL_HEALTHY=true applied --gone":                    false,
		"ROLLCALL_GONE=true applied --healthy":                    false,
		"ROLLCALL_WATCH=true pool --at 14:00:00":                  false,
		"ROLLCALL_REASON=deploy undrain --all":                    false,
		"ROLLCALL_ALL=true undrain --reason deploy":               false,
		"ROLLCALL_CUT_AFTER=5s drain --down=false":                false,
		"ROLLCALL_CUT_AFTER=5s drain --down":                      true,
		"ROLLCALL_SERVICE=web token create --role reader":         false,
		"ROLLCALL_SERVICE=web token create --role host":           true,
	} {
		if got := isVariableUsed(t, line); got != want {
			t.Errorf("%s: the variable is used: %t", line, got)
		}
	}
}

func TestVariablesDoNotOverrideEachOther(t *testing.T) {
	t.Parallel()
	got := newFleet(t).runWithVariables("ROLLCALL_ALL=true ROLLCALL_REASON=deploy undrain vm4")
	if !strings.Contains(got.stderr, "mutually exclusive") {
		t.Errorf("%+v", got)
	}
}

func TestJoinPrefersTheTokenFileToTheVariable(t *testing.T) {
	t.Parallel()
	got := newFleet(t).runWithVariables("ROLLCALL_TOKEN=other join 127.0.0.1:1 --token-file /missing")
	if !strings.Contains(got.stderr, "--token-file: open /missing") {
		t.Errorf("%+v", got)
	}
}

func TestQueueIgnoresTheVariablesOfAGroup(t *testing.T) {
	t.Parallel()
	got := newFleet(t).runWithVariables("ROLLCALL_SERVICE=web ROLLCALL_PORT=80 hooks --queue q --drain-timeout 0")
	if !strings.Contains(got.stderr, "must be positive") { // That is checked last.
		t.Errorf("%+v", got)
	}
}

// Somebody who tries a CI job's secret on a node must not take the node's rights for the token's. A script gets no warning.
func TestWarnsOfIgnoredToken(t *testing.T) {
	t.Parallel()
	pair := tlstest.NewCA(t, "ca").Issue(t, tlstest.Cert{})
	pem := filepath.Join(t.TempDir(), "pair.pem")
	if err := os.WriteFile(pem, append(pair.Cert, pair.Key...), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		token                    string
		isTerminal, wantsWarning bool
	}{{"abc", true, true}, {"abc", false, false}, {"", true, false}} {
		var stderr strings.Builder
		env := testEnv([]string{"ls", "--endpoints=https://127.0.0.1:1", "--rounds=1", "--cert", pem, "--key", pem}, "ROLLCALL_TOKEN="+c.token)
		env.stderr = &stderr
		if c.isTerminal {
			env.stderr = text.NewTerminal(&stderr)
		}
		run(t.Context(), env)
		if strings.Contains(stderr.String(), "certificate, and not ROLLCALL_TOKEN: it is not from") != c.wantsWarning {
			t.Errorf("%+v: %s", c, &stderr)
		}
	}
}
