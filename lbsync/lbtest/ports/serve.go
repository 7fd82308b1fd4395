package ports

import (
	"context"
	"net/http"
	"time"
)

// Serve starts a web server at HOST:PORT, where port 0 is any free one. Its Addr is the real address; Close ends it and its connections at once.
func Serve(ctx context.Context, addr string, handler http.Handler) (*http.Server, error) {
	l, err := listen(ctx, addr)
	if err != nil {
		return nil, err
	}
	server := &http.Server{Addr: l.Addr().String(), Handler: handler, ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(l) }() // It ends with Close.
	return server, nil
}
