package direct_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"testing"

	"rollcall/internal/server/direct"
)

// ask sends a request to a handler and returns the answer, of which the body may still be under way.
func ask(ctx context.Context, t *testing.T, from *http.Request, h http.HandlerFunc) (*http.Response, error) {
	t.Helper()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://node/x", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	return (&http.Client{Transport: &direct.Transport{Handler: h, From: from}}).Do(r)
}

// A watch has its headers before the first change. When its client leaves, the handler ends, and what has come is not taken for all.
func TestAnswerArrivesWhileItIsWritten(t *testing.T) {
	t.Parallel()
	ctx, leave := context.WithCancel(t.Context())
	resp, err := ask(ctx, t, nil, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Etcd-Index", "7")
		if err := http.NewResponseController(w).Flush(); err != nil {
			t.Error(err)
		}
		_, _ = io.WriteString(w, "half")
		<-r.Context().Done()
	})
	if err != nil || resp.StatusCode != http.StatusOK || resp.Header.Get("X-Etcd-Index") != "7" {
		t.Fatalf("%+v, %v", resp, err)
	}
	half := make([]byte, 4)
	if _, err := io.ReadFull(resp.Body, half); err != nil || string(half) != "half" {
		t.Errorf("%q, %v", half, err)
	}
	leave()
	if rest, err := io.ReadAll(resp.Body); !errors.Is(err, context.Canceled) {
		t.Errorf("after the end: %q, %v", rest, err)
	}
}

// A client can leave before the answer comes. Then the handler ends, too, although nobody reads what it writes.
func TestLateAnswer(t *testing.T) {
	t.Parallel()
	ctx, leave := context.WithCancel(t.Context())
	written := make(chan error)
	_, err := ask(ctx, t, nil, func(w http.ResponseWriter, _ *http.Request) {
		leave()
		_, err := io.WriteString(w, "late")
		written <- err
	})
	if !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	if err := <-written; err == nil {
		t.Error("somebody has read the answer")
	}
}

func TestInTheNameOfAnotherRequest(t *testing.T) {
	t.Parallel()
	from := &http.Request{RemoteAddr: "10.0.0.1:1", TLS: new(tls.ConnectionState), Header: http.Header{"Authorization": {"Bearer x"}, "Cookie": {"a=b"}}}
	for _, from := range []*http.Request{nil, from} {
		resp, err := ask(t.Context(), t, from, func(w http.ResponseWriter, r *http.Request) {
			want := from
			if want == nil {
				want = &http.Request{}
			}
			if r.RemoteAddr != want.RemoteAddr || r.TLS != want.TLS || r.Header.Get("Authorization") != want.Header.Get("Authorization") || r.Header.Get("Cookie") != "" {
				t.Errorf("%+v", r)
			}
			w.WriteHeader(http.StatusNoContent)
		})
		if err != nil || resp.StatusCode != http.StatusNoContent {
			t.Errorf("%+v, %v", resp, err)
		}
	}
}

// A handler that panics ends its own answer, and not the process.
func TestPanic(t *testing.T) {
	t.Parallel()
	resp, err := ask(t.Context(), t, nil, func(http.ResponseWriter, *http.Request) { panic("broken") })
	if err != nil || resp.StatusCode != http.StatusInternalServerError {
		t.Fatalf("%+v, %v", resp, err)
	}
	if _, err := io.ReadAll(resp.Body); err == nil {
		t.Error("the answer looks complete")
	}
}
