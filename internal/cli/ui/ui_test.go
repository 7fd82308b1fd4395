package ui

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/registry/client"
)

// start serves the page of some mock nodes.
func start(t *testing.T, nodes ...http.HandlerFunc) *Server {
	t.Helper()
	var urls []string
	for _, h := range nodes {
		node := httptest.NewServer(h)
		t.Cleanup(node.Close)
		urls = append(urls, node.URL)
	}
	c, err := client.New(urls, client.Options{Token: func() (string, error) { return "token", nil }})
	if err != nil {
		t.Fatal(err)
	}
	s, err := Listen(t.Context(), c, 0)
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = s.Serve(t.Context()) }()
	return s
}

func TestGuards(t *testing.T) {
	t.Parallel()
	var asked atomic.Bool
	s := start(t, func(w http.ResponseWriter, r *http.Request) {
		asked.Store(true)
		if r.Header.Get("Authorization") != "Bearer token" || r.Header.Get("Cookie") != "" {
			t.Errorf("the node got %v", r.Header)
		}
		w.Header().Set("Access-Control-Allow-Origin", "*")
	})
	for request, isAllowed := range map[string]bool{
		"GET /SECRET/ui Cookie=a Authorization=b":                          true,
		"GET /SECRET/ui/host?key=/web/a":                                   true,
		"GET /SECRET/ui/assets/htmx.min.js":                                true,
		"GET /SECRET/ui Host=localhost:9 Origin=http://localhost:9":        true,
		"GET /SECRET/ui Host=[::1]:9":                                      true,
		"GET /SECRET/ui Sec-Fetch-Site=cross-site Sec-Fetch-Dest=document": true,
		"GET /SECRET/ui Sec-Fetch-Site=cross-site Sec-Fetch-Dest=iframe":   false,
		"GET /SECRET/ui Sec-Fetch-Site=same-site Sec-Fetch-Dest=script":    false,
		"GET /SECRET/ui Origin=http://127.0.0.1:9":                         false,
		"GET /SECRET/ui Host=localhost.example":                            false,
		"GET /":                                                            false,
		"GET //ui":                                                         false,
		"GET /wrong/ui":                                                    false,
		"POST /SECRET/ui/host":                                             false,
		"GET /SECRET/ui/edit?key=/web/a":                                   false,
		"GET /SECRET/v2/keys/":                                             false,
		"GET /SECRET/ui/assets/..":                                         false,
		"GET /SECRET/ui/assets/a%2f..%2f..%2fedit":                         false,
	} {
		words := strings.Fields(strings.ReplaceAll(request, "SECRET", s.secret))
		r := httptest.NewRequest(words[0], "http://"+s.Addr()+words[1], http.NoBody)
		for _, header := range words[2:] {
			name, value, _ := strings.Cut(header, "=")
			r.Header.Set(name, value)
		}
		r.Host = cmp.Or(r.Header.Get("Host"), r.Host)
		w := httptest.NewRecorder()
		asked.Store(false)
		s.handle(w, r)
		if asked.Load() != isAllowed || (w.Code == http.StatusOK) != isAllowed {
			t.Errorf("%s: status %d, reached the node: %v", request, w.Code, asked.Load())
		}
		got := fmt.Sprint(w.Header(), w.Body)
		isProtected := strings.Contains(got, "no-referrer") && strings.Contains(got, "frame-ancestors 'none'")
		if !isProtected || strings.Contains(got, s.secret) || strings.Contains(got, "Access-Control") {
			t.Errorf("%s: %s", request, got)
		}
	}
}

func TestRedirectKeepsTheSecret(t *testing.T) {
	t.Parallel()
	s := start(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/ui" {
			http.Redirect(w, r, "../ui", http.StatusSeeOther)
		}
	})
	resp, err := http.Get(s.URL() + "/balancer")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.Request.URL.String() != s.URL() {
		t.Errorf("the browser ends at %s", resp.Request.URL)
	}
}

// A node fails in the middle of an event. The browser gets none of that event, and the whole view from the next node.
func TestStreamMovesOn(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{"dies", "hangs"} {
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			var hasFailed atomic.Bool
			first := func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path == "/ui/events" && !hasFailed.Swap(true) {
					send(w, "data: first\n\ndata: half\n")
				}
				if !hasFailed.Load() {
					return
				}
				if fault == "hangs" {
					<-r.Context().Done()
				}
				panic(http.ErrAbortHandler)
			}
			s := start(t, first, func(w http.ResponseWriter, r *http.Request) { send(w, "data: "+r.URL.RawQuery+"\n\n") })
			resp, err := (&http.Client{Timeout: time.Minute}).Get(s.URL() + "/events?from=1&q=a")
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			const want = "data: first\n\ndata: q=a&readonly=true\n\n"
			if got, err := io.ReadAll(io.LimitReader(resp.Body, int64(len(want)))); string(got) != want {
				t.Errorf("got %q, %v", got, err)
			}
		})
	}
}
