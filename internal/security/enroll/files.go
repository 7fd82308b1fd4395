package enroll

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/pki"
)

// ReadCert returns the first certificate in a file.
func ReadCert(path string) (*x509.Certificate, error) {
	text, err := smallfile.Read(path)
	if err != nil {
		return nil, err
	}
	certs, err := pki.ParseCerts(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return certs[0], nil
}

// WriteFile replaces a file in a machine's state directory. The file belongs to the directory's owner, also if root writes it.
func WriteFile(path string, content []byte) error {
	dir, err := os.Stat(filepath.Dir(path))
	if err != nil {
		return err
	}
	return atomicfile.Write(path, func(w io.Writer) error {
		owner, hasOwner := dir.Sys().(*syscall.Stat_t)
		if file, ok := w.(*os.File); ok && hasOwner && os.Geteuid() == 0 && owner.Uid != 0 {
			if err := file.Chown(int(owner.Uid), int(owner.Gid)); err != nil {
				return err
			}
		}
		_, err := w.Write(content)
		return err
	})
}

// saveRenewed replaces a certificate, unless the new one is of no use.
func saveRenewed(path string, renewed []byte) error {
	old, err1 := ReadCert(path)
	certs, err2 := pki.ParseCerts(renewed)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	was, _ := pki.IdentityOf(old)
	is, _ := pki.IdentityOf(certs[0])
	if was.ID != is.ID || !slices.Equal(was.Services, is.Services) {
		return nil // A join has replaced the file meanwhile.
	}
	if now := time.Now(); now.Before(certs[0].NotBefore) || now.After(certs[0].NotAfter) {
		return fmt.Errorf("clock skew: the new certificate is valid from %s to %s, but it is %s on this machine",
			stamp(certs[0].NotBefore), stamp(certs[0].NotAfter), stamp(now))
	}
	return WriteFile(path, renewed)
}

// endpointsFile returns the file beside a certificate that lists the URLs of the nodes as of the latest check-in.
func endpointsFile(cert string) string { return filepath.Join(filepath.Dir(cert), "endpoints") }

// retiredFile returns the one that lists the URLs of nodes that have left the cluster, the latest first.
func retiredFile(cert string) string { return filepath.Join(filepath.Dir(cert), "retired") }

// maxRetired is how many of them are kept.
const maxRetired = 256

func readURLs(path string) []string {
	text, _ := smallfile.Read(path) // Without the file, the configured nodes are all.
	return slices.DeleteFunc(strings.Fields(string(text)), func(url string) bool { return !strings.HasPrefix(url, "https://") })
}

// SaveEndpoints saves the URLs of the nodes beside a certificate.
func SaveEndpoints(cert string, urls []string) error {
	urls = slices.Sorted(slices.Values(urls))
	before := readURLs(endpointsFile(cert))
	if slices.Equal(urls, before) {
		return nil
	}
	retired := slices.DeleteFunc(slices.Concat(before, readURLs(retiredFile(cert))), func(url string) bool { return slices.Contains(urls, url) })
	if len(retired) > 0 {
		if err := WriteFile(retiredFile(cert), []byte(strings.Join(retired[:min(len(retired), maxRetired)], "\n")+"\n")); err != nil {
			return err
		}
	}
	return WriteFile(endpointsFile(cert), []byte(strings.Join(urls, "\n")+"\n"))
}

// Endpoints adds to the configured URLs those of the other nodes that a joined machine knows. cert is the path of its certificate.
// Configured nodes that have left the cluster come last: a node that was only stopped has left it too, and may be the first one back.
func Endpoints(cert string, configured []string) []string {
	if _, joined := Joined(cert); !joined {
		return configured
	}
	learned, retired := NetworkOf(cert).Sort(readURLs(endpointsFile(cert))), readURLs(retiredFile(cert))
	present := slices.DeleteFunc(slices.Clone(configured), func(url string) bool { return slices.Contains(retired, url) && !slices.Contains(learned, url) })
	var all []string
	for _, url := range slices.Concat(present, learned, configured) {
		if !slices.Contains(all, url) {
			all = append(all, url)
		}
	}
	return all
}

// maxSeeds is how many addresses of other nodes a node keeps.
const maxSeeds = 16

func seedsFile(cert string) string { return filepath.Join(filepath.Dir(cert), "seeds") }

// Seeds returns the gossip addresses of the nodes that a node has met, the latest first. cert is the path of its certificate.
func Seeds(cert string) []string {
	text, _ := smallfile.Read(seedsFile(cert)) // Without the file it has met none.
	return slices.DeleteFunc(strings.Fields(string(text)), func(address string) bool {
		_, _, err := net.SplitHostPort(address)
		return err != nil
	})
}

// addSeeds keeps those that have left, too: they may only have been stopped before this node.
func addSeeds(cert string, current []string) error {
	known := Seeds(cert)
	current = current[:min(len(current), maxSeeds)]
	if !slices.ContainsFunc(current, func(address string) bool { return !slices.Contains(known, address) }) {
		return nil
	}
	all := slices.Concat(current, slices.DeleteFunc(known, func(address string) bool { return slices.Contains(current, address) }))
	return WriteFile(seedsFile(cert), []byte(strings.Join(all[:min(len(all), maxSeeds)], "\n")+"\n"))
}

// Joined returns the identity in a file, if that holds the certificate of a machine that has joined.
func Joined(path string) (pki.Identity, bool) {
	cert, err := ReadCert(path)
	if err != nil {
		return pki.Identity{}, false
	}
	return pki.IdentityOf(cert)
}

// IsRenewed reports whether a certificate is of the kind that renews itself.
func IsRenewed(cert *x509.Certificate) bool {
	_, ok := pki.IdentityOf(cert)
	return ok
}
