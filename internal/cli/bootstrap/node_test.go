package bootstrap

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/server/direct"
	"rollcall/registry/client"
)

// A node hears of a replaced one only with the next gossip. A join waits for that, but not for a node that never hears of it.
func TestJoinWaitsUntilOthersListTheNode(t *testing.T) {
	t.Parallel()
	for hears, want := range map[time.Duration]time.Duration{0: 0, 400 * time.Millisecond: 400 * time.Millisecond, time.Hour: gossipTime} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			other := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				missing := ""
				if time.Since(began) < hears {
					missing = `,"missingSince":"2026-01-01T00:00:00Z"`
				}
				fmt.Fprintf(w, `{"members":[{"name":"vm2"},{"name":"vm1"%s}]}`, missing)
			})
			c, err := client.New([]string{"http://vm2"}, client.Options{Transport: &direct.Transport{Handler: other}})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			awaitListed(t.Context(), c, "vm1")
			if took := time.Since(began); took != want {
				t.Errorf("vm2 hears of it after %v: waited %v, want %v", hears, took, want)
			}
		})
	}
}
