package main

import (
	"errors"
	"flag"
	"strings"
	"testing"
)

func TestEachSuiteHasHelp(t *testing.T) {
	for name := range suites {
		var help strings.Builder
		if err := run(t.Context(), []string{name, "-help"}, nil, &help); !errors.Is(err, flag.ErrHelp) || !strings.Contains(help.String(), "-only") {
			t.Errorf("%s: %v\n%s", name, err, &help)
		}
	}
	for _, args := range [][]string{nil, {"none"}} {
		err := run(t.Context(), args, nil, nil)
		if err == nil || !strings.Contains(err.Error(), "cluster, compare, dashboards, heartbeat, lbsync, node, storm") {
			t.Errorf("%v: %v", args, err)
		}
	}
}
