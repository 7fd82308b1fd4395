package client

import (
	"errors"
	"fmt"
	"strings"
)

// A TokenSource returns the token that proves who the client is. It is asked for each request, so one that fetches tokens keeps them
// until shortly before they end. It is safe for concurrent use.
type TokenSource func() (string, error)

// TokenFile returns a source that reads a file each time, since the file may be renewed, as Kubernetes does. An empty path is no source.
func TokenFile(path string) TokenSource {
	if path == "" {
		return nil
	}
	return func() (string, error) {
		text, err := readFile(path)
		if err != nil {
			return "", fmt.Errorf("client: token: %w", err)
		}
		token := strings.TrimSpace(strings.TrimPrefix(string(text), byteOrderMark))
		if token == "" || strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
			return "", errors.New("client: token: " + path + " must contain exactly one token")
		}
		return token, nil
	}
}
