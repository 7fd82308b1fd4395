package client_test

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

// A preferringNode answers without a network. An old one does not know the header Prefer.
type preferringNode struct {
	api   http.Handler
	isOld bool
}

func (n preferringNode) RoundTrip(r *http.Request) (*http.Response, error) {
	if n.isOld {
		r.Header.Del("Prefer")
	}
	w := httptest.NewRecorder()
	n.api.ServeHTTP(w, r)
	return w.Result(), nil
}

// With short responses, a registration still reports exactly what others have done to its entry.
func TestShortResponses(t *testing.T) {
	for _, isOld := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			node := preferringNode{httpapi.New(registry.New(registry.Options{}), httpapi.Options{}), isOld}
			c, err := client.New([]string{"http://node"}, client.Options{Transport: node})
			if err != nil {
				t.Fatal(err)
			}
			events := make(chan string, 100)
			g, err := c.NewRegistration("/d/a", "own", client.RegisterOptions{
				TTL: time.Minute, ShortResponses: true,
				OnRecreated: func() { events <- "recreated" },
				OnReplaced:  func(value string) { events <- value },
			})
			if err != nil {
				t.Fatal(err)
			}
			go func() { _ = g.KeepAlive(t.Context()) }()
			time.Sleep(time.Minute)
			must(t)(c.Set(t.Context(), "/d/a", "other", client.SetOptions{TTL: time.Minute}))
			time.Sleep(time.Minute)
			must(t)(c.Delete(t.Context(), "/d/a", client.DeleteOptions{}))
			time.Sleep(time.Minute)
			var got []string
			for len(events) > 0 {
				got = append(got, <-events)
			}
			if !slices.Equal(got, []string{"other", "recreated"}) {
				t.Errorf("old node %v: %q", isOld, got)
			}
		})
	}
}
