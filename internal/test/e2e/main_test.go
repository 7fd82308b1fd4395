// Package e2e has the tests in which the program runs as a user runs it: in processes and network namespaces of its own, beside
// real balancers, killed in the middle of its work, and as the documents say.
//
// Many of them measure real time. They are in one package so that they can share the CPU by the rules in schedule_test.go.
package e2e

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"rollcall/internal/cli/settings"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
)

// buildsVariable names the directory of all that is built once. A test that runs itself again in a namespace inherits it.
const buildsVariable = "TEST_BUILDS"

func TestMain(m *testing.M) {
	// This process runs the clients and applications of all tests, and the kernel shares a busy CPU by threads. With one thread for each core,
	// requests time out in its own run queue.
	runtime.GOMAXPROCS(4 * runtime.GOMAXPROCS(0))
	lbtest.AddSbinToPath()
	flag.Parse()
	if testing.Short() || os.Getenv(buildsVariable) != "" {
		m.Run()
		return
	}
	dir, err := os.MkdirTemp("", "registry-")
	if err == nil {
		err = errors.Join(
			os.Setenv(buildsVariable, dir),
			os.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH")),
			os.Setenv(settings.ClientVariable, ""), // The settings of this machine must not apply.
			flag.Set("test.parallel", "1000"),      // The queues set the limit. A test that waits in one counts as running.
			testenv.Registry(filepath.Join(dir, "registry")),
		)
	}
	code := 1
	if err == nil {
		code = m.Run()
	} else {
		fmt.Fprintln(os.Stderr, err)
	}
	os.RemoveAll(dir)
	os.Exit(code)
}
