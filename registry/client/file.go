package client

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"os"
)

// maxFile is the size in bytes of the largest token, certificate or key file.
const maxFile = 4 << 20

// readFile reads such a file. It stands in for internal/base/smallfile, because this package imports no other of the module.
func readFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	content, err := io.ReadAll(io.LimitReader(file, maxFile+1))
	if len(content) > maxFile {
		return nil, fmt.Errorf("%s: the file is larger than the limit of %d MiB; is it the right file?", path, maxFile>>20)
	}
	return content, err
}

// readKeyPair is [tls.LoadX509KeyPair] with the size limit.
func readKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, certErr := readFile(certFile)
	key, keyErr := readFile(keyFile)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
