package cloud

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

// maxAnswer is the size in bytes of the largest answer of a metadata service.
const maxAnswer = 1 << 20

// direct uses no proxy: that would answer for its own machine. Where there is no metadata service, it finds out soon.
var direct = &http.Client{Transport: &http.Transport{
	DialContext: (&net.Dialer{Timeout: time.Second}).DialContext, IdleConnTimeout: time.Minute,
}}

// metadata is a metadata service that answers plain requests with a header.
type metadata struct {
	url         string
	name, value string // of the header
}

// get returns a value and its version, both empty if there is no such value.
func (m *metadata) get(ctx context.Context, path string) (text, etag string, err error) {
	return m.do(ctx, http.MethodGet, path, "")
}

func (m *metadata) do(ctx context.Context, method, path, content string) (text, etag string, err error) {
	req, err := http.NewRequestWithContext(ctx, method, m.url+path, strings.NewReader(content))
	if err != nil {
		return "", "", err
	}
	req.Header.Set(m.name, m.value)
	resp, err := direct.Do(req)
	if err != nil {
		return "", "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	switch {
	case resp.StatusCode == http.StatusNotFound:
		return "", "", nil
	case resp.StatusCode != http.StatusOK:
		return "", "", fmt.Errorf("%s%s: HTTP status %s", m.url, path, resp.Status)
	}
	return strings.TrimSpace(string(body)), resp.Header.Get("Etag"), err
}
