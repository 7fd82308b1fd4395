package main

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"
)

// checkPlatform refuses the commands that need systemd or /proc on a system without them.
func checkPlatform(cmd *cobra.Command, goos string) error {
	name := cmd.CommandPath()
	setsUp := slices.Contains([]string{"registry init", "registry join", "registry lbsync init"}, name)
	needsLinux := setsUp || name == "registry lbsync" && isDaemon(cmd)
	if goos == "linux" || !needsLinux {
		return nil
	}
	return fmt.Errorf("%q needs Linux: run it on the server. To use a cluster from here, set ROLLCALL_TOKEN; see docs/install.md", name)
}
