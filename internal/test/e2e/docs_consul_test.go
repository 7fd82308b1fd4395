package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"rollcall/internal/base/child/childtest"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/lbtest"
)

// What Consul answers about a service: its Address is empty where that of the node counts, and Meta may be null.
const consulHealth = `[
 {"Node": {"Address": "10.0.2.1"}, "Service": {"ID": "fe1", "Address": "", "Port": 8080, "Meta": null}},
 {"Node": {"Address": "10.0.2.2"}, "Service": {"ID": "fe2", "Address": "10.0.3.2", "Port": 8081, "Meta": {"zone": "a"}}},
 {"Node": {"Address": "10.0.2.3"}, "Service": {"ID": "fe3", "Port": 8082, "Meta": {"other": "x"}}}]`

// The bridge of docs/guides/migrate-consul.md writes values that lbsync takes, one for each instance.
func TestDocumentedConsulBridge(t *testing.T) {
	runsLight(t)
	d := openDocument(t, "docs/guides/migrate-consul.md")
	bridge := d.sh("while sleep 10")
	d.sh("registry join ")
	d.sh("consul kv export ")

	dir := t.TempDir()
	lbtest.Program(t, "jq")
	for name, text := range map[string]string{
		"sleep":    "#!/bin/sh\nmkdir " + dir + "/slept 2>/dev/null\n", // It fails the second time, which ends the loop.
		"curl":     "#!/bin/sh\ncat <<'END'\n" + consulHealth + "\nEND\n",
		"registry": "#!/bin/sh\nprintf '%s\\t%s\\n' \"$2\" \"$3\"\n",
	} {
		childtest.WriteScript(t, filepath.Join(dir, name), text)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", bridge.text)
	cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"))
	out, _ := cmd.Output() // The loop ends when sleep fails.
	var got []string
	for line := range strings.Lines(string(out)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "\t")
		server, err := pool.ParseValue(value, 0)
		if err != nil {
			t.Errorf("%s: %s: %v", key, value, err)
			continue
		}
		got = append(got, key+" "+server.Addr.String()+" "+server.Zone)
	}
	if want := "/services/web/fe1 10.0.2.1:8080 ,/services/web/fe2 10.0.3.2:8081 a,/services/web/fe3 10.0.2.3:8082 "; strings.Join(got, ",") != want {
		t.Errorf("got %q, want %s; output:\n%s", got, want, out)
	}
}
