package main

import (
	"cmp"
	"go/scanner"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"rollcall/internal/base/text"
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
		"maintenance on":                         "",
		"stop web":                               "drain HOST",
		"enable https":                           "https enable EMAIL",
		"rm web vm4":                             "drain web/vm4",
		"rm /a /b":                               "",
		"hosts add vm7":                          "token create --role host --service SERVICE",
		"domains:add shop.test":                  "route set shop.test SERVICE",
		"certs:add site.crt site.key":            "https add NAME",
		"route shop.test web --wait 1m":          "route set shop.test web --wait 1m",
		"route sett":                             "",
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

// What users of Kamal, Heroku, Docker and Consul type first leads to the command or the page for it.
func TestGuessesLeadSomewhere(t *testing.T) {
	t.Parallel()
	const maintenance = "docs/tasks.md#show-a-maintenance-page"
	guesses := map[string]string{
		"logs -f": "journalctl -u", "app logs": "journalctl -u", "proxy logs": "access log", "access-log": "docs/tasks.md",
		"redirect www.a.test a.test": "docs/tasks.md", "block 192.0.2.1": "docs/tasks.md", "hsts": "docs/tasks.md",
		"maintenance on": maintenance, "maintenance:off": maintenance, "app maintenance": maintenance, "stop web": maintenance,
		"cert": "registry https ls", "certs:auto:enable": "registry https enable EMAIL", "domains": "registry route ls",
		"domains:remove a.test": "registry route rm a.test", "rollback": "previous version", "deploy": "docs/deploy.md",
		"restart web": "docs/deploy.md", "exec web bash": "your own tools", "ps:scale web=3": "registry join",
		"list": "registry hosts", "ls web": "registry hosts web", "ls routes": "registry route ls", "apps": "registry services",
		"add": "registry token create --role host", "add web 10.0.0.7:80": "registry token create --role host",
		"remove": "#remove-a-host", "remove vm4": "#remove-a-host", "rm web/vm4": "#remove-a-host", "rm a.test": "registry route rm",
		"service rm web": "#remove-a-host", "status vm4": `"registry why vm4"`, "inspect web": `"registry hosts web"`,
		"uninstall": "docs/upgrade.md#uninstall",
	}
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		nodetest.Set(t, f.Client, "/services/web/vm4", "10.0.0.4:8080")
		for guess, want := range guesses {
			got := f.registry(guess)
			_, hint, _ := strings.Cut(got.stderr, "\nHint: ")
			if got.code == 0 || got.stdout != "" || !strings.Contains(hint, want) {
				t.Errorf("%s: want %q: %+v", guess, want, got)
			}
		}
		for _, line := range []string{"ls /hosts", "rm /vm4", "get vm4"} {
			if got := f.registry(line); got.code != exitRefused || strings.Contains(got.stderr, "Hint") {
				t.Errorf("%s means a key: %+v", line, got)
			}
		}
	})
}

func TestBareLsHintsOnTerminal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		nodetest.Set(t, f.Client, "/services/web/vm4", "10.0.0.4:8080")
		if got := f.registry("ls"); got != (outcome{stdout: "/services\n"}) {
			t.Errorf("a script gets %+v", got)
		}
		for line, wantsHint := range map[string]bool{"ls": true, "ls /": false, "ls --json": false} {
			var stdout, stderr strings.Builder
			env := f.env(strings.Fields(line))
			env.stdout = text.NewTerminal(&stdout)
			env.stderr = &stderr
			code := run(t.Context(), env)
			if code != 0 || stdout.String() != f.registry(line).stdout || strings.Contains(stderr.String(), "registry hosts") != wantsHint {
				t.Errorf("%s: exit code %d: %s%s", line, code, &stdout, &stderr)
			}
		}
	})
}

func TestDrainOfUnknownNameSaysHowToUndoIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		nodetest.Set(t, f.Client, "/services/web/vm4", "10.0.0.4:8080")
		f.want("drain web --wait 1s", exitFailure, "web is a service")
		f.want("drain web", 0, "web is a service", "#show-a-maintenance-page", `"registry undrain web"`)
		f.want("undrain web", 0, ": undrained")
		if got := f.registry("drain on"); !strings.Contains(got.stderr, `"registry undrain on"`) || strings.Contains(got.stderr, "service") {
			t.Errorf("%+v", got)
		}
	})
}

