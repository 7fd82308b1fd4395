//go:build linux

package e2e

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"rollcall/internal/test/testenv"
)

var releasedNew = flag.String("released.new", "", "a commit that TestReleasedManual runs in place of this tree; no difference is excused")

// settleLimit is how long two clusters may take to reach the same state.
const settleLimit = 10 * time.Second

// The command sequences of the released manual give the same exit codes and JSON with the released and the new program.
// Without -released, this only checks the syntax of the sequences, which testdata/manual/README.md describes.
func TestReleasedManual(t *testing.T) {
	sequences := readSequences(t)
	if *releasedCommit == "" {
		return
	}
	testenv.Root(t)
	released := installationOf(t, *releasedCommit)
	current := installationOf(t, *releasedNew)
	t.Run("complete", func(t *testing.T) { checkManualIsRun(t, released.tree, sequences) })
	for name, steps := range sequences {
		t.Run(name, func(t *testing.T) {
			runsLong(t)
			pair := &clusterPair{t: t}
			t.Cleanup(pair.report)
			pair.released = released.boot(t, steps)
			pair.current = current.boot(t, steps)
			for _, step := range steps {
				pair.compare(step)
			}
		})
	}
}

// An installation is a program, and the source tree that has its units.
type installation struct{ tree, program string }

// installationOf builds a commit. Without one, it returns this tree.
func installationOf(t *testing.T, commit string) installation {
	t.Helper()
	if commit != "" {
		tree := buildCommit(t, commit)
		return installation{tree: tree, program: filepath.Join(tree, "bin/registry")}
	}
	built, err := exec.LookPath("registry")
	must(t, err)
	program := filepath.Join(t.TempDir(), "registry") // Hard links need one file system.
	installProgram(t, built, program)
	return installation{tree: "../../..", program: program}
}

// postinst returns the script that the package runs after installation. Releases up to e629514d have it in .ci.
func (i installation) postinst(t *testing.T) []byte {
	t.Helper()
	script, err := os.ReadFile(filepath.Join(i.tree, "packaging/postinst"))
	if os.IsNotExist(err) {
		script, err = os.ReadFile(filepath.Join(i.tree, ".ci/package/postinst"))
	}
	must(t, err)
	return script
}

// boot starts the machines that the steps need, with the program installed.
func (i installation) boot(t *testing.T, steps []manualStep) *manualCluster {
	t.Helper()
	count := 0
	for _, step := range steps {
		count = max(count, int(step.machine[len("vm")]-'0'))
	}
	c := &manualCluster{machines: newMachines(t, count), tokens: map[string]string{}}
	for _, m := range c.machines {
		must(t, os.Link(i.program, filepath.Join(m.home, "registry")))
		must(t, os.CopyFS(m.home, os.DirFS(filepath.Join(i.tree, "docs/systemd"))))
		must(t, os.WriteFile(filepath.Join(m.home, "postinst"), i.postinst(t), 0o644))
		must(t, os.CopyFS(m.home, os.DirFS(filepath.Join(manualDir, "home"))))
		m.term.run(docBlock{where: "install", text: "sh install.sh; . ./profile.sh"})
	}
	return c
}

// A manualCluster is the machines on which one of the two programs runs a sequence.
type manualCluster struct {
	machines map[string]*machine
	tokens   map[string]string // the token that was last printed, by its placeholder such as rc-host-...
}

var printedToken = regexp.MustCompile(`(rc-[a-z]+-)[a-z0-9-]{20,}`)

// start begins a step, and returns a function that waits for its result.
func (c *manualCluster) start(step manualStep) func() stepResult {
	m := c.machines[step.machine]
	block := docBlock{where: step.where, text: step.command}
	switch {
	case step.command == "boot":
		m.press()
		m.waitBooted()
		block.text = ". ./profile.sh"
	case strings.HasPrefix(step.command, "systemctl poweroff"):
		block.text += "; exit" // An open shell holds up the shutdown.
		m.loses(block)
		return func() stepResult { return stepResult{} }
	}
	block.text = tokenPlace.ReplaceAllStringFunc(block.text, func(placeholder string) string { return c.tokens[placeholder] })
	block.text = fmt.Sprintf("{ %s\n} 2>/root/stderr; echo $? >/root/exit", block.text)
	m.term.begin(block)
	return func() stepResult {
		stdout := m.term.end(block)
		for _, found := range printedToken.FindAllStringSubmatch(stdout, -1) {
			c.tokens[found[1]+"..."] = found[0]
		}
		exit, err := strconv.Atoi(readLines(m.t, filepath.Join(m.home, "exit"))[0])
		must(m.t, err)
		return stepResult{exit: exit, stdout: stdout, stderr: readFile(m.t, filepath.Join(m.home, "stderr"))}
	}
}

// A clusterPair runs each step with both programs at the same time.
type clusterPair struct {
	t                 *testing.T
	released, current *manualCluster
	failures          []string
}

// report fails the test. It runs when the machines are gone, whose logs would bury the differences.
func (p *clusterPair) report() {
	for _, failure := range p.failures {
		p.t.Error(failure)
	}
}

func (p *clusterPair) compare(step manualStep) {
	if *releasedNew != "" {
		step.excused = nil
	}
	began := time.Now()
	was, is := p.run(step)
	for step.prompt == promptReads && len(step.faults(was, is)) > 0 && time.Since(began) < settleLimit {
		time.Sleep(time.Second)
		was, is = p.run(step)
	}
	faults := step.faults(was, is)
	if len(faults) > 0 {
		p.failures = append(p.failures, fmt.Sprintf("%s\n%s\nreleased: %.1500s\nnew: %.1500s", step, strings.Join(faults, "\n"), was, is))
	} else if testing.Verbose() {
		p.t.Logf("%s\nafter %.1fs: %s", step, time.Since(began).Seconds(), is)
	}
}

func (p *clusterPair) run(step manualStep) (was, is stepResult) {
	awaitReleased := p.released.start(step)
	awaitCurrent := p.current.start(step)
	return awaitReleased(), awaitCurrent()
}
