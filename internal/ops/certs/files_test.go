package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/model/https/httpstest"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func block(kind string, der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
}

func sign(ca httpstest.Pair, key crypto.Signer, change func(*x509.Certificate)) httpstest.Pair {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "leaf"}, DNSNames: []string{"a.test"}, NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour),
	}
	change(template)
	der := must(x509.CreateCertificate(rand.Reader, template, ca.Cert, key.Public(), ca.Key))
	return httpstest.Pair{Cert: must(x509.ParseCertificate(der)), Key: key}
}

func TestReadUpload(t *testing.T) {
	t.Parallel()
	type cert = x509.Certificate
	same := func(*cert) {}
	root := httpstest.NewCA("root")
	other := httpstest.NewCA("other")
	middle := httpstest.NewCA("middle")
	middle = sign(root, middle.Key, func(c *cert) { *c = *middle.Cert })
	ecKey := httpstest.NewCA("").Key
	rsaKey := must(rsa.GenerateKey(rand.Reader, 2048))
	pair := sign(middle, ecKey, same)
	leaf := string(pair.CertPEM())
	key := string(pair.KeyPEM())
	chain := leaf + string(middle.CertPEM())
	file := func(key crypto.Signer, change func(*cert)) string {
		p := sign(middle, key, change)
		return string(p.CertPEM()) + string(p.KeyPEM())
	}
	manyNames := func(c *cert) {
		for i := range 1000 {
			c.DNSNames = append(c.DNSNames, fmt.Sprintf("name%d.test", i))
		}
	}
	const whole = "[leaf middle]"
	// The second file is the standard input.
	tests := map[string]struct{ first, second, want string }{
		"two files":      {chain, key, whole},
		"swapped":        {key, chain, whole},
		"combined":       {key + chain, "", whole},
		"combined twice": {chain + key, chain + key, whole},
		"Windows":        {"\ufeff" + strings.ReplaceAll(chain, "\n", "\r\n"), key, whole},
		"UTF-16":         {"\xff\xfe" + strings.Join(strings.Split(chain, ""), "\x00") + "\x00", key, whole},
		"indented":       {strings.ReplaceAll(chain, "\n", "\n  "), key, whole},
		"escaped":        {strings.ReplaceAll(chain, "\n", `\n`), key, whole},
		"glued":          {strings.TrimSpace(chain) + key, "", whole},
		"bag attributes": {"Bag Attributes\n    localKeyID: 01\n" + chain + "Key Attributes: <No Attributes>\n" + key, "", whole},
		"reversed":       {string(root.CertPEM()) + string(middle.CertPEM()) + leaf, key, "[leaf middle root]"},
		"unrelated CA":   {string(other.CertPEM()) + chain, key, whole},
		"trust settings": {block("TRUSTED CERTIFICATE", slices.Concat(pair.Cert.Raw, []byte{0x30, 0})) + string(middle.CertPEM()), key, whole},
		"DH parameters":  {chain + block("X9.42 DH PARAMETERS", []byte{1}), key, whole},
		"namesake":       {chain + string(root.Certify(httpstest.NewCA("middle"), middle.Cert.NotAfter).CertPEM()), key, whole},
		"SEC 1": {
			chain, block("EC PARAMETERS", []byte{6}) + block("EC PRIVATE KEY", must(x509.MarshalECPrivateKey(ecKey.(*ecdsa.PrivateKey)))), whole,
		},
		"PKCS 1": {string(sign(middle, rsaKey, same).CertPEM()), block("RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(rsaKey)), "[leaf]"},

		"empty":          {"", key, "it is empty"},
		"text":           {"<html>", key, "not in PEM format"},
		"cut off":        {chain[:len(chain)-40], key, "no END line"},
		"damaged":        {chain, strings.Replace(key, "\n", "\n?", 1), "is damaged"},
		"DER":            {string(pair.Cert.Raw), key, "openssl x509 -inform DER"},
		"DER key":        {chain, string(x509.MarshalPKCS1PrivateKey(rsaKey)), "openssl pkey -inform DER"},
		"PFX":            {"\x30\x82\x04\x00\x02\x01\x03", "", "openssl pkcs12"},
		"PKCS 7":         {block("PKCS7", []byte{1}), key, "openssl pkcs7"},
		"passphrase":     {chain, block("ENCRYPTED PRIVATE KEY", []byte{1}), "has a passphrase"},
		"old passphrase": {chain, strings.Replace(key, "\n", "\nProc-Type: 4,ENCRYPTED\n\n", 1), "has a passphrase"},
		"request":        {block("CERTIFICATE REQUEST", []byte{1}), key, "not the signing request"},
		"no key":         {chain, "", "no private key"},
		"no leaf":        {string(middle.CertPEM()), key, "only certificates of CAs"},
		"other key":      {chain, string(other.KeyPEM()), "does not match"},
		"two sites":      {chain + key, file(rsaKey, same), "one at a time"},
		"weak key":       {file(must(rsa.GenerateKey(rand.Reader, 1024)), same), "", "too weak"},
		"Ed25519":        {file(ed25519.NewKeyFromSeed(make([]byte, 32)), same), "", "browsers do not accept"},
		"expired":        {file(ecKey, func(c *cert) { c.NotAfter = c.NotBefore }), "", "expired at"},
		"not yet valid":  {file(ecKey, func(c *cert) { c.NotBefore = c.NotAfter }), "", "not valid before"},
		"no names":       {file(ecKey, func(c *cert) { c.DNSNames = nil }), "", "no DNS names"},
		"for clients":    {file(ecKey, func(c *cert) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth} }), "", "not for servers"},
		"too large":      {file(ecKey, manyNames), "", "the limit is 14336"},
	}
	secret := strings.Split(key, "\n")[2]
	for name, test := range tests {
		paths := []string{filepath.Join(t.TempDir(), "file")}
		if err := os.WriteFile(paths[0], []byte(test.first), 0o600); err != nil {
			t.Fatal(err)
		}
		if test.second != "" {
			paths = append(paths, "-")
		}
		upload, err := ReadUpload(paths, strings.NewReader(test.second))
		var stored []*cert
		if err == nil {
			stored, err = upload.chainAt(time.Now())
		}
		var subjects []string
		for _, c := range stored {
			subjects = append(subjects, c.Subject.CommonName)
		}
		if got := fmt.Sprint(subjects, err); !strings.Contains(got, test.want) || strings.Contains(got, secret) {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
	if _, err := ReadUpload([]string{key}, nil); err == nil || strings.Contains(err.Error(), secret) {
		t.Errorf("a key as the argument: got %v", err)
	}
}
