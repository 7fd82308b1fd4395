// Package lint finds mistakes in templates, and in the files that are made from them, before a balancer sees them.
package lint

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"rollcall/internal/model/pool"
)

// maxFileLen is the largest file that is accepted, in bytes. Even the largest pools need far less. A line may be as long as the
// balancer's own check permits.
const maxFileLen = 16 << 20

// Text checks a rendered file before the balancer's checker reads it, because the checker may read, write and run what
// the file names. Built-in templates and those of users are checked alike.
func Text(text []byte) error {
	switch {
	case len(bytes.TrimSpace(text)) == 0:
		return errors.New("rendered file is empty")
	case len(text) > maxFileLen:
		return fmt.Errorf("rendered file has more than %d bytes", maxFileLen)
	case text[len(text)-1] != '\n':
		return errors.New("rendered file does not end with a newline")
	case !utf8.Valid(text):
		return errors.New("rendered file is not UTF-8")
	}
	for i, c := range text {
		if isControl(c) && c != '\n' {
			return fmt.Errorf("line %d of the rendered file has a control character", 1+bytes.Count(text[:i], []byte{'\n'}))
		}
	}
	return nil
}

// Servers returns an error if a rendered file lacks a whole pool, as after a wrong condition in a template. For
// each pool with servers, the address of at least one must be in the file.
func Servers(text []byte, pools []pool.Pool) error {
	rest := text // Mostly, the pools are in their order.
	for _, p := range pools {
		there := func(s pool.Server) bool {
			ip := []byte(s.Addr.Addr().String())
			if at := bytes.Index(rest, ip); at >= 0 {
				rest = rest[at:]
				return true
			}
			return bytes.Contains(text, ip)
		}
		if len(p.Servers) > 0 && !slices.ContainsFunc(p.Servers, there) {
			return fmt.Errorf("rendered file has none of the %d servers of %s", len(p.Servers), p.Name)
		}
	}
	return nil
}

func isControl(c byte) bool { return c < ' ' && c != '\t' || c == 0x7f }
