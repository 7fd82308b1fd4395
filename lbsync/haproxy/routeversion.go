package haproxy

import (
	"context"
	"os/exec"
)

// SupportsRoutes reports whether a program is an HAProxy that accepts [RouteRules]: version 2.6 or later.
func SupportsRoutes(ctx context.Context, program string) bool {
	return exec.CommandContext(ctx, program, "-cc", "version_atleast(2.6)").Run() == nil // Before 2.5, the option itself is an error.
}
