package main

import (
	"fmt"
	"strings"
	"testing"

	"rollcall/registry/client"
)

func TestRefusalsAreSentences(t *testing.T) {
	t.Parallel()
	root := newRootCommand(&cli{})
	denied := &client.Error{Code: client.CodeUnauthorized, Message: "m", Cause: "c", Index: 7}
	unready := &client.UnavailableError{Failures: []error{&client.Error{Code: 301, Cause: "a"}, &client.Error{Code: 301, Cause: "b"}}}
	for _, tt := range []struct {
		command string
		err     error
		want    string
	}{
		{"status", denied, "access denied: c; see docs/access.md#send-a-credential"},
		{"route rm", fmt.Errorf("a.test: %w", denied), "a.test: access denied: c; see docs/access.md#send-a-credential"},
		{"drain", &client.Error{Code: 120, Cause: "c"}, "a limit is reached: c; see docs/reference/limits.md"},
		{"hosts", unready, "no registry node answers: the node is not ready: a; the node is not ready: b"},
		{"rm", denied, "110: m (c) [7]"},
	} {
		cmd, _, _ := root.Find(strings.Fields(tt.command))
		got := withPlainRefusals(cmd, tt.err)
		if got.Error() != tt.want || exitCode(got) != exitCode(tt.err) {
			t.Errorf("%s: exit code %d, %v", tt.command, exitCode(got), got)
		}
	}
}
