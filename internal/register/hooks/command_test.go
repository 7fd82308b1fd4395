package hooks

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/test/testenv"
)

// A list is taken whole, or not at all.
func TestCommand(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	for line, want := range map[string]string{
		`printf '\357\273\277# web\r\na 10.0.0.1 z1\r\n\nb\t10.0.0.2:81 # new\n'`: "map[a:{10.0.0.1 80  z1 0  false 0 0} b:{10.0.0.2 81   0  false 0 0}]",
		`echo '[2001:db8::1]:81'`: "map[2001-db8--1-81:{2001:db8::1 81   0  false 0 0}]",
		`printf '[{"name":"a","addr":"10.0.0.1","port":81,"weight":5}]'`: "map[a:{10.0.0.1 81   5  false 0 0}]",
		`echo '{"addr":"10.0.0.1"}'`:                                     "map[10.0.0.1:{10.0.0.1 80   0  false 0 0}]",
		`echo a 10.0.0.1; echo no token >&2; exit 3`:                     `exit status 3: "no token"`,
		`true`:                             "is empty",
		`echo []`:                          "is empty",
		`printf 'a 10.0.0.1\nb 10.0.0.2'`:  "may be truncated",
		`echo '[{"addr":"10.0.0.1"},'`:     "unexpected end",
		`echo NAME IPV4; echo a 10.0.0.1`:  `"NAME IPV4": an IP address is required`,
		`echo a 10.0.0.1; echo a 10.0.0.2`: "duplicate name",
		`echo ../a 10.0.0.1`:               "a name may contain only",
		`yes`:                              "command failed: its output is larger than the limit of 16 MiB",
		`yes; sleep 50`:                    "larger than the limit",
		`head -c 17000000 /dev/zero >&2 && echo a 10.0.0.1`: "map[a:",
	} {
		members, err := (&Command{Line: line, Port: 80}).Members(t.Context(), nil)
		if got := fmt.Sprint(members, err); !strings.Contains(got, want) || err != nil && members != nil {
			t.Errorf("%s: %s, want %s", line, got, want)
		}
	}
}

// A member leaves when two lists miss it. When most are missing, they stay for longer.
func TestMissingMembers(t *testing.T) {
	t.Parallel()
	c, now := Command{Log: slog.New(slog.DiscardHandler)}, time.Now()
	var registered map[string]Member
	for _, step := range []struct {
		after        time.Duration
		listed, want string
	}{
		{0, "abcde", "abcde"},
		{0, "abcd", "abcde"},
		{0, "abcde", "abcde"},
		{0, "abcd", "abcde"},
		{0, "abcd", "abcd"},
		{0, "a", "abcd"},
		{time.Minute, "a", "abcd"},
		{0, "abcd", "abcd"},
		{0, "vwxyz", "abcdvwxyz"},
		{massLossDelay - 1, "vwxyz", "abcdvwxyz"},
		{1, "vwxyz", "vwxyz"},
	} {
		members := map[string]Member{}
		for _, name := range step.listed {
			members[string(name)] = Member{}
		}
		now = now.Add(step.after)
		c.keepMissing(members, registered, now)
		if registered = members; strings.Join(slices.Sorted(maps.Keys(members)), "") != step.want {
			t.Fatalf("%+v: %v", step, members)
		}
	}
}
