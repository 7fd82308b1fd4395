package agent

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/lbtest"
)

// A cause has nothing of the target, the response or the output, and nothing that differs from check to check.
func TestCauses(t *testing.T) {
	t.Parallel()
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			<-r.Context().Done()
			return
		}
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, r.URL.Query().Get("say"))
	}))
	defer web.Close()
	address, closed, health := web.Listener.Addr().String(), "127.0.0.1:"+lbtest.FreePort(t), newHealthServer(t)
	says := "http://user:secret@" + address + "/secret?say="
	for target, want := range map[string]string{
		says + "HTTP/1.0+503+secret%0a%0asecret": "HTTP status 503 Service Unavailable",
		says + "HTTP/1.0+599+secret%0a%0a":       "HTTP status 599",
		says + "HTTP/1.0+429+secret%0a%0a":       "HTTP status 429 Too Many Requests",
		says + "HTTP/1.0+400+secret%0a%0a":       "HTTP status 400 Bad Request (if the service expects a specific Host header, set it with --check-host)",
		says + "secret%0a%0a":                    "invalid response",
		says:                                     "connection closed without a response",
		web.URL + "/slow?secret":                 "timed out after 200ms",
		"https://" + address:                     "TLS handshake failed",
		"http://" + closed + "/?secret":          "connection refused",
		"tcp://" + closed:                        "connection refused",
		"grpc://" + health + "/sick":             "the gRPC health status is not SERVING",
		"grpc://" + health + "/unknown":          `gRPC status "5"`,
		"cat /secret":                            "command failed: exit status 1",
		"sleep 60":                               "timed out after 200ms",
		"no-such-secret":                         "the check could not run",
	} {
		c := Check{Target: target, Timeout: 200 * time.Millisecond}
		if !strings.HasPrefix(want, "timed out") {
			c.Timeout = 10 * time.Second
		}
		try, err := c.probe()
		if err != nil {
			t.Fatal(err)
		}
		err = try.within(t.Context(), c.Timeout)
		value := entry{value: "10.0.1.1:80"}.with(status{pool.Down, causeOf(err)})
		if got := hoststate.FailedCheck(value); got != want {
			t.Errorf("%s: %q for %v, want %q", target, got, err, want)
		}
	}
}

// The entry changes for a new cause, and not for causes that alternate.
func TestCauseChangesSeldom(t *testing.T) {
	t.Parallel()
	refused, reset := syscall.ECONNREFUSED, syscall.ECONNRESET
	for want, failure := range map[string]func(check int) error{
		"4s down connection refused":                                       func(check int) error { return []error{refused, reset}[check%2] },
		"4s down connection refused, 1m18s down connection reset by peer":  func(check int) error { return []error{refused, reset}[min(check/10, 1)] },
		"4s down connection refused, 22s up , 44s down timed out after 2s": func(check int) error { return []error{refused, nil, hangError{2e9}}[min(check/10, 2)] },
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			s := Service{Settings: Defaults(), host: &Host{Log: slog.New(slog.DiscardHandler), Faults: &faults.Set{}}}
			began := time.Now()
			try := func(context.Context) error { return failure(int(time.Since(began) / s.Check.Interval)) }
			var changes []string
			s.repeat(ctx, try, status{state: pool.Up}, newQuestions(freshPasses), func(next status) {
				changes = append(changes, fmt.Sprintf("%v %s %s", time.Since(began), next.state, next.cause))
			})
			if got := strings.Join(changes, ", "); got != want {
				t.Errorf("%s, want %s", got, want)
			}
		})
	}
}

func TestCauseKeepsAValueValid(t *testing.T) {
	t.Parallel()
	long := entry{value: `{"addr":"10.0.1.1:80","note":"` + strings.Repeat("x", 4040) + `"}`}
	if server, err := pool.ParseValue(long.with(status{pool.Down, "connection refused"}), 0); err != nil || server.State != pool.Down {
		t.Errorf("%+v, %v", server, err)
	}
}
