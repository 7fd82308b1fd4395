package route

import (
	"errors"
	"fmt"
	"strings"

	"rollcall/internal/base/text"
)

// A Name is a host name in lower case, which may begin with "*.", and an optional path prefix without a final slash: shop.example.com/api.
type Name string

const (
	maxHostLen  = 253
	maxLabelLen = 63
	maxPathLen  = 200

	wildcard = "*."
)

// ParseName accepts upper case and a final dot in the host name, and a final slash.
func ParseName(text string) (Name, error) {
	if strings.Contains(text, "://") {
		return "", errors.New("write the name without a scheme, like shop.example.com")
	}
	host, path, _ := strings.Cut(text, "/")
	if err := checkHost(strings.TrimPrefix(strings.TrimSuffix(host, "."), wildcard)); err != nil {
		return "", err
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	if path == "" {
		return Name(host), nil
	}
	path = strings.TrimSuffix(path, "/")
	if err := checkPath(path); err != nil {
		return "", err
	}
	return Name(host + "/" + path), nil
}

func checkHost(host string) error {
	switch {
	case strings.Contains(host, ":"):
		return errors.New("the domain name must not have a port")
	case strings.Contains(host, "*"):
		return errors.New(`a wildcard must be the whole first label, like "*.example.com"`)
	case len(host) > maxHostLen:
		return fmt.Errorf("the domain name is longer than %d characters", maxHostLen)
	}
	for label := range strings.SplitSeq(host, ".") {
		if label == "" || len(label) > maxLabelLen || !text.ConsistsOf(label, "-") || label[0] == '-' {
			return fmt.Errorf("each label of the domain name must have 1 to %d letters, digits or '-'; write international names in Punycode", maxLabelLen)
		}
	}
	return nil
}

func checkPath(path string) error {
	if len(path) > maxPathLen {
		return fmt.Errorf("the path is longer than %d characters", maxPathLen)
	}
	for segment := range strings.SplitSeq(path, "/") {
		if segment == "" || segment == "." || segment == ".." || !text.ConsistsOf(segment, "._~-") {
			return errors.New("the path must be a plain prefix like /api/v1, of letters, digits, '.', '_', '~' and '-'")
		}
	}
	return nil
}

// Host returns the name without its path.
func (n Name) Host() string {
	host, _, _ := strings.Cut(string(n), "/")
	return host
}

// Path returns the prefix with its first slash; empty for none.
func (n Name) Path() string { return string(n[len(n.Host()):]) }

// IsChallenge reports whether the path is that of ACME's HTTP challenge. An ACME client listens only during one, so its route needs no
// healthy host.
func (n Name) IsChallenge() bool { return n.Path() == "/.well-known/acme-challenge" }

// Parent returns the domain below which a wildcard matches.
func (n Name) Parent() (domain string, isWildcard bool) { return strings.CutPrefix(n.Host(), wildcard) }
