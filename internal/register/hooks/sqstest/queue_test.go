// Package sqstest tests the reader of lifecycle messages with an SQS that others have made after the real one.
package sqstest

import (
	"net/http"
	"net/http/httputil"
	"net/url"
	"testing"

	"github.com/sivchari/kumo"

	"rollcall/internal/register/hooks/hookstest"
)

func TestQueue(t *testing.T) {
	emulator := kumo.NewServer() // One for all: its servers share their state.
	t.Cleanup(emulator.Close)
	to, err := url.Parse(emulator.URL)
	if err != nil {
		t.Fatal(err)
	}
	hookstest.TestQueue(t, func(*testing.T) http.Handler { return httputil.NewSingleHostReverseProxy(to) })
}
