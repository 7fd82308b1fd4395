package sitekeys

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"strings"

	"github.com/youmark/pkcs8"

	"rollcall/internal/model/https"
)

// A Token is what "rollcall-https init" prints: rc-https-THUMBPRINT.SECRET. It is the password of the keys that the released script reads.
type Token string

const tokenPrefix = "rc-https-"

// Thumbprint returns the account's thumbprint; empty for an invalid token.
func (t Token) Thumbprint() string {
	thumbprint, _, _ := strings.Cut(strings.TrimPrefix(string(t), tokenPrefix), ".")
	if !https.IsThumbprint(thumbprint) {
		return ""
	}
	return thumbprint
}

// Seal encrypts a key as "openssl pkey -aes256" does.
func (t Token) Seal(key crypto.Signer) (*pem.Block, error) { return Encrypt(key, string(t), 2048) }

// Encrypt returns a key as encrypted PKCS #8, which OpenSSL reads. A random password needs few iterations.
func Encrypt(key crypto.PrivateKey, password string, iterations int) (*pem.Block, error) {
	if password == "" { // The library would not encrypt.
		return nil, ErrForeign
	}
	kdf := pkcs8.PBKDF2Opts{SaltSize: 16, IterationCount: iterations, HMACHash: crypto.SHA256}
	der, err := pkcs8.MarshalPrivateKey(key, []byte(password), &pkcs8.Opts{Cipher: pkcs8.AES256CBC, KDFOpts: kdf})
	return &pem.Block{Type: https.ScriptKey, Bytes: der}, err
}

// Open returns a certificate's private key in PEM.
func (t Token) Open(c *https.Certificate) ([]byte, error) {
	key, err := decrypt(c.Key, string(t))
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return encodeIfMatching(der, c.Leaf())
}

func decrypt(block *pem.Block, password string) (key crypto.PrivateKey, err error) {
	if block == nil || block.Type != https.ScriptKey || password == "" {
		return nil, ErrForeign
	}
	defer func() {
		if recover() != nil { // The library passes invalid lengths on to the cipher.
			err = ErrForeign
		}
	}()
	key, err = pkcs8.ParsePKCS8PrivateKey(block.Bytes, []byte(password))
	if err != nil {
		return nil, ErrForeign
	}
	return key, nil
}

// openScriptAccount derives the token as the script does, from the output of "openssl ec".
func openScriptAccount(stored, secret string) (Account, error) {
	block, _ := pem.Decode([]byte(stored))
	decrypted, err := decrypt(block, secret)
	key, isECDSA := decrypted.(*ecdsa.PrivateKey)
	if err != nil || !isECDSA || key.Curve != elliptic.P256() {
		return Account{}, ErrForeign
	}
	der, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return Account{}, err
	}
	file := pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})
	account := Account{Key: key}
	account.Token = Token(tokenPrefix + account.Thumbprint() + "." + digest(string(file)))
	return account, nil
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return base64URL(sum[:])
}

func base64URL(data []byte) string { return base64.RawURLEncoding.EncodeToString(data) }
