package main

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"rollcall/internal/cli/settings"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/httpapi/difftest"
)

func TestMain(m *testing.M) {
	if err := os.Setenv(settings.ClientVariable, ""); err != nil { // The settings of this machine must not apply.
		panic(err)
	}
	if err := os.Setenv("GORACE", "atexit_sleep_ms=0"); err != nil { // Else each command sleeps a second at its end.
		panic(err)
	}
	if filepath.Base(os.Args[0]) != "registry" { // The command itself has the PATH that its test gives it.
		lbtest.AddSbinToPath()
	}
	testscript.Main(m, map[string]func(){"registry": main})
}

// TestScripts runs the command as a user does: a script holds commands, input and output. A script that names $ETCD has a
// real etcd of its own there. With UPDATE_SCRIPTS set, wrong output is written into the scripts as the right one.
func TestScripts(t *testing.T) {
	t.Parallel()
	testscript.Run(t, testscript.Params{
		Dir:           "testdata/script",
		UpdateScripts: os.Getenv("UPDATE_SCRIPTS") != "",
		Cmds:          map[string]func(*testscript.TestScript, bool, []string){"code": codeCommand, "call": callCommand},
		Setup: func(env *testscript.Env) error {
			tb := env.T().(testing.TB)
			script, err := os.ReadFile("testdata/script/" + filepath.Base(tb.Name()) + ".txtar")
			if err != nil {
				return err
			}
			if startsProcess.Match(script) {
				testenv.Long(tb)
			}
			if bytes.Contains(script, []byte("$ETCD")) {
				env.Setenv("ETCD", difftest.StartEtcd(tb).URL)
			}
			env.Setenv(settings.ClientVariable, "")
			env.Setenv("ROLLCALL_CONFIG", "")
			env.Setenv("GORACE", os.Getenv("GORACE"))
			return nil
		},
	})
}

var startsProcess = regexp.MustCompile(`(?m)^(exec|code) `)

// callCommand is codeCommand without a process, for commands that need neither files nor input: call 0 registry --help.
func callCommand(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 || args[1] != "registry" {
		ts.Fatalf("usage: call CODE registry ARGUMENT...")
	}
	env := testEnv(args[2:])
	env.lookup = func(name string) (string, bool) { return ts.Getenv(name), true }
	env.stdout, env.stderr = ts.Stdout(), ts.Stderr()
	if code := run(context.Background(), env); args[0] != strconv.Itoa(code) {
		ts.Fatalf("exit code %d, want %s", code, args[0])
	}
}

// codeCommand runs a command and checks its exit code: code 4 registry get /none.
func codeCommand(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) < 2 {
		ts.Fatalf("usage: code CODE COMMAND...")
	}
	err := ts.Exec(args[1], args[2:]...)
	code := 0
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		code = exit.ExitCode()
	} else if err != nil {
		ts.Fatalf("%v", err)
	}
	if args[0] != strconv.Itoa(code) {
		ts.Fatalf("exit code %d, want %s", code, args[0])
	}
}
