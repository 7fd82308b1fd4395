package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/base/child/childtest"
	"rollcall/internal/base/systemd"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
)

const (
	lbsyncUnit    = "../../packaging/systemd/rollcall-lbsync.service"
	nodeUnit      = "../../packaging/systemd/rollcall-registry.service"
	hostUnit      = "../../packaging/systemd/rollcall-host.service"
	nodeSettings  = "../../packaging/systemd/registry.yaml"
	unitsProgram  = "/usr/bin/registry"
	lbsyncExample = "../../docs/examples/lbsync.yaml"
)

// units are those of this repository, with what systemd-analyze may find at most: ten times the exposure, from 0 to 100.
var units = map[string]string{lbsyncUnit: "30", nodeUnit: "13", hostUnit: "13"}

// unitSettings returns the values of a setting in a unit.
func unitSettings(t *testing.T, path, name string) []string {
	t.Helper()
	var values []string
	for line := range strings.Lines(readFile(t, path)) {
		if value, ok := strings.CutPrefix(strings.TrimSpace(line), name+"="); ok {
			values = append(values, value)
		}
	}
	return values
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The units call the command with flags that it has, and it sends its state to them.
func TestUnitsFitTheCommand(t *testing.T) {
	for _, unit := range []string{lbsyncUnit, nodeUnit} {
		start := unitSettings(t, unit, "ExecStart")
		if len(start) != 1 {
			t.Fatalf("ExecStart: %q", start)
		}
		wantCommand(t, start[0])
		for _, line := range unitSettings(t, unit, "ExecReload") {
			if strings.HasPrefix(line, unitsProgram) {
				wantCommand(t, line)
			}
		}
		for name, want := range map[string]string{"Type": "^notify$", "WatchdogSec": "^[1-9][0-9]*(s|min)$", "Restart": "^always$"} {
			if got := unitSettings(t, unit, name); len(got) != 1 || !regexp.MustCompile(want).MatchString(got[0]) {
				t.Errorf("%s: %s is %q", unit, name, got)
			}
		}
	}
}

// wantCommand wants a line to call a service of this program with flags that it has.
func wantCommand(t *testing.T, line string) {
	t.Helper()
	args := strings.Fields(line)
	cmd, rest, err := newRootCommand(&cli{}).Find(args[1:])
	if err != nil || cmd.Name() != "lbsync" && cmd.Name() != "serve" || args[0] != unitsProgram {
		t.Fatalf("%q: %v", line, err)
	}
	if err := cmd.ParseFlags(rest); err != nil {
		t.Error(err)
	}
	if got := cmd.Flags().Args(); len(got) != 0 {
		t.Errorf("arguments %q", got)
	}
}

// Before lbsync is told to read its file again, and before a package restarts a service, the settings that it runs with
// are checked.
func TestSettingsAreCheckedFirst(t *testing.T) {
	starts := map[string]string{}
	for unit := range units {
		starts[unit] = unitSettings(t, unit, "ExecStart")[0]
	}
	want := func(unit, line string) {
		wantCommand(t, line)
		if got := strings.Replace(line, " --check-config", "", 1) + " --log-format=json"; got == line || got != starts[unit] {
			t.Errorf("%s is checked by %q", starts[unit], line)
		}
	}
	reload := unitSettings(t, lbsyncUnit, "ExecReload")
	if len(reload) != 2 || reload[1] != "/bin/sh -c 'kill -HUP $MAINPID'" {
		t.Fatalf("ExecReload: %q", reload)
	}
	want(lbsyncUnit, reload[0])
	postinst := readFile(t, "../../packaging/postinst")
	checks := regexp.MustCompile(`(?m)^\s*(`+unitsProgram+` .*)$`).FindAllStringSubmatch(postinst, -1)
	if len(checks) != 2 {
		t.Fatalf("postinst checks %q", checks)
	}
	want(nodeUnit, checks[0][1])
	want(lbsyncUnit, checks[1][1])
}

// The unit of a host reads a directory of services. The settings that it had when it was a loop around curl go on working.
func TestHostUnit(t *testing.T) {
	program := filepath.Join(t.TempDir(), "registry")
	childtest.WriteScript(t, program, "#!/bin/sh\nprintf '%s\\n' \"$@\"\n")
	_, script, _ := strings.Cut(readFile(t, hostUnit), "ExecStart=/bin/sh -c '")
	script, _, _ = strings.Cut(script, "'\n")
	script = strings.NewReplacer("$$", "$", unitsProgram, program).Replace(script)
	for _, tt := range []struct{ vars, want []string }{
		{nil, nil},
		{
			[]string{"NODES= http://10.0.0.1:4001  http://10.0.0.2:4001 ", "KEY=/frontends/fe1", "VALUE=10.0.1.1:8080", "TTL=20", "CHECK=curl --fail http://10.0.1.1:8080/?a&b"},
			[]string{"--endpoints=http://10.0.0.1:4001,http://10.0.0.2:4001", "--key=/frontends/fe1", "--value=10.0.1.1:8080", "--ttl=20s", "--check=curl --fail http://10.0.1.1:8080/?a&b"},
		},
		{[]string{"KEY=/frontends/fe1", "VALUE=10.0.1.1"}, []string{"--key=/frontends/fe1", "--value=10.0.1.1", "--ttl=15s", "--check="}},
	} {
		cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", script)
		cmd.Env = append([]string{"PATH=" + os.Getenv("PATH")}, tt.vars...)
		out, err := cmd.Output()
		got := strings.Split(strings.TrimSpace(string(out)), "\n")
		want := append([]string{"register", "--dir=/etc/rollcall/register.d", "--log-format=json"}, tt.want...)
		if tt.want != nil { // The loop had no time limit and believed the first good check.
			want = append(want, "--rise=1", "--check-interval=5s", "--check-timeout=10s")
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%v: %q, %v, want %q", tt.vars, got, err, want)
		}
		got[1] = "--dir=" + t.TempDir()
		if err := newRegisterCommand(&cli{}).ParseFlags(slices.Delete(got, 2, 3)[1:]); err != nil {
			t.Error(err)
		}
	}
}

// What the units keep is where the settings that come with them say.
func TestUnitsKeepTheState(t *testing.T) {
	for unit, file := range map[string]string{lbsyncUnit: lbsyncExample, nodeUnit: nodeSettings} {
		key := map[string]string{lbsyncUnit: "state_dir", nodeUnit: "data_dir"}[unit]
		certs := map[string]string{lbsyncUnit: "rollcall/balancer", nodeUnit: "rollcall/node"}[unit]
		state := strings.Fields(strings.Join(unitSettings(t, unit, "StateDirectory"), " "))
		if len(state) != 2 || state[1] != certs || !strings.Contains(readFile(t, file), "\n"+key+": /var/lib/"+state[0]+"\n") {
			t.Errorf("%s: StateDirectory is %q", unit, state)
		}
	}
}

// The settings that come with the package are valid, and "registry init" does not take them for the user's.
func TestPackagedSettings(t *testing.T) {
	root := t.TempDir()
	path := filepath.Join(root, "etc/rollcall/registry.yaml")
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(readFile(t, nodeSettings)), 0o600)); err != nil {
		t.Fatal(err)
	}
	check := []string{"serve", "--check-config", "--config", path}
	create := []string{"init", "--no-start", "--root", root, "--listen", nodetest.FreeAddress(t), "--gossip-listen", nodetest.FreeAddress(t)}
	for _, args := range [][]string{check, create, check} {
		if got := runCommand(t.Context(), testEnv(args)); got.code != 0 {
			t.Errorf("%v: %s", args, got.stderr)
		}
	}
	if text := readFile(t, path); !strings.Contains(text, "\nca_key: ") {
		t.Errorf("after init:\n%s", text)
	}
}

