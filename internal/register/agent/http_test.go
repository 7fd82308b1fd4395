package agent

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
)

func TestCheckHeaders(t *testing.T) {
	t.Parallel()
	seen := make(chan string, 1)
	addr := lbtest.Serve(t, "127.0.0.1:0", func(_ http.ResponseWriter, r *http.Request) {
		user, _, _ := r.BasicAuth()
		seen <- fmt.Sprint(r.Header["X-Forwarded-Proto"], r.Header["User-Agent"], user)
	})
	for want, headers := range map[string][]string{
		"[] [rollcall-check]me": nil,
		"[https] [a, b]me":      {"x-forwarded-proto:https", "User-Agent: a, b"},
	} {
		if err := httpProbe(&Check{Target: "http://me:pw@" + addr, Headers: headers})(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := <-seen; got != want {
			t.Errorf("%q: the service sees %s, want %s", headers, got, want)
		}
	}
	for _, line := range []string{"secret", ": secret", "A b: secret", "A: secret\r\nB: c", "host: secret"} {
		check := Defaults().Check
		check.Headers = []string{line}
		if err := check.validate(); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: %v", line, err)
		}
	}
}

// The status decides, and the service can still finish its page.
func TestCheckAbortsNoPage(t *testing.T) {
	t.Parallel()
	checked := make(chan struct{})
	aborted := make(chan time.Duration, 1)
	began := time.Now()
	addr := lbtest.Serve(t, "127.0.0.1:0", func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		<-checked
		<-r.Context().Done()
		aborted <- time.Since(began)
	})
	err := httpProbe(&Check{Target: "http://" + addr}).within(t.Context(), time.Minute)
	close(checked)
	if err != nil {
		t.Fatal(err)
	}
	if after := <-aborted; after < 500*time.Millisecond {
		t.Errorf("the check has left after %v", after)
	}
}
