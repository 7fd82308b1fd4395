package page

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"rollcall/registry"
	"rollcall/registry/client"
)

// net/http keeps 32 MiB of a multipart form in memory, and writes any amount more to the disk.
func TestBodiesAreBounded(t *testing.T) {
	p := New(Options{
		Store:   registry.New(registry.Options{}),
		Reports: "/_lbsync",
		Ready:   func() error { return nil },
		Notes:   func(registry.Key) []client.Note { return nil },
		Writer:  func(registry.Key) string { return "" },
		API:     http.NotFoundHandler(),
	})
	upload := "--b\r\nContent-Disposition: form-data; name=f; filename=f\r\n\r\n" + strings.Repeat("x", 4<<20) + "\r\n--b--\r\n"
	for _, route := range []string{"POST /ui/host", "POST /ui/change", "POST /ui/forget", "GET /ui", "GET /ui/edit"} {
		for _, length := range []int64{int64(len(upload)), -1} {
			method, path, _ := strings.Cut(route, " ")
			body := strings.NewReader(upload)
			r := httptest.NewRequest(method, path, body)
			r.ContentLength = length
			r.Header.Set("Content-Type", "multipart/form-data; boundary=b")
			w := httptest.NewRecorder()
			p.ServeHTTP(w, r)
			read := len(upload) - body.Len()
			if read > 2<<20 || length > 0 && w.Code != http.StatusRequestEntityTooLarge {
				t.Errorf("%s, length %d: status %d after %d bytes", route, length, w.Code, read)
			}
		}
	}
}