// copyUnit returns a copy of a unit that calls this program: that of the unit may not be installed.
func copyUnit(t *testing.T, path string) string {
	t.Helper()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	unit := filepath.Join(t.TempDir(), filepath.Base(path))
	if err := os.WriteFile(unit, []byte(strings.ReplaceAll(readFile(t, path), unitsProgram, program)), 0o600); err != nil {
		t.Fatal(err)
	}
	return unit
}

// systemd accepts the units without a warning.
func TestUnitsAreValid(t *testing.T) {
	t.Parallel()
	analyze := lbtest.Program(t, "systemd-analyze")
	for path := range units {
		unit := copyUnit(t, path)
		out, err := exec.CommandContext(t.Context(), analyze, "verify", "--man=no", unit).CombinedOutput()
		if err != nil || strings.Contains(string(out), filepath.Base(unit)) {
			t.Errorf("%v\n%s", err, out)
		}
	}
}

// The services are allowed little more than they need.
func TestUnitsAreHardened(t *testing.T) {
	t.Parallel()
	analyze := lbtest.Program(t, "systemd-analyze")
	for path, most := range units {
		out, err := exec.CommandContext(t.Context(), analyze, "security", "--offline=yes", "--no-pager", "--threshold="+most, copyUnit(t, path)).CombinedOutput()
		if err != nil {
			t.Errorf("%s: more exposed than %s: %v\n%s", path, most, err, out)
		}
	}
}

