package main

import (
	"strings"
	"testing"
)

func TestCommandsThatNeedLinux(t *testing.T) {
	t.Parallel()
	for line, needsLinux := range map[string]bool{
		"init": true, "join": true, "lbsync": true, "lbsync init": true,
		"lbsync --check-config": false, "lbsync status": false, "status": false, "drain": false, "serve": false,
	} {
		cmd, flags, err := newRootCommand(&cli{environment: testEnv(nil)}).Find(strings.Fields(line))
		if err != nil || cmd.ParseFlags(flags) != nil {
			t.Fatal(line, err)
		}
		if err := checkPlatform(cmd, "darwin"); (err != nil) != needsLinux {
			t.Errorf("%s on macOS: %v", line, err)
		}
	}
}
