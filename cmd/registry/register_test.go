package main

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"rollcall/internal/cli/settings"
	"rollcall/internal/register/agent"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

func TestRegisterSettings(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("web.yaml", "key: /web/fe1\nvalue: 10.0.1.1:80\nendpoints: [http://10.0.0.2:4001]\ncheck: tcp://127.0.0.1:80\nttl: 1m\nroute: [a.test, a.test/api]\n")
	write("api.yml", "key: /api/fe1\nvalue: 10.0.1.1:81\n")
	f := registerFlags{Settings: agent.Defaults()}
	f.dir, f.Endpoints, f.Check.Rise, f.identity = dir, []string{"http://10.0.0.1:4001"}, 5, "file:/run/token"
	host, err := f.newHost(slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if err := f.useClientSettings(&cli{environment: testEnv(nil, settings.ClientVariable+"=")}, &cobra.Command{}); err != nil {
		t.Fatal(err)
	}
	got, err := host.Load()
	if err != nil || len(got) != 2 {
		t.Fatalf("%+v, %v", got, err)
	}
	api, web := got[0], got[1]
	if api.Key != "/api/fe1" || api.Endpoints[0] != f.Endpoints[0] || api.Check.Rise != 5 || api.Check.Target != "" || api.TTL != 15*time.Second || api.TokenFile != "/run/token" {
		t.Errorf("%+v", api)
	}
	if web.Key != "/web/fe1" || web.Endpoints[0] != "http://10.0.0.2:4001" || web.Check.Target != "tcp://127.0.0.1:80" || web.TTL != time.Minute {
		t.Errorf("%+v", web)
	}
	if len(web.Routes) != 2 || api.Routes != nil {
		t.Errorf("routes: %q and %q", web.Routes, api.Routes)
	}
	write("api.yml", "key: /api/fe1\nvalue: 10.0.1.1:81\nport: 8\n")
	write("a.yaml", "key: /web/fe1\nvalue: 10.0.9.9:80\n")
	write("b.yaml", "check_intervall: 1s\n")
	write("c.conf", "")
	log, logger := lbtest.NewLog(t)
	if again, err := f.load(logger); err != nil || !reflect.DeepEqual(again, got) {
		t.Errorf("faulty files have changed something: %+v, %v", again, err)
	}
	f.loaded = nil
	if good, err := f.load(logger); err != nil || len(good) != 1 {
		t.Errorf("a start with faulty files: %+v, %v", good, err)
	}
	for _, want := range []string{"api.yml:3:1", "a.yaml: duplicate key", "did you mean check_interval?", "c.conf"} {
		if !log.Has(want) {
			t.Errorf("the log does not say %q", want)
		}
	}
	for _, name := range []string{"a.yaml", "b.yaml"} {
		if err := os.Remove(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	write("web.yaml", "key: /web/fe1\n")
	for args, want := range map[string]string{
		"--dir=" + dir:                       `api.yml:3:1: unknown key "port"; see "registry register --help" for all keys` + "\n" + dir + "/web.yaml: --value is required",
		"--dir=" + dir + "/none":             "--dir: open " + dir + "/none",
		"fe1":                                `unexpected argument "fe1"`,
		"--key=/a/b --value=10.0.1.1 x -- y": `unexpected argument "x"`,
		"":                                   "--key is required",
		"--key=/a/{zone} --value=10.0.1.1":   "{zone} is only available in AWS, GCP and Azure, with --cloud",
		"--route=a.test":                     "--route requires --key",
		"--key=/a/b --value=::1 --route=a:1": `invalid route "a:1": the domain name must not have a port`,
		"--cloud=ibm":                        "--cloud ibm: must be aws, gcp, azure or auto",
		"--lifecycle-hook=drain":             "--lifecycle-hook requires --cloud",
		"--identity=azure":                   "--identity must be file:PATH, aws or gcp, or auto on a machine in AWS or GCP",
		"--identity=aws --token-file=token":  "--identity and --token-file are mutually exclusive",
	} {
		got := runCommand(t.Context(), testEnv(append([]string{"register"}, strings.Fields(args)...)))
		if got.code != exitFailure || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: %+v, want %q", args, got, want)
		}
	}
}

// In a container, signals reach the service, orphans are reaped, and the service is stopped when no balancer uses it any more.
func TestRegisterAsFirstProcess(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	const served = "fe1 127.0.1.1:80 up 0 127.0.1.1:80"
	f.report("lb1", served)
	dir := t.TempDir()
	cmd := asFirstProcess(t, "register", "--endpoints", f.url, "--key", "/frontends/fe1", "--value", "127.0.1.1:80", "--",
		"sh", "-c", "trap 'echo usr1 >>"+dir+"/log' USR1; trap 'echo term >>"+dir+"/log; exit 7' TERM; (sleep 0.1 &); touch "+dir+"/log; while :; do sleep 0.05; done")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	value := func() string {
		resp, err := f.Get(t.Context(), "/frontends/fe1", client.GetOptions{})
		if err != nil {
			return err.Error()
		}
		return resp.Node.Value
	}
	log := func() string {
		text, err := os.ReadFile(filepath.Join(dir, "log"))
		if err != nil {
			return err.Error()
		}
		return string(text)
	}
	signal := func(s syscall.Signal) {
		if err := cmd.Process.Signal(s); err != nil {
			t.Fatal(err)
		}
	}
	nodetest.Eventually(t, "127.0.1.1:80", value)
	nodetest.Eventually(t, "", log)
	signal(syscall.SIGUSR1)
	nodetest.Eventually(t, "usr1\n", log)
	signal(syscall.SIGTERM)
	nodetest.Eventually(t, `{"addr":"127.0.1.1:80","departure":"ID","state":"drain"}`, func() string {
		return regexp.MustCompile(`"\w{10}"`).ReplaceAllString(value(), `"ID"`)
	})
	lbtest.Eventually(t, patience, "no zombie is left", func() bool { return !slices.Contains(childrenOf(t, cmd.Process.Pid), "Z") })
	if got := log(); got != "usr1\n" {
		t.Errorf("stopped while a balancer uses it: %q", got)
	}
	f.report("lb1", "fe1 127.0.1.1:80 drain 0 "+value())
	exit, ok := errors.AsType[*exec.ExitError](cmd.Wait())
	if !ok || exit.ExitCode() != 7 || log() != "usr1\nterm\n" {
		t.Errorf("%v, the service has said %q\n%s", exit, log(), cmd.Stderr)
	}
	if _, err := f.Get(t.Context(), "/frontends/fe1", client.GetOptions{}); !client.IsNotFound(err) {
		t.Errorf("the entry is there: %v", err)
	}
}

// A service that ends by itself takes its entry along at once. One whose agent is killed ends, too, and its entry expires.
func TestRegisteredServiceEnds(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	f := newFleet(t)
	f.report("lb1")
	register := func(script string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), "registry", "register", "--endpoints", f.url, "--key", "/frontends/fe1", "--value", "127.0.1.1:80", "--ttl=3s", "--", "sh", "-c", script)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		return cmd
	}
	start, err := f.Get(t.Context(), "/", client.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	changes := f.Watch("/frontends", client.WatchOptions{AfterIndex: start.Index, Recursive: true})
	next := func(want string) {
		t.Helper()
		got, err := changes.Next(t.Context())
		if want != client.ActionSet && err == nil && got.Action == client.ActionSet { // The entry says that the service drains, if there is time.
			got, err = changes.Next(t.Context())
		}
		if err != nil || got.Action != want {
			t.Fatalf("%+v, %v, want %s", got, err, want)
		}
	}
	dir := t.TempDir()
	await := func(file string) {
		t.Helper()
		lbtest.Eventually(t, patience, "the service has "+file, func() bool { _, err := os.Stat(filepath.Join(dir, file)); return err == nil })
	}
	cmd := register("until [ -e " + dir + "/stop ]; do sleep 0.05; done; exit 3")
	next(client.ActionSet)
	if err := os.WriteFile(filepath.Join(dir, "stop"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	next(client.ActionCompareAndDelete)
	if exit, ok := errors.AsType[*exec.ExitError](cmd.Wait()); !ok || exit.ExitCode() != 3 {
		t.Error(exit)
	}

	cmd = register("cd " + dir + "; trap 'touch ended; exit' TERM; touch begun; while :; do sleep 0.05; done")
	next(client.ActionSet)
	await("begun")
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait() // Killed.
	next(client.ActionExpire)
	await("ended")
}

// The agent ends as a shell does, and says what may surprise.
func TestRegisterExitCodes(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	f := newFleet(t)
	for command, want := range map[string]string{"/none": "127 .*no such file", "/dev/null": "126 .*permission denied", "true": "0 .*ROLLCALL_ENDPOINTS.*foreground"} {
		cmd := exec.CommandContext(t.Context(), "registry", "register", "--endpoints", f.url, "--key", "/frontends/fe1", "--value", "127.0.1.1:80", "--", command)
		cmd.Env = append(os.Environ(), "ROLLCALL_ENDPOINT=x")
		out, _ := cmd.CombinedOutput()
		if got := fmt.Sprintf("%d %s", cmd.ProcessState.ExitCode(), out); !regexp.MustCompile("(?s)^" + want).MatchString(got) {
			t.Errorf("%s: %s", command, got)
		}
	}
}

// Each stop signal reaches a service behind a shell when its entry is gone. The agent ends well, and after the service.
func TestRegisterStopSignals(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	for name, flag := range map[string]string{"TERM": "TERM", "WINCH": "TERM", "USR1": "SIGUSR1"} {
		f, dir := newFleet(t), t.TempDir()
		f.report("lb1")
		service := `trap "registry get --endpoints ` + f.url + ` /frontends/fe1 2>ended; exit 0" ` + name + "; touch began; while :; do sleep 0.05; done"
		cmd := exec.CommandContext(t.Context(), "registry", "register", "--endpoints", f.url, "--key", "/frontends/fe1", "--value", "127.0.1.1:80",
			"--stop-signal", flag, "--", "sh", "-c", "sh -c '"+service+"'; true")
		cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Setsid: true} // without a terminal
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		lbtest.Eventually(t, time.Minute, "it runs and is registered", func() bool {
			_, err := f.Get(t.Context(), "/frontends/fe1", client.GetOptions{})
			_, missing := os.Stat(filepath.Join(dir, "began"))
			return err == nil && missing == nil
		})
		err := errors.Join(cmd.Process.Signal(stopSignals[name]), cmd.Wait())
		if ended, _ := os.ReadFile(filepath.Join(dir, "ended")); err != nil || !strings.Contains(string(ended), "Key not found") {
			t.Errorf("%s: %v, the service has seen %q", name, err, ended)
		}
	}
}

// A master can wait for its worker, also after a stop signal that means nothing to them.
func TestRegisterStopsMasterFirst(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	f, dir := newFleet(t), t.TempDir()
	f.report("lb1")
	const master = `until [ -e stop ]; do sleep 0.05; done & trap 'touch stop; wait $! || exit 9; exit 0' TERM; trap 'touch resized' WINCH
		touch began; while :; do sleep 0.05; done`
	cmd := exec.CommandContext(t.Context(), "registry", "register", "--endpoints", f.url, "--key", "/frontends/fe1", "--value", "127.0.1.1:80", "--", "sh", "-c", master)
	cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Setsid: true} // without a terminal
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	signalAfter := func(file string, signal os.Signal) error {
		lbtest.Eventually(t, time.Minute, file, func() bool { _, err := os.Stat(filepath.Join(dir, file)); return err == nil })
		return cmd.Process.Signal(signal)
	}
	if err := errors.Join(signalAfter("began", syscall.SIGWINCH), signalAfter("resized", syscall.SIGTERM), cmd.Wait()); err != nil {
		t.Error(err)
	}
}
