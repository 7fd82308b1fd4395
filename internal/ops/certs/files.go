package certs

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/model/https"
	"rollcall/internal/model/pki"
)

const (
	// maxFile leaves room for comments, and for a bundle of unrelated CAs.
	maxFile = 1 << 20

	keyRemedy = "get a certificate with RSA of at least 2048 bits, or with ECDSA P-256 or P-384"
)

// An Upload is a leaf with its private key.
type Upload struct {
	leaf   *x509.Certificate
	keyPEM string
	// certs are all that the files have, with the leaf.
	certs []*x509.Certificate
}

// ReadUpload takes a chain and a key from PEM files, in any order. The path "-" is the standard input.
func ReadUpload(paths []string, stdin io.Reader) (Upload, error) {
	var found contents
	for _, path := range slices.Compact(slices.Clone(paths)) {
		content, err := readFile(path, stdin)
		if err != nil {
			return Upload{}, err
		}
		if path == "-" {
			path = "standard input"
		}
		if err := found.addFile(content); err != nil {
			return Upload{}, fmt.Errorf("%s: %w", path, err)
		}
	}
	return found.upload()
}

func readFile(path string, from io.Reader) ([]byte, error) {
	if strings.Contains(path, "-----BEGIN") { // The error of Open would print the key.
		return nil, errors.New(`an argument is the content of a PEM file; pass the file's name, or "-" for standard input`)
	}
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		from = f
	}
	return io.ReadAll(io.LimitReader(from, maxFile+1))
}

// contents are what some files have.
type contents struct {
	certs []*x509.Certificate
	keys  []crypto.Signer
}

// pemBlock also finds a block that is indented, or that follows a file without a final line break.
var pemBlock = regexp.MustCompile(`(?s)-----BEGIN ([A-Z0-9 #.]+)-----(.*?)-----END [A-Z0-9 #.]+-----`)

func (c *contents) addFile(content []byte) error {
	decoded := string(text.UTF8(content))
	blocks := pemBlock.FindAllStringSubmatch(decoded, -1)
	switch {
	case len(content) > maxFile:
		return fmt.Errorf("the file is too large for a certificate or key; the limit is %d MiB", maxFile>>20)
	case len(blocks) != strings.Count(decoded, "-----BEGIN"):
		return errors.New("a PEM block has no END line; copy the whole file again")
	case len(blocks) == 0:
		return explainNotPEM(content)
	}
	for _, block := range blocks {
		if err := c.addBlock(block[1], block[2]); err != nil {
			return err
		}
	}
	return nil
}

func explainNotPEM(content []byte) error {
	_, notCertificate := x509.ParseCertificates(content)
	_, notKey := parseKey(content)
	switch {
	case len(bytes.TrimSpace(content)) == 0:
		return errors.New("it is empty")
	case notCertificate == nil:
		return errors.New(`the certificate is in DER format; convert it with "openssl x509 -inform DER -in FILE -out cert.pem"`)
	case notKey == nil:
		return errors.New(`the key is in DER format; convert it with "openssl pkey -inform DER -in FILE -out key.pem"`)
	case len(content) > 1 && content[0] == 0x30 && content[1] >= 0x80: // It is a long sequence of ASN.1.
		return errors.New(`the file is binary, probably PFX (PKCS #12); convert it with "openssl pkcs12 -in FILE -nodes -out site.pem"`)
	}
	return errors.New(`it is not in PEM format, which has a line such as "-----BEGIN CERTIFICATE-----"`)
}

func (c *contents) addBlock(kind, body string) error {
	body = strings.NewReplacer(`\r`, "", `\n`, "").Replace(body) // JSON and the variables of CI systems escape line breaks.
	der, notBase64 := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), ""))
	switch {
	case kind == "ENCRYPTED PRIVATE KEY" || strings.Contains(body, "4,ENCRYPTED"):
		return errors.New(`the key has a passphrase; use "openssl pkey -in KEY | registry https set CHAIN -"`)
	case strings.HasPrefix(kind, "PKCS"):
		return errors.New(`the chain is in PKCS #7 format; convert it with "openssl pkcs7 -print_certs -in FILE -out chain.pem"`)
	case notBase64 != nil:
		return fmt.Errorf("the block %q is damaged; copy the whole file again", kind)
	case kind == "CERTIFICATE", kind == "TRUSTED CERTIFICATE", kind == "X509 CERTIFICATE":
		cert, err := parseCertificate(der)
		if err != nil {
			return fmt.Errorf("invalid certificate: %w", err)
		}
		if !slices.ContainsFunc(c.certs, cert.Equal) {
			c.certs = append(c.certs, cert)
		}
	case strings.HasSuffix(kind, "PRIVATE KEY"):
		key, err := parseKey(der)
		if err != nil {
			return fmt.Errorf("the block %q is not a valid RSA or ECDSA key for TLS", kind)
		}
		c.keys = append(c.keys, key)
	}
	return nil
}

// parseCertificate ignores the trust settings that OpenSSL appends to a TRUSTED CERTIFICATE.
func parseCertificate(der []byte) (*x509.Certificate, error) {
	var first asn1.RawValue
	if _, err := asn1.Unmarshal(der, &first); err != nil {
		return nil, err
	}
	return x509.ParseCertificate(first.FullBytes)
}