var (
	guessPattern = regexp.MustCompile(`(?m)^\t\{\s*"([^"]+)", `)
	// hintedCommand is a whole command, and quotedCommand one in a sentence.
	hintedCommand = regexp.MustCompile(`Hint:   registry (.+)`)
	quotedCommand = regexp.MustCompile(`"registry ([a-z][^"]*)"`)
)

// spellings returns the command lines that a pattern of the guesses stands for.
func spellings(pattern string) []string {
	samples := map[string]string{"SERVICE": "web", "DOMAIN": "shop.test", "ADDRESS": "10.0.0.4:80"}
	lines := []string{""}
	for part := range strings.FieldsSeq(pattern) {
		words := strings.Split(part, "|")
		if name := strings.Trim(part, "[]"); name == strings.ToUpper(name) {
			words = []string{cmp.Or(samples[name], "vm4")}
		}
		var longer []string
		for _, line := range lines {
			for _, word := range words {
				longer = append(longer, line+" "+word)
			}
		}
		lines = longer
	}
	return lines
}

// checkUsage returns the error of a command line whose flags or number of arguments are wrong.
func checkUsage(line string) error {
	root := newRootCommand(&cli{})
	root.InitDefaultHelpCmd()
	cmd, rest, err := root.Find(strings.Fields(line))
	if err != nil {
		return err
	}
	cmd.InitDefaultHelpFlag()
	err = cmd.ParseFlags(rest)
	if err != nil || cmd.Flags().Changed("help") {
		return err
	}
	return cmd.ValidateArgs(cmd.Flags().Args())
}

// Each spelling of each guess works or gets a hint, whose commands have valid flags and arguments.
func TestHintsAreValidCommands(t *testing.T) {
	t.Parallel()
	rows := guessPattern.FindAllStringSubmatch(readFile(t, "../../internal/cli/hint/guesses.go"), -1)
	if len(rows) < 100 {
		t.Fatalf("only %d guesses found", len(rows))
	}
	hinted := map[string]string{}
	synctest.Test(t, func(t *testing.T) {
		f := newMemoryFleet(t)
		for _, row := range rows {
			for _, guess := range spellings(row[1]) {
				got := f.registry(guess)
				if got.code != 0 && !strings.Contains(got.stderr, "\nHint: ") {
					t.Errorf("%s has no hint: %+v", guess, got)
				}
				whole := hintedCommand.FindAllStringSubmatch(got.stderr, -1)
				for _, found := range append(whole, quotedCommand.FindAllStringSubmatch(got.stderr, -1)...) {
					hinted[found[1]] = guess
				}
			}
		}
	})
	for command, guess := range hinted {
		isMention := slices.Contains([]string{"drain", "undrain", "join", "rm", "service unset"}, command)
		if err := checkUsage(command); err != nil && !isMention {
			t.Errorf("%s hints %q: %v", guess, command, err)
		}
	}
}

// The messages of all packages name only commands and flags that exist.
func TestMessagesNameRealCommands(t *testing.T) {
	t.Parallel()
	root := newRootCommand(&cli{})
	root.InitDefaultHelpCmd()
	named := regexp.MustCompile(`(?:[ (]\\?"|: )registry ([a-z][^"\\` + "`" + `\n]*)`)
	calls := 0
	check := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.Contains(path, "test") {
			return err
		}
		for _, literal := range stringLiterals(readFile(t, path)) {
			for _, call := range named.FindAllStringSubmatch(literal, -1) {
				calls++
				if faults := checkCall(root, strings.Fields(call[1])); faults != nil {
					t.Errorf("%s: %s: %v", path, call[1], faults)
				}
			}
		}
		return nil
	}
	for _, dir := range []string{".", "../../internal", "../../lbsync"} {
		if err := filepath.WalkDir(dir, check); err != nil {
			t.Fatal(err)
		}
	}
	if calls < 150 {
		t.Errorf("only %d calls found", calls)
	}
}

// stringLiterals returns the strings of a Go file, with their quotes.
func stringLiterals(source string) (literals []string) {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(source)), []byte(source), nil, 0)
	for {
		_, kind, literal := s.Scan()
		if kind == token.EOF {
			return literals
		}
		if kind == token.STRING {
			literals = append(literals, literal)
		}
	}
}
