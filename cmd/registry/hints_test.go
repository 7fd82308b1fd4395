package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"rollcall/internal/server/node/nodetest"
)

func TestHints(t *testing.T) {
	t.Parallel()
	for guess, want := range map[string]string{
		"drain web vm4":                          "drain web/vm4",
		"drain --wait 1m web --down vm4":         "drain web/vm4 --wait 1m --down",
		"undrain web vm4 --reason=a;b -o json":   "undrain web/vm4 --reason='a;b' --output json",
		"register web 10.0.0.4:80":               "register --key /services/web/{hostname} --value 10.0.0.4:80",
		"cert list":                              "https ls",
		"leave":                                  "machines revoke NAME",
		"doctor":                                 "status",
		"doctor --endpoints https://u:secret@n1": "status --endpoints ENDPOINTS",
		"cordon vm4 --for 1h --force":            "drain vm4 --for 1h",
		"node remove n2":                         "members --forget n2",
		"delete route *.a.test":                  "route rm '*.a.test'",
		"kv put /VALUE KEY":                      "set /VALUE VALUE",
		"token new --role reader":                "token create --role reader",
		"logs -f":                                "why HOST",
		"drain web/vm4 web/vm5":                  "",
		"drain vm4 --for -1s":                    "",
		"register -- web serve":                  "",
		"statsu":                                 "",
	} {
		got := runCommand(t.Context(), testEnv(strings.Fields(guess)))
		_, hint, _ := strings.Cut(got.stderr, "\nHint:   registry ")
		hint, _, _ = strings.Cut(hint, "\n")
		if got.code != exitFailure || hint != want || hint != "" && strings.Contains(got.stderr, "did you mean") {
			t.Errorf("%s: exit code %d, want the hint %q:\n%s", guess, got.code, want, got.stderr)
		}
	}
}

func TestHintChangesNoResult(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		f.want("get pods", exitRefused, "Key not found", "Hint:   registry hosts")
		nodetest.Set(t, f.Client, "/pods", "3")
		if got := f.registry("get pods"); got != (outcome{stdout: "3\n"}) {
			t.Errorf("%+v", got)
		}
	})
}

func TestHintsNameRealCommands(t *testing.T) {
	t.Parallel()
	table, err := os.ReadFile("../../internal/cli/hint/guesses.go")
	rows := regexp.MustCompile(`(?:\{"[^"]+", "|"registry )([^"]+)"`).FindAllStringSubmatch(string(table), -1)
	if len(rows) < 50 {
		t.Fatalf("%d commands: %v", len(rows), err)
	}
	root := newRootCommand(&cli{})
	for _, row := range rows {
		if faults := checkCall(root, strings.Fields(row[1])); faults != nil {
			t.Errorf("%s: %v", row[1], faults)
		}
	}
}
