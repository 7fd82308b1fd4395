//go:build linux

package e2e

import (
	"encoding/json"
	"os/exec"
	"strings"
	"testing"
)

// The commands of the README, in their order, do what it says. They run in a copy of the checkout with a network of
// its own, so that its ports are free and nothing is left over.
func TestReadme(t *testing.T) {
	runsLight(t)
	d := openDocument(t, "README.md")
	place := newWorkplace(t, true)
	one, two := place.open(), place.open()

	// What runs until Ctrl-C, or runs this test, is only looked for: TestDemo runs the demo.
	for _, words := range []string{"make run\n", "make test\n"} {
		isTarget(t, place.root, d.sh(words))
	}

	d.take("console", "# registry init") // TestFirstSite runs it.

	alone := d.sh("make build\nbin/registry serve ")
	one.begin(alone)
	one.waitFor(alone, one.errs.String, "node is up")
	if got := frontends(t, two.run(d.sh("curl "))); got != "fe1=10.0.1.1 fe2=10.0.1.2" {
		t.Errorf("listed: %s", got)
	}
	if got := frontends(t, two.run(d.sh("curl "))); got != "fe1=10.0.1.1" {
		t.Errorf("after the lease's end: %s", got)
	}
	follow := d.sh("curl -LN ")
	three := place.open()
	three.begin(follow)
	two.run(docBlock{where: follow.where, text: "until curl -sS http://127.0.0.1:4001/metrics | grep -q '^rollcall_watchers 1$'; do sleep 0.1; done\n" +
		curlPut("fe3", "10.0.1.3 -d ttl=60") + curlPut("fe3", "10.0.1.3 -d ttl=60") + curlPut("fe1", "10.0.1.9")})
	three.waitFor(follow, three.printed, `"value":"10.0.1.9"`)
	if got := three.interrupt(follow); strings.Count(got, `"action"`) != 2 {
		t.Errorf("the stream has not just the two changes, without the heartbeat between them: %s", got)
	}
	one.interrupt(alone)
}

func curlPut(name, value string) string {
	return "curl -fsS http://127.0.0.1:4001/v2/keys/frontends/" + name + " -XPUT -d value=" + value + "\n"
}

// isTarget checks that a block calls one target of the Makefile.
func isTarget(t *testing.T, root string, b docBlock) {
	t.Helper()
	target, ok := strings.CutPrefix(strings.TrimSpace(b.text), "make ")
	if !ok || strings.ContainsAny(target, " \n") {
		t.Fatalf("%s: %s", b.where, b.text)
	}
	if out, err := exec.CommandContext(t.Context(), "make", "-C", root, "--dry-run", target).CombinedOutput(); err != nil {
		t.Errorf("%s: %s", b.where, out)
	}
}

// frontends is the entries of the last listing that curl has printed.
func frontends(t *testing.T, printed string) string {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(printed), "\n")
	var listing struct {
		Node struct {
			Nodes []struct{ Key, Value string }
		}
	}
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &listing); err != nil {
		t.Fatalf("%v: %s", err, printed)
	}
	var all []string
	for _, n := range listing.Node.Nodes {
		all = append(all, strings.TrimPrefix(n.Key, "/frontends/")+"="+n.Value)
	}
	return strings.Join(all, " ")
}

// members is the names that "registry members" has printed.
func members(printed string) string {
	var names []string
	for line := range strings.Lines(printed) {
		if fields := strings.Fields(line); len(fields) == 3 && fields[0] != "NAME" {
			names = append(names, fields[0])
		}
	}
	return strings.Join(names, " ")
}
