package enroll

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"regexp"
	"strings"
	"time"

	"rollcall/internal/security/pki"
)

// A Token is the record of a join token, or of an API token if its role is not that of a machine.
type Token struct {
	ID   string   `json:"id"`
	Role pki.Role `json:"role"`
	// Services are those that a host may join.
	Services    []string  `json:"services,omitempty"`
	Reusable    bool      `json:"reusable"`
	Description string    `json:"description,omitempty"`
	Created     time.Time `json:"created"`
	Expires     time.Time `json:"expires"`
	// Hash is the SHA-256 of the secret. The secret itself is stored nowhere.
	Hash string `json:"hash,omitempty"`
}

// A Secret is a token as its holder has it: rc-ROLE-ID-SECRET, and -PIN after that in a join token.
type Secret struct {
	Role   pki.Role
	ID     string
	Pin    string // of the CA; empty in an API token
	secret string
}

var secretPattern = regexp.MustCompile(`^rc-([a-z]+)-([a-z2-7]{8})-([a-z2-7]{26})(?:-([a-z2-7]{26}))?$`)

// ParseSecret reads a token.
func ParseSecret(text string) (Secret, error) {
	parts := secretPattern.FindStringSubmatch(strings.TrimSpace(text))
	if parts == nil || !pki.Role(parts[1]).IsValid() || pki.Role(parts[1]).IsMachine() != (parts[4] != "") {
		return Secret{}, errors.New(`invalid token: copy all of it from the output of "registry init" or "registry token create"`)
	}
	return Secret{Role: pki.Role(parts[1]), ID: parts[2], secret: parts[3], Pin: parts[4]}, nil
}

func newSecret(role pki.Role, pin string) Secret {
	s := Secret{Role: role, ID: strings.ToLower(rand.Text()[:8]), secret: strings.ToLower(rand.Text()[:26])}
	if role.IsMachine() {
		s.Pin = pin
	}
	return s
}

// Text returns the token with its secret.
func (s Secret) Text() string {
	return strings.TrimSuffix(strings.Join([]string{"rc", string(s.Role), s.ID, s.secret, s.Pin}, "-"), "-")
}

func (s Secret) hash() string {
	sum := sha256.Sum256([]byte(s.secret))
	return hex.EncodeToString(sum[:])
}