// parseKey tries each format, because some programs label a key wrongly.
func parseKey(der []byte) (crypto.Signer, error) {
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key, nil
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key, nil
	}
	return pki.ParseKey(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

func (c *contents) upload() (Upload, error) {
	leaf, key, err := c.findLeaf()
	if err != nil {
		return Upload{}, err
	}
	keyPEM, err := encodeKey(key)
	return Upload{leaf, keyPEM, c.certs}, err
}

// chainAt returns the chain to store, without the certificates that are not valid then. It fails if nobody would accept the chain.
func (u Upload) chainAt(now time.Time) ([]*x509.Certificate, error) {
	isInvalid := func(cert *x509.Certificate) bool { return !isValid(cert, now) }
	chain := chainOf(u.leaf, slices.DeleteFunc(slices.Clone(u.certs), isInvalid))
	if err := cmp.Or(checkLeaf(u.leaf, now), checkStrength(chain)); err != nil {
		return nil, err
	}
	if size := len(pki.EncodeCerts(chain...)) + len(u.keyPEM); size > https.MaxUpload {
		const format = "the chain and key have %d bytes, and the limit is %d; omit the root certificate, or use one with fewer names"
		return nil, fmt.Errorf(format, size, https.MaxUpload)
	}
	return chain, nil
}

func encodeKey(key crypto.Signer) (string, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})), err
}

// findLeaf returns the one certificate that has its key.
func (c *contents) findLeaf() (leaf *x509.Certificate, key crypto.Signer, err error) {
	for _, cert := range c.certs {
		public, canCompare := cert.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		i := slices.IndexFunc(c.keys, func(key crypto.Signer) bool { return canCompare && public.Equal(key.Public()) })
		if i < 0 {
			continue
		}
		if leaf != nil {
			return nil, nil, errors.New("several certificates have their private key here; upload one at a time")
		}
		leaf = cert
		key = c.keys[i]
	}
	switch {
	case len(c.certs) == 0:
		err = errors.New("no certificate found; pass the file from your CA, such as fullchain.pem, and not the signing request")
	case len(c.keys) == 0:
		err = errors.New("no private key found; pass its file after the chain, such as privkey.pem")
	case leaf == nil && !slices.ContainsFunc(c.certs, func(cert *x509.Certificate) bool { return len(cert.DNSNames) > 0 || !cert.IsCA }):
		err = errors.New("the chain has only certificates of CAs; pass the file that also has the site's, such as fullchain.pem")
	case leaf == nil:
		err = errors.New("the private key does not match the certificate; pass the key that it was requested with")
	}
	return leaf, key, err
}

// chainOf returns the leaf and then the candidates that lead to it. A CA that is cross-signed has several.
func chainOf(leaf *x509.Certificate, candidates []*x509.Certificate) []*x509.Certificate {
	chain := []*x509.Certificate{leaf}
	for i := 0; i < len(chain); i++ {
		for _, cert := range https.IssuersOf(chain[i], candidates) {
			if !slices.Contains(chain, cert) {
				chain = append(chain, cert)
			}
		}
	}
	return chain
}

func checkLeaf(leaf *x509.Certificate, now time.Time) error {
	isForServers := func(usage x509.ExtKeyUsage) bool {
		return usage == x509.ExtKeyUsageServerAuth || usage == x509.ExtKeyUsageAny
	}
	switch {
	case len(https.NamesOf(leaf)) == 0:
		return errors.New("the certificate has no DNS names; browsers ignore the common name, so get one with subject alternative names")
	case !now.Before(leaf.NotAfter):
		return fmt.Errorf("the certificate expired at %s; get a new one", moment(leaf.NotAfter))
	case !isValid(leaf, now):
		return fmt.Errorf("the certificate is not valid before %s; upload it then, or check the nodes' clocks", moment(leaf.NotBefore))
	case len(leaf.ExtKeyUsage) > 0 && !slices.ContainsFunc(leaf.ExtKeyUsage, isForServers):
		return errors.New("the certificate is not for servers; get one with the extended key usage serverAuth")
	}
	return nil
}

// checkStrength refuses what browsers refuse, or OpenSSL at its usual security level.
func checkStrength(chain []*x509.Certificate) error {
	weakSignatures := []x509.SignatureAlgorithm{x509.MD5WithRSA, x509.SHA1WithRSA, x509.ECDSAWithSHA1}
	for i, cert := range chain {
		rsaKey, isRSA := cert.PublicKey.(*rsa.PublicKey)
		ecKey, isECDSA := cert.PublicKey.(*ecdsa.PublicKey)
		switch {
		case isRSA && rsaKey.N.BitLen() < 2048, isECDSA && ecKey.Params().BitSize < 256:
			return fmt.Errorf("the key of %q is too weak; %s", cert.Subject, keyRemedy)
		case i == 0 && !isRSA && !isECDSA:
			return fmt.Errorf("browsers do not accept %s keys; %s", cert.PublicKeyAlgorithm, keyRemedy)
		case slices.Contains(weakSignatures, cert.SignatureAlgorithm) && !https.IsSelfSigned(cert):
			return fmt.Errorf("%q is signed with %s, which is too weak; ask your CA for SHA-256", cert.Subject, cert.SignatureAlgorithm)
		}
	}
	return nil
}

func isValid(cert *x509.Certificate, now time.Time) bool {
	return https.Validity{Start: cert.NotBefore, End: cert.NotAfter}.Contains(now)
}
