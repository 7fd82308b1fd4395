package snapshot_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/registry"
)

// A host that has expired is replaced by a new one, and not by one that only comes back or takes the place of another.
func TestReplacedHosts(t *testing.T) {
	t.Parallel()
	// +a comes and stays, ~a comes and sends no heartbeat, -a leaves, "." is some seconds, and "..." is more than the TTL.
	for steps, want := range map[string]string{
		"+b ~a ...":              "a",
		"~a +b ...":              "a",
		"~a ... +b":              "",
		"~a . +b ...":            "",
		"~a ... +other/b":        "a",
		"~a ~b ... +c":           "1",
		"+b ~a ... -b +b":        "a",
		"+b ~a ... -b +c":        "a",
		"+b ~a ... -b +c +d":     "",
		"~a ... ~b ... +c":       "",
		"~a ... +b -b":           "",
		"~a ... +b . ~a ... . .": "a",
	} {
		synctest.Test(t, func(t *testing.T) {
			store := registry.New(registry.Options{})
			go store.Run(t.Context())
			for step := range strings.FieldsSeq(steps) {
				var err error
				switch key := registry.Key("/web/" + step[1:]); step[0] {
				case '.':
					time.Sleep(time.Duration(len(step)) * 5 * time.Second)
				case '-':
					_, err = store.Delete(key, registry.DeleteOptions{})
				case '+':
					_, err = store.Put(key, registry.PutOptions{Value: "10.0.1.1:80"})
				case '~':
					_, err = store.Put(key, registry.PutOptions{Value: "10.0.1.1:80", TTL: 10 * time.Second})
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			var lost []string
			for _, c := range snapshot.HostChanges(store, func(registry.Key) bool { return true }, time.Now()) {
				if c.Expired && !c.Replaced {
					lost = append(lost, strings.TrimPrefix(c.Key, "/web/"))
				}
			}
			if !slices.Equal(lost, strings.Fields(want)) && (want != "1" || len(lost) != 1) {
				t.Errorf("%s: %q are not replaced", steps, lost)
			}
		})
	}
}
