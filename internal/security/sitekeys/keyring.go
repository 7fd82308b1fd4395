// Package sitekeys protects the private keys of the certificates for visitors.
//
// The registry has them encrypted with a secret that is derived from the cluster CA's key. That is a file on each node, and in no backup.
// A load balancer never gets the secret: it asks a node for each key, so a revoked one gets no further key.
package sitekeys

import (
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"

	"rollcall/internal/model/https"
	"rollcall/internal/model/pki"
)

// ErrForeign means that a key was encrypted with another secret, as after a restore into a new cluster.
var ErrForeign = errors.New("the private key was encrypted for another cluster or token")

// A Keyring has a node's secrets. All nodes of a cluster derive the same ones.
type Keyring struct {
	aead         cipher.AEAD
	account      *ecdsa.PrivateKey
	scriptSecret string
}

// NewKeyring takes the content of the cluster CA's key file.
func NewKeyring(caKeyPEM []byte) (*Keyring, error) {
	caKey, err := pki.ParseKey(caKeyPEM)
	if err != nil {
		return nil, err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(caKey)
	if err != nil {
		return nil, err
	}
	derived, err := hkdf.Key(sha256.New, secret, nil, "rollcall https 1", 64)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(derived[:32])
	if err != nil {
		return nil, err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, err
	}
	scalar := derived[32:]
	scalar[0] &= 0x7f // It must be below the curve's order.
	account, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), scalar)
	if err != nil {
		return nil, err
	}
	return &Keyring{aead: aead, account: account, scriptSecret: digest("rollcall-https\n" + string(caKeyPEM))}, nil
}

// An Account is the cluster's identity at any ACME server.
type Account struct {
	Key *ecdsa.PrivateKey
	// Token is empty unless the account is from rollcall-https.
	Token Token
}

// Account takes the value of [https.AccountKey]. If that is missing or from another cluster, the account is the derived one.
func (k *Keyring) Account(stored string) Account {
	account, err := openScriptAccount(stored, k.scriptSecret)
	if err != nil {
		return Account{Key: k.account}
	}
	return account
}

// Thumbprint returns the public part of each answer to a challenge, as RFC 7638 defines it.
func (a Account) Thumbprint() string {
	point, _ := a.Key.PublicKey.Bytes() // It fails only for invalid keys.
	return digest(fmt.Sprintf(`{"crv":"P-256","kty":"EC","x":%q,"y":%q}`, base64URL(point[1:33]), base64URL(point[33:])))
}

// Seal encrypts a key for the registry.
func (k *Keyring) Seal(key crypto.Signer) (*pem.Block, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return &pem.Block{Type: https.SealedKey, Bytes: k.aead.Seal(nil, nil, der, nil)}, nil
}

// Open returns a certificate's private key in PEM. The token may be empty.
func (k *Keyring) Open(c *https.Certificate, token Token) ([]byte, error) {
	if c.Key.Type == https.ScriptKey {
		return token.Open(c)
	}
	der, err := k.aead.Open(nil, nil, c.Key.Bytes, nil)
	if err != nil {
		return nil, ErrForeign
	}
	return encodeIfMatching(der, c.Leaf())
}

// encodeIfMatching returns a key of PKCS #8 in PEM, if it belongs to a leaf.
func encodeIfMatching(der []byte, leaf *x509.Certificate) ([]byte, error) {
	text := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	key, err := pki.ParseKey(text)
	if err != nil {
		return nil, err
	}
	public, ok := leaf.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
	if !ok || !public.Equal(key.Public()) {
		return nil, errors.New("the private key does not match the certificate")
	}
	return text, nil
}
