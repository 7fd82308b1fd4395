package main

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"rollcall/internal/base/text"
	"rollcall/internal/cli/settings"
)

// applyConventions gives a command, and all below it, the spellings that all commands share.
func applyConventions(cmd *cobra.Command) {
	acceptSeconds(cmd.Flags())
	settings.DecimalIntegers(cmd.Flags())
	if flags := cmd.Flags(); flags.Lookup("json") != nil && flags.Lookup("output") == nil {
		flags.StringP("output", "o", outputText, "text or json")
		flags.Lookup("output").Hidden = true
	}
	for _, c := range cmd.Commands() {
		applyConventions(c)
	}
}

// applyOutput makes "-o json" mean --json. Only the command line counts: ROLLCALL_OUTPUT is for the lbsync commands.
func applyOutput(flags *pflag.FlagSet, origins settings.Origins) error {
	if flags.Lookup("json") == nil || origins["output"].Source != settings.Flag {
		return nil
	}
	format := flags.Lookup("output").Value.String()
	if format != outputText && format != outputJSON {
		return fmt.Errorf("--output %q: must be text or json", format)
	}
	return flags.Set("json", strconv.FormatBool(format == outputJSON))
}

// acceptSeconds lets each duration flag accept a number of seconds too.
func acceptSeconds(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		if _, done := f.Value.(durationValue); !done && f.Value.Type() == "duration" {
			f.Value = durationValue{f.Value}
			f.DefValue = f.Value.String()
		}
	})
}

// A durationValue is a duration such as 15s or 2h, or a number of seconds as with etcdctl.
type durationValue struct{ pflag.Value }

func (d durationValue) Set(s string) error {
	if seconds, err := strconv.ParseUint(text.Decimal(s), 0, 64); err == nil {
		if seconds > uint64(math.MaxInt64/time.Second) {
			return errors.New("too large")
		}
		s = strconv.FormatUint(seconds, 10) + "s"
	}
	if d.Value.Set(s) != nil {
		return errors.New("must be a duration such as 15s, 5m or 2h, or a number of seconds")
	}
	return nil
}

// String is 0 for zero, which the help does not show as a default.
func (d durationValue) String() string {
	if s := d.Value.String(); s != "0s" {
		return s
	}
	return "0"
}

// listArgs accepts no argument but the verb that other tools need, as in "registry members list".
func listArgs(cmd *cobra.Command, args []string) error {
	if isListWord(args) {
		return nil
	}
	return keyArgs(0, 0)(cmd, args)
}

func isListWord(args []string) bool { return len(args) == 1 && (args[0] == "list" || args[0] == "ls") }
