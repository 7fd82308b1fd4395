package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/cli/settings"
	"rollcall/internal/server/node/nodetest"
	"rollcall/registry/client"
)

// registry runs a command against the node.
func (f fleet) registry(line string) outcome {
	f.t.Helper()
	return runCommand(f.t.Context(), f.env(strings.Fields(line)))
}

// want runs a command, and checks its exit code and some parts of its output.
func (f fleet) want(line string, code int, parts ...string) string {
	f.t.Helper()
	got := f.registry(line)
	output := got.stdout + got.stderr
	if got.code != code || slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(output, part) }) {
		f.t.Errorf("registry %s: exit code %d, want %d and %q:\n%s", line, got.code, code, parts, output)
	}
	return got.stdout
}

func TestEveryCommandHasAnExample(t *testing.T) {
	t.Parallel()
	eachCommand(func(words []string, c *cobra.Command) {
		if slices.Contains(words, "completion") {
			return
		}
		if !strings.Contains(c.Example, c.CommandPath()) {
			t.Errorf("%s has no example", c.CommandPath())
		}
		for _, call := range commandsIn("```sh\n" + c.Example + "\n```") {
			for _, fault := range checkCall(c.Root(), call) {
				t.Errorf("example of %s: %s", c.CommandPath(), fault)
			}
		}
	})
}

// A new command needs --json, or a place in this list.
func TestEveryCommandThatReadsHasJSON(t *testing.T) {
	t.Parallel()
	without := []string{
		"", "serve", "register", "lbsync", "hooks", "demo", "ui", // They run until they are stopped.
		"init", "join", "token", "token create", "token revoke", "machines revoke", "lbsync init", "lbsync release", "restore", "import", // They write.
		"applied", "healthcheck", // The exit code is the answer.
		"https", "route", // They only have subcommands.
		"backup", "config", // The output is a file in its own format.
	}
	eachCommand(func(words []string, c *cobra.Command) {
		if c.Flag("json") == nil && !slices.Contains(without, strings.Join(words, " ")) && !slices.Contains(words, "completion") {
			t.Errorf("%s has no --json", c.CommandPath())
		}
	})
}

func TestEveryDurationAcceptsSeconds(t *testing.T) {
	t.Parallel()
	eachCommand(func(_ []string, c *cobra.Command) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Name != "ttl" && f.Value.Type() != "duration" {
				return
			}
			for _, value := range []string{"90", "90s", "1m30s"} {
				if err := f.Value.Set(value); err != nil || f.Value.String() != "1m30s" {
					t.Errorf("%s --%s %s: %v, %v", c.CommandPath(), f.Name, value, f.Value, err)
				}
			}
		})
	})
}

// A leading zero does not make a number octal.
func TestEveryIntegerIsDecimal(t *testing.T) {
	t.Parallel()
	eachCommand(func(_ []string, c *cobra.Command) {
		c.Flags().VisitAll(func(f *pflag.Flag) {
			values := map[string]string{"0443": "443", "08080": "8080", "00": "0", "100": "100", "0x10": "16", "1_000": "1000"}
			if f.Value.Type() == "duration" {
				values = map[string]string{"010": "10s", "09": "9s", "0.5s": "500ms"}
			} else if !strings.Contains(f.Value.Type(), "int") {
				return
			}
			for value, want := range values {
				if err := f.Value.Set(value); err != nil || f.Value.String() != want {
					t.Errorf("%s --%s %s: %v, %v", c.CommandPath(), f.Name, value, f.Value, err)
				}
			}
		})
	})
}

func TestDecimalInVariablesAndFiles(t *testing.T) {
	t.Parallel()
	got := runCommand(t.Context(), testEnv([]string{"config"}, "ROLLCALL_MAX_KEY=0443", "ROLLCALL_NAME=007"))
	if !strings.Contains(got.stdout, "max_key: 443 ") || !strings.Contains(got.stdout, "name: 007 ") {
		t.Errorf("%+v", got)
	}
	cmd := &cobra.Command{}
	rise := cmd.Flags().Int("rise", 0, "")
	if _, err := settings.FromFile(cmd, "web.yaml", []byte("rise: 010\n")); err != nil || *rise != 10 {
		t.Errorf("rise is %d, %v", *rise, err)
	}
}

func TestTTL(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	for _, line := range []string{"mk /a 1 --ttl 1h", "set /a 2 --ttl 3600", "update /a 3 --ttl 60m", "mkdir /d --ttl 1h"} {
		f.want(line, 0)
		if resp, err := f.Get(t.Context(), strings.Fields(line)[1], client.GetOptions{}); err != nil || resp.Node.TTL < 3500 || resp.Node.TTL > 3600 {
			t.Errorf("%s: %+v, %v", line, resp, err)
		}
	}
	f.want("set /a 1 --ttl soon", exitFailure, "must be a duration such as 15s")
	f.want("set /a 1 --ttl -5s", exitFailure, "negative")
}

func TestGuesses(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	nodetest.Set(t, f.Client, "/web/fe1", "10.0.1.1:80")
	for line, want := range map[string]string{
		"nodes": "n1", "members list": "n1", "service ls": "/web", "hosts list": "/web/fe1", "ps": "/web/fe1", "health": "Status:", "put /a 1": "1",
		"hosts -o json": `[{"key":"/web/fe1"`, "get /web/fe1 --output=json": `{"action":"get"`, "pool web --json": `[{"key":"/web/fe1"`,
	} {
		f.want(line, 0, want)
	}
	for line, want := range map[string]string{
		"deregister fe1": "did you mean drain or rm?", "history fe1": "did you mean why?",
		"list": "services", "hosts -o yaml": "must be text or json",
	} {
		f.want(line, exitFailure, want)
	}
	f.want("delete /a", 0)
	if got := runCommand(t.Context(), testEnv([]string{"get", "/web/fe1", "--endpoints", f.url}, "ROLLCALL_OUTPUT=json")); got.stdout != "10.0.1.1:80\n" {
		t.Errorf("the variable of the lbsync commands changes get: %+v", got)
	}
}
