package main

import (
	"bytes"
	"io"
	"log"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"

	"rollcall/internal/base/logqueue"
	"rollcall/internal/base/text"
	"rollcall/metrics"
)

// isDaemon reports whether a command works until it is stopped. The others exist for their output: they wait for its reader, and exit with it.
func isDaemon(cmd *cobra.Command) bool {
	isSet := func(name string) bool {
		set, err := cmd.Flags().GetBool(name)
		return err == nil && set
	}
	return slices.Contains([]string{"serve", "lbsync", "register", "hooks", "demo"}, cmd.Name()) &&
		!slices.ContainsFunc([]string{"check-config", "once", "dry-run", "print-schema"}, isSet)
}

// logStream returns the stream for a command's log and its final error. That of a daemon never blocks or ends the process.
func (app *cli) logStream(cmd *cobra.Command) io.Writer {
	if !isDaemon(cmd) || text.Raw(app.stderr) != os.Stderr { // What follows changes the whole process.
		return app.stderr
	}
	if app.logQueue == nil {
		signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // Child processes would inherit signal.Ignore.
		app.logQueue = logqueue.New(app.stderr, app.droppedNotice)
		log.SetOutput(app.logQueue) // Libraries log there.
	}
	return app.logQueue
}

// droppedNotice returns the log line that stands for dropped ones, at any --log-level.
func (app *cli) droppedNotice(dropped uint64) []byte {
	var line bytes.Buffer
	flags := logFlags{level: "warn", format: app.logging.format}
	if logger, err := flags.logger(&line, isTerminal(app.stderr)); err == nil {
		logger.Warn("log lines dropped", "lines", dropped)
	}
	return line.Bytes()
}

func (app *cli) logCollector() prometheus.Collector {
	return metrics.NewLogCollector(app.logQueue.Dropped)
}
