package agent

import (
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"rollcall/lbsync/lbtest"
)

// Each letter is a check, g for a good one. The state is written when it changes.
func TestRiseAndFall(t *testing.T) {
	t.Parallel()
	for checks, want := range map[string]string{
		"bbg":            "",
		"gbgbgg":         "up",
		"gg" + "bbgbb":   "up",
		"gg" + "bbb":     "up down",
		"ggbbb" + "gbg":  "up down",
		"ggbbb" + "bgg":  "up down up",
		"bbbbb" + "gbgg": "down up",
	} {
		tally := tally{rise: 2, fall: 3}
		var got []string
		for _, c := range checks {
			if next := tally.note(strings.Trim(string(c), "g"), false); next != tally.status {
				tally.set(next)
				got = append(got, string(next.state))
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %v, want %s", checks, got, want)
		}
	}
}

func TestProbes(t *testing.T) {
	t.Parallel()
	web := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/moved":
			http.Redirect(w, r, "/sick", http.StatusFound)
		case "/sick":
			w.WriteHeader(http.StatusServiceUnavailable)
		case "/slow":
			<-r.Context().Done()
		}
	}))
	defer web.Close()
	health := newHealthServer(t)
	address := web.Listener.Addr().String()
	closed := "127.0.0.1:" + lbtest.FreePort(t)
	for target, want := range map[string]string{
		web.URL:                         "",
		web.URL + "/moved":              "",
		web.URL + "/sick":               "HTTP status 503 Service Unavailable",
		web.URL + "/slow":               "timed out after 200ms",
		"http://" + address:             "HTTP status 400 Bad Request", // It speaks https.
		"tcp://" + address:              "",
		"tcp://" + closed:               "connection refused",
		"grpc://" + health:              "",
		"grpc://" + health + "/good":    "",
		"grpc://" + health + "/sick":    "is not SERVING",
		"grpc://" + health + "/unknown": `gRPC status "5": unknown service`,
		"true with http://arguments":    "",
		"cat /none":                     "exit status 1: \"cat: /none: ",
		"sleep 60":                      "timed out after 200ms",
	} {
		c := Check{Target: target, Timeout: 200 * time.Millisecond}
		if !strings.HasPrefix(want, "timed out") {
			c.Timeout = 10 * time.Second
		}
		try, err := c.probe()
		if err != nil {
			t.Fatal(err)
		}
		if err := try.within(t.Context(), c.Timeout); want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, want %q", target, err, want)
		}
	}
}

// newHealthServer answers as grpc-go's health service does. Its messages were recorded from that.
func newHealthServer(t *testing.T) (address string) {
	t.Helper()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked, err := io.ReadAll(r.Body)
		if err != nil || r.ProtoMajor != 2 || r.URL.Path != "/grpc.health.v1.Health/Check" || r.Header.Get("Content-Type") != "application/grpc" {
			t.Errorf("%v %v", r, err)
		}
		w.Header().Set("Content-Type", "application/grpc")
		answer, known := map[string]string{
			"0000000000":                  "00000000020801", // the server
			"00000000060a04" + "676f6f64": "00000000020801", // good: SERVING
			"00000000060a04" + "7369636b": "00000000020802", // sick: NOT_SERVING
		}[hex.EncodeToString(asked)]
		if !known {
			w.Header().Set("Grpc-Status", "5")
			w.Header().Set("Grpc-Message", "unknown service")
			return
		}
		w.Header().Set("Trailer", "Grpc-Status")
		body, _ := hex.DecodeString(answer)
		_, _ = w.Write(body)
		w.Header().Set("Grpc-Status", "0")
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}
