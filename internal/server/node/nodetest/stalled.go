package nodetest

import (
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"testing"
	"time"
)

// WantRoomBesideStalled sends 200 requests whose bodies never arrive to a port that allows fewer connections. The port must close the
// first of them, and still serve a path.
func WantRoomBesideStalled(t *testing.T, address, path string) {
	t.Helper()
	var stalled []net.Conn
	for range 200 {
		c, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		_, _ = io.WriteString(c, "GET "+path+" HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\n") // The port may have closed it.
		stalled = append(stalled, c)
	}
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+path, nil) // The URL is valid.
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK && response.Header.Get("Retry-After") == "" {
		t.Errorf("%s: %s", path, response.Status)
	}
	_ = stalled[0].SetReadDeadline(time.Now().Add(5 * time.Second)) // Read returns the same error.
	_, err = io.ReadAll(stalled[0])
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the first stalled request still has its connection")
	}
}
