package settings

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// EnvName is the variable that stands in for a flag: data-dir becomes ROLLCALL_DATA_DIR.
func EnvName(flag string) string {
	return "ROLLCALL_" + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// A VariableError says that a variable has a value that its flag does not take.
type VariableError struct{ err error }

func (e *VariableError) Error() string { return e.err.Error() }

func (e *VariableError) Unwrap() error { return e.err }

// FromEnvironment sets the flags that the command line leaves out. An empty variable counts as none. Variables that name
// no flag are left alone: Kubernetes sets a dozen of its own, like ROLLCALL_PORT, for a service called rollcall.
func FromEnvironment(cmd *cobra.Command, lookup func(string) (string, bool)) error {
	var err error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		value, ok := lookup(EnvName(f.Name))
		if err != nil || f.Changed || !ok || value == "" || f.Name == "help" {
			return
		}
		if e := cmd.Flags().Set(f.Name, value); e != nil {
			err = &VariableError{fmt.Errorf("%s=%q: %w", EnvName(f.Name), value, e)}
		}
	})
	return err
}
