//go:build linux

package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	manualDir = "testdata/manual"
	// notRunFile has the pages and commands of the released manual that are in no sequence, each group below its reason.
	notRunFile = manualDir + "/not-run.txt"

	promptSucceeds = "$"
	promptFails    = "!"
	promptReads    = "?"
)

// A manualStep is one command line of a sequence, on one machine.
type manualStep struct {
	where, machine, prompt, command string
	// excused are the differences that have a reason. In them, * stands for any text.
	excused []string
}

func (s manualStep) String() string { return s.where + ": " + s.machine + s.prompt + " " + s.command }

// faults returns what is wrong with the results of the released and the new program.
func (s manualStep) faults(was, is stepResult) (faults []string) {
	if s.prompt == promptSucceeds && was.exit != 0 && is.exit != 0 {
		faults = append(faults, "wrong prompt: it fails with both programs")
	}
	if s.prompt == promptFails && was.exit == 0 && is.exit == 0 {
		faults = append(faults, "wrong prompt: it succeeds with both programs")
	}
	if strings.Contains(is.stderr, "unknown flag") {
		faults = append(faults, "unknown flag")
	}
	differences := resultDifferences(was, is)
	for _, excused := range s.excused {
		pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(excused), `\*`, ".*") + "$")
		if !slices.ContainsFunc(differences, pattern.MatchString) {
			faults = append(faults, "reason without a difference: "+excused)
		}
		differences = slices.DeleteFunc(differences, pattern.MatchString)
	}
	for _, difference := range differences {
		faults = append(faults, "difference without a reason: "+difference)
	}
	return faults
}

// readSequences returns the steps of each sequence, by its name.
func readSequences(t *testing.T) map[string][]manualStep {
	t.Helper()
	paths, err := filepath.Glob(manualDir + "/[a-z]*.steps")
	must(t, err)
	sequences := map[string][]manualStep{}
	for _, path := range paths {
		file := filepath.Base(path)
		sequences[strings.TrimSuffix(file, ".steps")] = readSteps(t, file)
	}
	return sequences
}

var stepLine = regexp.MustCompile(`^(vm[1-9](?:,vm[1-9])*)([$!?]) (.+)`)

func readSteps(t *testing.T, file string) (steps []manualStep) {
	t.Helper()
	hasReason := false
	for i, line := range readLines(t, filepath.Join(manualDir, file)) {
		where := fmt.Sprintf("%s:%d", file, i+1)
		found := stepLine.FindStringSubmatch(line)
		switch {
		case found != nil:
			hasReason = false
			for name := range strings.SplitSeq(found[1], ",") {
				steps = append(steps, manualStep{where: where, machine: name, prompt: found[2], command: found[3]})
			}
		case strings.HasPrefix(line, "include "):
			steps = append(steps, readSteps(t, strings.TrimPrefix(line, "include "))...)
		case strings.HasPrefix(line, "    # "):
			hasReason = len(steps) > 0
		case strings.HasPrefix(line, "    ") && hasReason:
			last := &steps[len(steps)-1]
			last.excused = append(last.excused, strings.TrimSpace(line))
		case line != "" && !strings.HasPrefix(line, "#"):
			t.Fatalf("%s: neither a step nor a difference below its reason: %s", where, line)
		}
	}
	return steps
}

// checkManualIsRun fails if a command in the manual of a tree is neither in a sequence nor in notRunFile, or if that file lists too much.
func checkManualIsRun(t *testing.T, tree string, sequences map[string][]manualStep) {
	t.Helper()
	var run []string
	for _, steps := range sequences {
		for _, step := range steps {
			run = append(run, registryCommands(step.command)...)
		}
	}
	pages, err := filepath.Glob(filepath.Join(tree, "docs/*.md"))
	must(t, err)
	inFolders, err := filepath.Glob(filepath.Join(tree, "docs/*/*.md"))
	must(t, err)
	listed := readExcused(t, notRunFile)
	needed := map[string]bool{}
	for _, path := range append(pages, inFolders...) {
		page := filepath.Base(path)
		for _, command := range commandsNotRun(readFile(t, path), run) {
			needed[page] = true
			needed[page+": "+command] = true
			if !listed[page] && !listed[page+": "+command] {
				t.Errorf("in no sequence, and not in %s: %s: %s", notRunFile, page, command)
			}
		}
	}
	for line := range listed {
		if !needed[line] {
			t.Errorf("%s need not have: %s", notRunFile, line)
		}
	}
}

var (
	codeBlock       = regexp.MustCompile("(?s:```.*?```)|\n(?:\n    .*)+")
	codeSpan        = regexp.MustCompile("`([^`\n]+)`")
	registryCommand = regexp.MustCompile(`(?:^|[\s(]|bin/)(registry [a-z](?:'[^'\n]*'|"[^"\n]*"|\$\([^)\n]*\)|[^|&;<>#)\n])*)`)
	placeholderWord = regexp.MustCompile(`\b[A-Z]+\b`)
)

// registryCommands returns the program's command lines in shell code, without pipes, redirections and comments.
func registryCommands(code string) (commands []string) {
	for _, found := range registryCommand.FindAllStringSubmatch(strings.ReplaceAll(code, "\\\n", ""), -1) {
		commands = append(commands, strings.Join(strings.Fields(found[1]), " "))
	}
	return commands
}

// commandsNotRun returns the commands of a page that are not in run. One in a block must be there word for word. One in a sentence may
// leave out arguments, and have placeholders such as HOST.
func commandsNotRun(page string, run []string) (missing []string) {
	for _, command := range registryCommands(strings.Join(codeBlock.FindAllString(page, -1), "\n")) {
		if !slices.Contains(run, command) {
			missing = append(missing, command)
		}
	}
	for _, span := range codeSpan.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		for _, command := range registryCommands(span[1]) {
			words := placeholderWord.ReplaceAllLiteralString(regexp.QuoteMeta(command), `\S+`)
			pattern := regexp.MustCompile(strings.ReplaceAll(words, " ", " (.* )?") + "( |$)")
			if !slices.ContainsFunc(run, pattern.MatchString) {
				missing = append(missing, command)
			}
		}
	}
	return missing
}

func TestCommandsNotRun(t *testing.T) {
	const page = "The registry has `registry drain HOST --wait` and `registry drain --down`.\n\n    registry members\n\n" +
		"```sh\nregistry status | jq . # a comment\n(umask 077; registry drain \\\n  vm4 >out)\n```\n"
	got := commandsNotRun(page, []string{"registry status", "registry drain vm4 --reason x --wait 1m"})
	if want := []string{"registry members", "registry drain vm4", "registry drain --down"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStepFaults(t *testing.T) {
	for _, c := range []struct {
		step    manualStep
		was, is int
		want    string
	}{
		{manualStep{}, 0, 4, "difference without a reason: exit: 0 -> 4"},
		{manualStep{excused: []string{"exit: * -> 4"}}, 0, 4, ""},
		{manualStep{excused: []string{"exit: 0 -> 4"}}, 4, 4, "reason without a difference: exit: 0 -> 4"},
		{manualStep{prompt: promptSucceeds}, 1, 1, "wrong prompt: it fails with both programs"},
		{manualStep{prompt: promptFails}, 0, 0, "wrong prompt: it succeeds with both programs"},
	} {
		got := strings.Join(c.step.faults(stepResult{exit: c.was}, stepResult{exit: c.is}), "\n")
		if got != c.want {
			t.Errorf("exit codes %d and %d: got %q, want %q", c.was, c.is, got, c.want)
		}
	}
}
