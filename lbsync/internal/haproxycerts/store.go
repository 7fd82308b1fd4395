package haproxycerts

import (
	"crypto/sha1" //nolint:gosec // HAProxy shows no other fingerprint.
	"encoding/pem"
	"fmt"
	"path/filepath"
	"strings"

	"rollcall/lbsync/internal/certs"
)

// A store has the commands for a worker's certificates from one directory.
type store struct {
	*session
	dir string
	// hasDirectory is true if a bind line takes the whole directory.
	hasDirectory bool
	// stored are the paths that the worker has in memory, and listed are those that it serves as the directory's.
	stored, listed map[string]bool
	// transaction is the path of a change that is not committed. A worker has at most one.
	transaction string
}

func readStore(s *session, dir string) (*store, error) {
	all, err := s.ask("show ssl cert")
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(all, "Permission denied") {
		return nil, refusalOf("show ssl cert", all)
	}
	list, err := s.ask("show ssl crt-list " + dir)
	if err != nil {
		return nil, err
	}
	st := &store{session: s, dir: dir, hasDirectory: strings.HasPrefix(list, "# "), stored: pathsIn(all, dir), listed: pathsIn(list, dir)}
	if rest, isOpen := strings.CutPrefix(all, "# transaction\n*"); isOpen {
		st.transaction, _, _ = strings.Cut(rest, "\n")
	}
	return st, nil
}

func pathsIn(listing, dir string) map[string]bool {
	paths := map[string]bool{}
	for word := range strings.FieldsSeq(listing) {
		if filepath.Dir(word) == dir && !strings.ContainsAny(word, `;\`) {
			paths[word] = true
		}
	}
	return paths
}

// serves reports whether a bind line uses a path.
func (s *store) serves(path string) bool { return s.listed[path] || s.stored[path] && !s.hasDirectory }

// has reports whether the worker shows a file's leaf, and as many intermediate certificates.
func (s *store) has(f certs.File) (bool, error) {
	reply, err := s.ask("show ssl cert " + f.Path)
	fingerprint := fmt.Sprintf("%X", sha1.Sum(f.Chain[0].Raw))               //nolint:gosec // See the import.
	isCompleted := field(reply, "Chain Filename") != "" && len(f.Chain) == 1 // by issuers-chain-path
	hasChain := isCompleted || strings.Count(reply, "\nChain Subject:") == len(f.Chain)-1
	return field(reply, "SHA1 FingerPrint") == fingerprint && hasChain, err
}

// put adds or replaces a certificate, and reads it back.
func (s *store) put(f certs.File) error {
	if !s.stored[f.Path] {
		if err := s.do("new ssl cert "+f.Path, "New empty certificate store"); err != nil {
			return err
		}
	}
	if err := s.commit(f); err != nil {
		_ = s.abort(f.Path) // The next Sync finds a transaction that remains.
		return err
	}
	if s.hasDirectory && !s.listed[f.Path] {
		if err := s.do("add ssl crt-list "+s.dir+" "+f.Path, "Success!"); err != nil {
			return err
		}
		s.listed[f.Path] = true
	}
	has, err := s.has(f)
	if err == nil && !has {
		return refusal("HAProxy shows another certificate after the update; check whether another program changes " + f.Path)
	}
	return err
}

func (s *store) commit(f certs.File) error {
	if err := s.do(setCommand(f), "Transaction "); err != nil {
		return err
	}
	return s.do("commit ssl cert "+f.Path, "Success!")
}

// setCommand has only the file's PEM blocks as its payload, because an empty line would end it.
func setCommand(f certs.File) string {
	command := []byte("set ssl cert " + f.Path + " <<\n")
	for block, rest := pem.Decode(f.PEM); block != nil; block, rest = pem.Decode(rest) {
		block.Headers = nil
		command = append(command, pem.EncodeToMemory(block)...)
	}
	return string(command)
}

// abort ends the transaction of a path, if it has one.
func (s *store) abort(path string) error {
	_, err := s.ask("abort ssl cert " + path)
	return err
}

func (s *store) remove(path string) error {
	if s.listed[path] {
		if err := s.do("del ssl crt-list "+s.dir+" "+path, "deleted in"); err != nil {
			return err
		}
	}
	return s.do("del ssl cert "+path, "deleted!")
}
