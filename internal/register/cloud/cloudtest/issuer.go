package cloudtest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// An Issuer signs tokens.
type Issuer struct {
	URL string
	// Keys is a file with the public key, for the rules of a node.
	Keys   string
	t      *testing.T
	signer jose.Signer
}

func newIssuer(t *testing.T, url string) *Issuer {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P384(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES384, Key: jose.JSONWebKey{Key: key, KeyID: "k1"}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	keys, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: key.Public(), KeyID: "k1"}}})
	if err != nil {
		t.Fatal(err)
	}
	i := &Issuer{URL: url, Keys: filepath.Join(t.TempDir(), "keys.json"), t: t, signer: signer}
	if err := os.WriteFile(i.Keys, keys, 0o600); err != nil {
		t.Fatal(err)
	}
	return i
}

// Sign returns a token for an audience with these claims, which is good from now on.
func (i *Issuer) Sign(audience string, now time.Time, life time.Duration, claims map[string]any) string {
	all := map[string]any{"iss": i.URL, "aud": audience, "iat": now.Unix(), "exp": now.Add(life).Unix()}
	maps.Copy(all, claims)
	text, err := jwt.Signed(i.signer).Claims(all).Serialize()
	if err != nil {
		i.t.Error(err)
	}
	return text
}
