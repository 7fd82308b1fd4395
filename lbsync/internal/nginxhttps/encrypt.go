package nginxhttps

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
)

// An encryptedKey is PKCS #8's EncryptedPrivateKeyInfo with the scheme PBES2 of RFC 8018.
type encryptedKey struct {
	Scheme struct {
		ID         asn1.ObjectIdentifier
		Parameters struct {
			Derivation algorithm[derivation]
			Cipher     algorithm[[]byte]
		}
	}
	Data []byte
}

type algorithm[P derivation | []byte] struct {
	ID         asn1.ObjectIdentifier
	Parameters P
}

type derivation struct {
	Salt       []byte
	Iterations int
	Function   pkix.AlgorithmIdentifier
}

var (
	oidPBES2      = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 13}
	oidPBKDF2     = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}
	oidHMACSHA256 = asn1.ObjectIdentifier{1, 2, 840, 113549, 2, 9}
	oidAES256CBC  = asn1.ObjectIdentifier{2, 16, 840, 1, 101, 3, 4, 1, 42}
)

// iterations is 1 because the password has 256 random bits, and nginx derives the key at each handshake.
const iterations = 1

// encryptPEM returns a chain and its key, with the key encrypted.
func encryptPEM(plain []byte, password string) (text []byte, err error) {
	pair, err := tls.X509KeyPair(plain, plain)
	if err != nil {
		return nil, err
	}
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		return nil, err
	}
	encrypted, err := encryptKey(key, password)
	if err != nil {
		return nil, err
	}
	for _, der := range pair.Certificate {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return append(text, pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: encrypted})...), nil
}

func encryptKey(key []byte, password string) ([]byte, error) {
	salt := randomBlock()
	secret, err := pbkdf2.Key(sha256.New, password, salt, iterations, 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(secret)
	if err != nil {
		return nil, err
	}
	padding := aes.BlockSize - len(key)%aes.BlockSize
	out := encryptedKey{Data: append(key, bytes.Repeat([]byte{byte(padding)}, padding)...)}
	iv := randomBlock()
	cipher.NewCBCEncrypter(block, iv).CryptBlocks(out.Data, out.Data)

	function := pkix.AlgorithmIdentifier{Algorithm: oidHMACSHA256, Parameters: asn1.NullRawValue}
	out.Scheme.ID = oidPBES2
	out.Scheme.Parameters.Derivation = algorithm[derivation]{oidPBKDF2, derivation{salt, iterations, function}}
	out.Scheme.Parameters.Cipher = algorithm[[]byte]{oidAES256CBC, iv}
	return asn1.Marshal(out)
}

func randomBlock() []byte {
	block := make([]byte, aes.BlockSize)
	_, _ = rand.Read(block) // It never fails.
	return block
}
