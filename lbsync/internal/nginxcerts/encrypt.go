package nginxcerts

import (
	"crypto/tls"
	"encoding/pem"

	"rollcall/internal/security/sitekeys"
)

// iterations is 1 because the password has 256 random bits, and nginx derives the key at each handshake.
const iterations = 1

// encryptPEM returns a chain and its key, with the key encrypted.
func encryptPEM(plain []byte, password string) (text []byte, err error) {
	pair, err := tls.X509KeyPair(plain, plain)
	if err != nil {
		return nil, err
	}
	encrypted, err := sitekeys.Encrypt(pair.PrivateKey, password, iterations)
	if err != nil {
		return nil, err
	}
	for _, der := range pair.Certificate {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return append(text, pem.EncodeToMemory(encrypted)...), nil
}
