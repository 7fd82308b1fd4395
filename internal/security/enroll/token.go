package enroll

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base32"
	"encoding/hex"
	"errors"
	"regexp"
	"strings"

	"rollcall/internal/base/nodeurl"
	"rollcall/internal/model/pki"
)

// A Secret is a token as its holder has it: rc-ROLE-ID-SECRET, then -PIN in a join token, and optionally -PIN-NODES in an API token.
type Secret struct {
	Role   pki.Role
	ID     string
	Pin    string // of the CA
	Nodes  string // their bare addresses, with commas
	secret string
}

var secretPattern = regexp.MustCompile(`^rc-([a-z]+)-([a-z2-7]{8})-([a-z2-7]{26})(?:-([a-z2-7]{26})(?:-([a-z2-7]+))?)?$`)

// nodesEncoding keeps a token to characters that need no quoting in a shell, a URL or a password, and that CI systems can mask.
var nodesEncoding = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// nodesEnd follows the last address, so that a truncated token is invalid and does not lead to another machine.
const nodesEnd = ";"

var (
	// ErrForeignToken means that a token does not have the form of those that a cluster issues.
	ErrForeignToken = errors.New("not a token of the cluster")
	// ErrJoinToken means that a join token is used in place of an API token.
	ErrJoinToken = errors.New(`this is a join token; create an API token with "registry token create --role reader"`)

	errInvalidToken = errors.New(`invalid token: copy all of it from the output of "registry init" or "registry token create"`)
)

// ParseSecret reads a token.
func ParseSecret(text string) (Secret, error) {
	parts := secretPattern.FindStringSubmatch(strings.TrimSpace(text))
	if parts == nil {
		return Secret{}, errInvalidToken
	}
	nodes, err := nodesEncoding.DecodeString(parts[5])
	s := Secret{Role: pki.Role(parts[1]), ID: parts[2], secret: parts[3], Pin: parts[4], Nodes: strings.TrimSuffix(string(nodes), nodesEnd)}
	if err != nil || !s.Role.IsValid() || s.Role.IsMachine() && s.Pin == "" || s.Text() != parts[0] {
		return Secret{}, errInvalidToken
	}
	return s, nil
}

// ParseAPIToken reads an API token. An error other than [ErrForeignToken] and [ErrJoinToken] means that it is a damaged one.
func ParseAPIToken(text string) (Secret, error) {
	text = strings.Trim(text, "\ufeff \t\r\n\"'") // Docker's --env-file keeps quotes.
	rest, isOurs := strings.CutPrefix(text, "rc-")
	role, _, _ := strings.Cut(rest, "-")
	switch {
	case !isOurs || !pki.Role(role).IsValid():
		return Secret{}, ErrForeignToken
	case pki.Role(role).IsMachine():
		return Secret{}, ErrJoinToken
	}
	return ParseSecret(text)
}

func newSecret(role pki.Role, pin string) Secret {
	return Secret{Role: role, ID: strings.ToLower(rand.Text()[:8]), secret: strings.ToLower(rand.Text()[:26]), Pin: pin}
}

// Text returns the token with its secret.
func (s Secret) Text() string {
	switch {
	case s.Role.IsMachine():
		return s.Credential() + "-" + s.Pin
	case s.Nodes != "":
		return s.Credential() + "-" + s.Pin + "-" + nodesEncoding.EncodeToString([]byte(s.Nodes+nodesEnd))
	}
	return s.Credential()
}

// Credential returns the part of an API token that a node needs.
func (s Secret) Credential() string {
	return strings.Join([]string{"rc", string(s.Role), s.ID, s.secret}, "-")
}

// Endpoints returns the URLs of the token's nodes.
func (s Secret) Endpoints() (urls []string) {
	for address := range strings.FieldsFuncSeq(s.Nodes, func(r rune) bool { return r == ',' }) {
		urls = append(urls, nodeurl.Secure(address))
	}
	return urls
}

// VerifyNode returns [ErrWrongCA] unless a server's chain belongs to a node of the token's cluster.
func (s Secret) VerifyNode(chain []*x509.Certificate) error {
	if verifyPinned(chain, s.Pin) != nil {
		return ErrWrongCA
	}
	return nil
}

func (s Secret) hash() string {
	sum := sha256.Sum256([]byte(s.secret))
	return hex.EncodeToString(sum[:])
}
