// Registry is the one command of Rollcall: a service registry for load balancers.
//
// Each subcommand is one file with a constructor, which root.go lists. A file holds the flags, a call of the package that does the work,
// and the output. Subcommands share what is in root.go, log.go, keys.go and exit.go, which has the exit codes.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"rollcall/internal/base/child"
)

func main() {
	if os.Getpid() == 1 { // The first process of a container.
		if code, err := child.RunInit(); err == nil {
			os.Exit(code)
		}
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, environment{
		args: os.Args[1:], lookup: os.LookupEnv, environ: os.Environ(), stdin: os.Stdin, stdout: os.Stdout, stderr: os.Stderr,
	})
	stop()
	os.Exit(code)
}
