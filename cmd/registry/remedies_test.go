package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	// printedCommand is one with arguments that a command quotes. copiedCommand is one that has a Copy button on the page.
	printedCommand = regexp.MustCompile(`"registry ([a-z]+ [^"]+)"`)
	copiedCommand  = regexp.MustCompile(`.*registry (.+)$`)
	shellWord      = regexp.MustCompile(`'[^']*'|\S+`)
	placeholder    = regexp.MustCompile(`[ =][A-Z]{3,}( |$)`)
)

// advisedCommands returns the calls of the program in a golden file that a reader would run as they are.
func advisedCommands(golden string) (all []string) {
	for line := range strings.Lines(golden) {
		if strings.HasPrefix(line, "{") || strings.HasPrefix(line, "[") { // JSON has the same sentences.
			continue
		}
		for _, m := range printedCommand.FindAllStringSubmatch(line, -1) {
			isOnlyName := m[1] == "token create" || m[1] == "https set" || m[1] == "route set" || m[1] == "lbsync explain"
			if !isOnlyName && !placeholder.MatchString(m[1]) {
				all = append(all, m[1])
			}
		}
		parts := strings.Split(line, " Copy")
		for _, part := range parts[:len(parts)-1] {
			if m := copiedCommand.FindStringSubmatch(part); m != nil && !strings.Contains(m[1], "ctl ") {
				all = append(all, m[1])
			}
		}
	}
	return all
}

// parseCall checks the subcommand, the flags and the arguments of a call, and runs nothing.
func parseCall(call string) error {
	words := shellWord.FindAllString(call, -1)
	for i, word := range words {
		words[i] = strings.Trim(word, "'")
	}
	cmd, rest, err := newRootCommand(&cli{}).Find(words)
	if err != nil {
		return err
	}
	if err := cmd.ParseFlags(rest); err != nil {
		return err
	}
	if err := cmd.ValidateFlagGroups(); err != nil {
		return err
	}
	return cmd.ValidateArgs(cmd.Flags().Args())
}

func TestAdvisedCommandsParse(t *testing.T) {
	t.Parallel()
	for _, wrong := range []string{"route set a.test", "drain", "drain web/vm4 --all", "rute ls"} {
		if parseCall(wrong) == nil {
			t.Errorf("registry %s is accepted", wrong)
		}
	}
	paths, err := filepath.Glob("testdata/golden/*.txt")
	if err != nil {
		t.Fatal(err)
	}
	calls := 0
	for _, path := range paths {
		golden, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, call := range advisedCommands(string(golden)) {
			calls++
			if err := parseCall(call); err != nil {
				t.Errorf("%s: registry %s: %v", path, call, err)
			}
		}
	}
	if calls < 30 {
		t.Errorf("only %d commands found", calls)
	}
}
