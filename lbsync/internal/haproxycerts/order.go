package haproxycerts

import (
	"cmp"
	"crypto/x509"
	"slices"
	"strings"

	"rollcall/internal/model/https"
	"rollcall/lbsync/internal/certs"
)

// An orderedFile must be committed after some others.
type orderedFile struct {
	certs.File
	id string
	// after are the paths of the other certificates for names that this one lists, too.
	after []string
}

// inOrder puts each name's own file before the others that list the name. HAProxy ignores the names of files: of several certificates
// with one name and one type of key, it serves the one that was committed first.
func inOrder(files []certs.File) []orderedFile {
	byName := make(map[https.Name]orderedFile, len(files))
	for _, f := range files {
		byName[f.Name] = orderedFile{File: f, id: https.IDOf(f.Chain)}
	}
	ordered := make([]orderedFile, 0, len(files))
	isPlaced := map[https.Name]bool{} // It is false while a file waits for others, which breaks cycles.
	var place func(f orderedFile)
	place = func(f orderedFile) {
		if _, isVisited := isPlaced[f.Name]; isVisited {
			return
		}
		isPlaced[f.Name] = false
		for _, name := range append(slices.Clone(f.Chain[0].DNSNames), f.Chain[0].Subject.CommonName) {
			owner, exists := byName[https.Name(strings.ToLower(name))]
			if !exists || owner.id == f.id {
				continue
			}
			place(owner)
			if isPlaced[owner.Name] {
				f.after = append(f.after, owner.Path)
			}
		}
		isPlaced[f.Name] = true
		ordered = append(ordered, f)
	}
	for _, f := range files {
		place(byName[f.Name])
	}
	return ordered
}

// noteOutranked explains the RSA certificates that no order helps: HAProxy prefers any ECDSA certificate for a name, even a wildcard.
func noteOutranked(files []certs.File, refused map[https.Name]string) {
	withECDSA := map[https.Name]https.Name{}
	for _, f := range files {
		if f.Chain[0].PublicKeyAlgorithm == x509.ECDSA {
			for _, name := range https.NamesOf(f.Chain[0]) {
				withECDSA[name] = f.Name
			}
		}
	}
	for _, f := range files {
		other := cmp.Or(withECDSA[f.Name], withECDSA[f.Name.Wildcard()])
		if other != "" && f.Chain[0].PublicKeyAlgorithm == x509.RSA {
			refused[f.Name] = "HAProxy prefers the ECDSA certificate of " + string(other) + " to this RSA one; use one type of key for both"
		}
	}
}
