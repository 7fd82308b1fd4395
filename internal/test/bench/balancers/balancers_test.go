package balancers

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/test/bench/measure"
	"rollcall/lbsync/lbtest"
)

func TestPlanKeepsEnoughHosts(t *testing.T) {
	for seed := range uint64(20) {
		up, in := changeHosts, map[int]bool{}
		last := map[int]int{}
		for step, c := range planChanges(300, seed) {
			was, known := in[c.host]
			if was = was || !known; was == c.in {
				t.Fatalf("seed %d, step %d: host %d is so already", seed, step, c.host)
			}
			in[c.host] = c.in
			if up += map[bool]int{true: 1, false: -1}[c.in]; up < leastUp {
				t.Fatalf("seed %d, step %d: %d hosts", seed, step, up)
			}
			if before, changed := last[c.host]; changed && step-before < restSteps/2 {
				t.Errorf("seed %d, step %d: host %d changed %d steps ago", seed, step, c.host, step-before)
			}
			last[c.host] = step
		}
	}
	if diff := cmp.Diff(planChanges(50, 1), planChanges(50, 1), cmp.AllowUnexported(change{})); diff != "" {
		t.Error("the same seed makes two plans")
	}
}

func TestParseReloads(t *testing.T) {
	const answer = "#<PID>  <type>  <reloads>       <uptime>     <version>\n" +
		"17339   master  2 [failed: 1]   0d00h01m14s  2.6.12-1+deb12u4\n# workers\n17467   worker  1    0d00h00m51s  2.6\n"
	if n, err := parseReloads(answer); n != 2 || err != nil {
		t.Errorf("got %g, %v", n, err)
	}
	if _, err := parseReloads("# workers\n"); err == nil {
		t.Error("an answer without a master is taken")
	}
}

func TestParseServers(t *testing.T) {
	const head = "1\n# be_id be_name srv_id srv_name srv_addr srv_op_state srv_admin_state srv_uweight …\n"
	row := func(addr, admin, port string) string {
		return "3 frontends 7 s_x " + addr + " 2 " + admin + " 100 100 5 1 0 2 0 0 0 0 - " + port + " - 0 0 - - 0\n"
	}
	got, err := parseServers(head + row("127.0.0.1", "0", "80") + row("127.0.0.2", "1", "80") + row("2001:db8::1", "0", "81"))
	if diff := cmp.Diff(map[string]bool{"127.0.0.1:80": true, "[2001:db8::1]:81": true}, got); diff != "" || err != nil {
		t.Errorf("%v, -want +got\n%s", err, diff)
	}
	if _, err := parseServers("Can't find backend.\n"); err == nil {
		t.Error("a refusal is taken")
	}
}

func TestParseUpstream(t *testing.T) {
	const text = "upstream frontends {\n    server 127.0.0.1:80 weight=100;\n    server 127.0.0.2:80 weight=1 down;\n}\nserver {\n}\n"
	if diff := cmp.Diff(map[string]bool{"127.0.0.1:80": true}, parseUpstream(text)); diff != "" {
		t.Errorf("-want +got\n%s", diff)
	}
}

func TestNote(t *testing.T) {
	at := time.Now()
	results := []result{{name: "a"}, {name: "b"}}
	seen := map[string]visit{"a": {first: at.Add(time.Second), last: at.Add(3 * time.Second)}}
	note(results, lastChange{at, true}, seen)
	note(results, lastChange{at, false}, seen)
	if diff := cmp.Diff([][]time.Duration{{time.Second}, {3 * time.Second}}, [][]time.Duration{results[0].joins, results[0].leaves}); diff != "" {
		t.Errorf("seen: -want +got\n%s", diff)
	}
	if diff := cmp.Diff([][]time.Duration{nil, {0}}, [][]time.Duration{results[1].joins, results[1].leaves}); diff != "" {
		t.Errorf("not seen: -want +got\n%s", diff)
	}
}

func TestReason(t *testing.T) {
	for want, err := range map[string]error{
		"stranger":                 &statusError{http.StatusMisdirectedRequest},
		"status 503":               &statusError{http.StatusServiceUnavailable},
		"timeout":                  os.ErrDeadlineExceeded,
		"EOF":                      io.EOF,
		"connection reset by peer": &net.OpError{Op: "read", Err: syscall.ECONNRESET},
		"something else":           errors.New("something else"),
	} {
		if got := reason(err); got != want {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
}

// A host that comes back keeps its address; one that stays away loses it.
func TestHostGivesItsAddressAway(t *testing.T) {
	ctx := t.Context()
	addr := "127.0.0.1:" + lbtest.FreePort(t)
	w := newWitness()
	h, err := w.newHost(ctx, addr)
	if err != nil {
		t.Fatal(err)
	}
	defer h.close()
	ask := func() string {
		var o outcome
		tries, err := kinds()[0].request(ctx, &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}, balancer{name: "a", addr: addr})
		o.add(tries, err)
		return reasons(o.failed)
	}
	if got := ask(); got != "" || w.first(addr, "a").IsZero() {
		t.Fatalf("got %q", got)
	}
	h.leave(ctx)
	if got := ask(); got != "" {
		t.Errorf("just gone: %q", got)
	}
	err = measure.Until(ctx, 50*time.Millisecond, 2*reuseAfter, "a stranger", func() error {
		if got := ask(); got != "1 × stranger" {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	if err := h.enter(ctx); err != nil {
		t.Fatal(err)
	}
	if got := ask(); got != "" {
		t.Errorf("back: %q", got)
	}
}

func TestFlags(t *testing.T) {
	for args, want := range map[string]string{
		"-changes 0": "at least 1", "-large 5000": "at most 4095", "-deaths 100": "below 100",
		"-short -deaths 100 -haproxy no/such/program": "find a program",
	} {
		err := measure.Run(t.Context(), "lbsync", Suite, strings.Fields(args), io.Discard, io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", args, err)
		}
	}
}
