package sitekeys_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/security/sitekeys"
	"rollcall/lbsync/lbtest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newKeyring(t *testing.T, ca httpstest.Pair) *sitekeys.Keyring {
	t.Helper()
	k, err := sitekeys.NewKeyring(ca.KeyPEM())
	check(t, err)
	return k
}

func newLeaf(ca httpstest.Pair) httpstest.Pair {
	return ca.Issue(time.Now(), time.Now().Add(time.Hour), "shop.example.com")
}

func TestOnlyTheClusterOpensItsKeys(t *testing.T) {
	ca := httpstest.NewCA("cluster")
	leaf := newLeaf(ca)
	sealed, err := newKeyring(t, ca).Seal(leaf.Key)
	check(t, err)
	c := &https.Certificate{Chain: []*x509.Certificate{leaf.Cert}, Key: sealed}
	if got, err := newKeyring(t, ca).Open(c, ""); !bytes.Equal(got, leaf.KeyPEM()) {
		t.Errorf("another node: %v", err)
	}
	if _, err := newKeyring(t, httpstest.NewCA("other")).Open(c, ""); !errors.Is(err, sitekeys.ErrForeign) {
		t.Errorf("another cluster: %v", err)
	}
	c.Chain[0] = newLeaf(ca).Cert
	if _, err := newKeyring(t, ca).Open(c, ""); err == nil {
		t.Error("the key opens with another certificate")
	}
}

// Stored keys and the account depend on the derivation, so it must never change.
func TestDerivationIsFixed(t *testing.T) {
	key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), bytes.Repeat([]byte{1}, 32))
	check(t, err)
	if got := newKeyring(t, httpstest.Pair{Key: key}).Account("").Thumbprint(); got != "u5yinx8aAAZydV1QUXBAq_pN6DwlI5IaG49aMLjv_Os" {
		t.Errorf("the thumbprint is %s", got)
	}
}

// releasedInit has the commands by which the released rollcall-https creates its account and token.
const releasedInit = `base64url() { base64 -w0 | tr +/ -_ | tr -d =; }
digest() { openssl dgst -sha256 -binary | base64url; }
{ echo rollcall-https; cat; } | digest >secret
openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -aes256 -pass file:secret | tee sealed
openssl ec -in sealed -passin file:secret -out account
openssl pkey -in account -pubout -outform DER | tail -c 64 >point
x=$(head -c 32 point | base64url) y=$(tail -c 32 point | base64url)
echo "rc-https-$(printf '{"crv":"P-256","kty":"EC","x":"%s","y":"%s"}' "$x" "$y" | digest).$(digest <account)" >token`

func TestScriptAndNodesReadEachOther(t *testing.T) {
	lbtest.Program(t, "openssl")
	dir := t.TempDir()
	sh := func(script string, input []byte) []byte {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
		cmd.Dir = dir
		cmd.Stdin = bytes.NewReader(input)
		out, err := cmd.Output()
		check(t, err)
		return out
	}
	ca := httpstest.NewCA("cluster")
	token := newKeyring(t, ca).Account(string(sh(releasedInit, ca.KeyPEM()))).Token
	if want := strings.TrimSpace(string(sh("cat token", nil))); string(token) != want {
		t.Fatalf("the token is %q, want %q", token, want)
	}

	leaf := newLeaf(ca)
	c := leaf.Stored(https.Origin{Stored: time.Now()})
	c.Key, _ = pem.Decode(sh("openssl pkey -aes256 -passout file:token", leaf.KeyPEM()))
	got, err := token.Open(c)
	if !bytes.Equal(got, leaf.KeyPEM()) {
		t.Errorf("the script's key: %v", err)
	}
	c.Key, err = token.Seal(leaf.Key)
	check(t, err)
	if !bytes.Equal(sh("cat >value; openssl pkey -in value -passin file:token", []byte(c.Text())), leaf.KeyPEM()) {
		t.Error("the script reads another key")
	}
	if _, err := (token + "x").Open(c); !errors.Is(err, sitekeys.ErrForeign) {
		t.Errorf("another token: %v", err)
	}
}

func TestNewRootNeedsNoRestart(t *testing.T) {
	bundle := filepath.Join(t.TempDir(), "roots.pem")
	t.Setenv("SSL_CERT_FILE", bundle)
	ca := httpstest.NewCA("private")
	chain := []*x509.Certificate{newLeaf(ca).Cert}
	if sitekeys.IsTrusted(chain, sitekeys.SystemRoots(), time.Now()) {
		t.Error("an unknown CA is trusted")
	}
	check(t, os.WriteFile(bundle, ca.CertPEM(), 0o600))
	if !sitekeys.IsTrusted(chain, sitekeys.SystemRoots(), time.Now()) {
		t.Error("the installed CA is not trusted")
	}
}
