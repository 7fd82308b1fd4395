package haproxycerts

import (
	"cmp"
	"crypto/x509"
	"slices"
	"strings"

	"rollcall/internal/model/https"
	"rollcall/lbsync/internal/certs"
)

// An orderedFile is one path of a goal. It must be committed after some others.
type orderedFile struct {
	certs.File
	id string
	// names are all that get it.
	names []https.Name
	// after are the paths of the other certificates for names that this one lists, too.
	after []string
}

// servedNames returns those for which HAProxy may serve the file.
func (f *orderedFile) servedNames() (names []https.Name) {
	for _, name := range append(slices.Clone(f.Chain[0].DNSNames), f.Chain[0].Subject.CommonName) {
		names = append(names, https.Name(strings.ToLower(name)))
	}
	return names
}

// byName returns the same value for all names that share a path.
func byName(files []certs.File) map[https.Name]*orderedFile {
	all := make(map[https.Name]*orderedFile, len(files))
	byPath := map[string]*orderedFile{}
	for _, f := range files {
		shared := byPath[f.Path]
		if shared == nil {
			shared = &orderedFile{File: f, id: https.IDOf(f.Chain)}
			byPath[f.Path] = shared
		}
		shared.names = append(shared.names, f.Name)
		all[f.Name] = shared
	}
	return all
}

// inOrder returns each path once, and puts the file that a name gets before the others that list the name. HAProxy ignores the names of
// files: of several certificates with one name and one type of key, it serves the one that was committed first.
func inOrder(files []certs.File) (ordered []orderedFile) {
	owners := byName(files)
	isPlaced := map[string]bool{} // It is false while a file waits for others, which breaks cycles.
	var place func(f *orderedFile)
	place = func(f *orderedFile) {
		if _, isVisited := isPlaced[f.Path]; isVisited {
			return
		}
		isPlaced[f.Path] = false
		for _, name := range f.servedNames() {
			owner, exists := owners[name]
			if !exists || owner.id == f.id {
				continue
			}
			place(owner)
			if isPlaced[owner.Path] {
				f.after = append(f.after, owner.Path)
			}
		}
		isPlaced[f.Path] = true
		ordered = append(ordered, *f)
	}
	for _, f := range files {
		place(owners[f.Name])
	}
	return ordered
}

// noteOutranked explains the RSA certificates that no order helps: HAProxy prefers any ECDSA certificate for a name, even a wildcard.
func noteOutranked(files []orderedFile, refused map[https.Name]string) {
	withECDSA := map[https.Name]https.Name{}
	for _, f := range files {
		if f.Chain[0].PublicKeyAlgorithm == x509.ECDSA {
			for _, name := range https.NamesOf(f.Chain[0]) {
				withECDSA[name] = f.Name
			}
		}
	}
	for _, f := range files {
		for _, name := range f.names {
			other := cmp.Or(withECDSA[name], withECDSA[name.Wildcard()])
			if other != "" && f.Chain[0].PublicKeyAlgorithm == x509.RSA {
				refused[name] = "HAProxy prefers the ECDSA certificate of " + string(other) + " to this RSA one; use one type of key for both"
			}
		}
	}
}
