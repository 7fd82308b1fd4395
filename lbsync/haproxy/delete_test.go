package haproxy

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/lbtest"
)

// A request whose connection was refused waits for a second to try the same server again. HAProxy 2.6 does not count it as the
// server's, and crashes if the server is deleted meanwhile.
func TestServerIsNotDeletedWhileARequestWaits(t *testing.T) {
	t.Setenv("MALLOC_PERTURB_", "165") // Freed memory is overwritten, so that its use shows.
	for name, change := range map[string]func(dead, one string) []string{
		"removed":  func(_, one string) []string { return []string{one} },
		"replaced": func(dead, one string) []string { return []string{one, fmt.Sprintf(`{"addr":%q,"slowstart":1}`, dead)} },
	} {
		t.Run(name, func(t *testing.T) {
			r := prepareLiveRig(t)
			r.options.Services = map[string]config.Service{"frontends": {Balancing: config.Balancing{
				Balance: config.Source, Extra: map[string]string{"haproxy": "default-server inter 1h"},
			}}}
			one := lbtest.NewBackend(t, "one", "127.0.0.2").Addr
			dying, err := net.Listen("tcp", "127.0.0.3:0")
			if err != nil {
				t.Fatal(err)
			}
			dead := dying.Addr().String()
			r.start(t, dead)
			r.mustBring(t, dead)
			lbtest.Eventually(t, waitLimit, "the first check has passed, and the next comes in an hour", func() bool {
				stat, err := asOperator(r.driver.runtime).Send(t.Context(), haproxyapi.CmdStat)
				return err == nil && strings.Contains(stat, "L4OK")
			})
			if err := dying.Close(); err != nil {
				t.Fatal(err)
			}
			before := r.driver.servingPID
			answer := make(chan error, 1)
			go func() {
				resp, err := http.Get("http://127.0.0.1:" + r.port) // It ends with HAProxy.
				if err == nil {
					err = resp.Body.Close()
				}
				answer <- err
			}()
			lbtest.Eventually(t, waitLimit, "the request waits", func() bool {
				sessions, err := asOperator(r.driver.runtime).Send(t.Context(), cmdSessions)
				return err == nil && strings.Contains(sessions, nameOf(t, dead)[len("frontends/"):])
			})
			r.mustBring(t, one, dead)
			for range 2 {
				r.bring(t, change(dead, one)...)
			}
			if err := <-answer; err != nil {
				t.Error("the request has no answer:", err)
			}
			if r.mustBring(t, one); r.driver.servingPID != before {
				t.Error("HAProxy has crashed")
			}
		})
	}
}