// nginx's check and reload fail if they cannot see a site's directory, log or pid file.
func TestLbsyncUnitHidesNoFiles(t *testing.T) {
	for _, name := range []string{"PrivateTmp", "ProtectHome", "InaccessiblePaths", "TemporaryFileSystem"} {
		if got := unitSettings(t, lbsyncUnit, name); len(got) > 0 && got[0] != "read-only" {
			t.Errorf("%s=%s", name, got[0])
		}
	}
}

// lbsync outlasts load balancers that systemd is stopping, so that it sees their end, and waits for no others.
func TestLbsyncUnitStopsLast(t *testing.T) {
	t.Parallel()
	if order := strings.Join(unitSettings(t, lbsyncUnit, "After"), " "); strings.Contains(order, "haproxy") || strings.Contains(order, "nginx") {
		t.Errorf("systemd stops lbsync before the load balancers: After=%s", order)
	}
	for _, c := range []struct{ setting, job, calls string }{
		{"ExecStop", "7 nginx.service stop running", "xxx"},
		{"ExecStop", "7 nginx.service reload running", "x"},
		{"ExecStop", "No jobs running.", "x"},
		{"ExecStartPre", "7 haproxy.service start waiting", "xxx"},
		{"ExecStartPre", "No jobs running.", "x"},
	} {
		dir := t.TempDir()
		childtest.WriteScript(t, dir+"/systemctl", "#!/bin/sh\nprintf x >>calls; [ $(cat calls) = xxx ] || echo '"+c.job+"'\n")
		cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", strings.TrimPrefix(unitSettings(t, lbsyncUnit, c.setting)[0], "-"))
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
		if out, err := cmd.CombinedOutput(); err != nil || readFile(t, dir+"/calls") != c.calls {
			t.Errorf("%+v: %v, %s, calls %s", c, err, out, readFile(t, dir+"/calls"))
		}
	}
}

// The last ExecStop of a machine's unit tells the program whether it will return.
func TestUnitsMarkRestartAndReboot(t *testing.T) {
	for _, unit := range []string{hostUnit, lbsyncUnit} {
		for jobs, want := range map[string]bool{
			"7 reboot.target start waiting": true, "7 rollcall.service restart running": true,
			"7 rollcall.service stop running": false, "No jobs running.": false,
		} {
			dir := t.TempDir()
			t.Setenv("RUNTIME_DIRECTORY", dir)
			childtest.WriteScript(t, dir+"/systemctl", "#!/bin/sh\necho '"+jobs+"'\n")
			stops := unitSettings(t, unit, "ExecStop")
			script := strings.ReplaceAll(strings.TrimLeft(stops[len(stops)-1], "-+"), "%t/%N", dir)
			cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", script)
			cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
			if out, err := cmd.CombinedOutput(); err != nil || systemd.WillReturn() != want {
				t.Errorf("%s with %q: %v, %s", unit, jobs, err, out)
			}
		}
	}
}
