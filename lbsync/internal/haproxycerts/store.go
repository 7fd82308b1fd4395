package haproxycerts

import (
	"context"
	"crypto/sha1" //nolint:gosec // HAProxy shows no other fingerprint.
	"encoding/pem"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/haproxyapi"
)

// denied begins the reply to a command that needs a higher level.
const denied = "Permission denied"

// A store has the commands for a worker's certificates from one directory.
type store struct {
	round *haproxyapi.Round
	dir   string
	// hasDirectory is true if a bind line takes the whole directory.
	hasDirectory bool
	// stored are the paths that the worker has in memory, and listed are those that it serves as the directory's.
	stored, listed map[string]bool
	// operators are the paths of its certificates from elsewhere.
	operators []string
	// transaction is the path of a change that is not committed. A worker has at most one.
	transaction string
}

func readStore(ctx context.Context, r *haproxyapi.Round, dir string) (*store, error) {
	all, err := ask(ctx, r, "show ssl cert")
	if err != nil {
		return nil, err
	}
	list, err := ask(ctx, r, "show ssl crt-list "+dir)
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(all, denied) || strings.HasPrefix(list, denied) {
		return nil, errors.New(`HAProxy's runtime socket denies commands for certificates; give it "level admin"`)
	}
	st := &store{round: r, dir: dir, hasDirectory: strings.HasPrefix(list, "# "), stored: pathsIn(all, dir), listed: pathsIn(list, dir)}
	st.operators = pathsOutside(all, dir)
	if rest, isOpen := strings.CutPrefix(all, "# transaction\n*"); isOpen {
		st.transaction, _, _ = strings.Cut(rest, "\n")
	}
	return st, nil
}

func pathsIn(listing, dir string) map[string]bool {
	paths := map[string]bool{}
	for word := range strings.FieldsSeq(listing) {
		if filepath.Dir(word) == dir && haproxyapi.CheckCommand(word) == nil {
			paths[word] = true
		}
	}
	return paths
}

// pathsOutside leaves out the comments of "show ssl cert", and its transaction.
func pathsOutside(listing, dir string) (paths []string) {
	for path := range strings.SplitSeq(listing, "\n") {
		isFile := path != "" && path[0] != '#' && path[0] != '*'
		if isFile && filepath.Dir(path) != dir {
			paths = append(paths, path)
		}
	}
	return paths
}

// serves reports whether a bind line uses a path.
func (s *store) serves(path string) bool { return s.listed[path] || s.stored[path] && !s.hasDirectory }

// has reports whether the worker shows a file's leaf, and as many intermediate certificates.
func (s *store) has(ctx context.Context, f certs.File) (bool, error) {
	reply, err := ask(ctx, s.round, "show ssl cert "+f.Path)
	fingerprint := fmt.Sprintf("%X", sha1.Sum(f.Chain[0].Raw))                          //nolint:gosec // See the import.
	isCompleted := haproxyapi.Field(reply, "Chain Filename") != "" && len(f.Chain) == 1 // by issuers-chain-path
	hasChain := isCompleted || strings.Count(reply, "\nChain Subject:") == len(f.Chain)-1
	return haproxyapi.Field(reply, "SHA1 FingerPrint") == fingerprint && hasChain, err
}

// put adds or replaces a certificate, and reads it back.
func (s *store) put(ctx context.Context, f certs.File) error {
	if !s.stored[f.Path] {
		if err := do(ctx, s.round, "new ssl cert "+f.Path, "New empty certificate store"); err != nil {
			return err
		}
		s.stored[f.Path] = true
	}
	if err := s.commit(ctx, f); err != nil {
		_ = s.abort(ctx, f.Path) // The next Sync finds a transaction that remains.
		return err
	}
	if s.hasDirectory && !s.listed[f.Path] {
		if err := do(ctx, s.round, "add ssl crt-list "+s.dir+" "+f.Path, "Success!"); err != nil {
			return err
		}
		s.listed[f.Path] = true
	}
	has, err := s.has(ctx, f)
	if err == nil && !has {
		return refusal("HAProxy shows another certificate after the update; check whether another program changes " + f.Path)
	}
	return err
}

func (s *store) commit(ctx context.Context, f certs.File) error {
	command, payload := setCommand(f)
	reply, err := s.round.SendPayload(ctx, command, payload)
	if err != nil {
		return err
	}
	if !strings.Contains(reply, "Transaction ") {
		return refusalOf(command, reply)
	}
	return do(ctx, s.round, "commit ssl cert "+f.Path, "Success!")
}

// setCommand has only the file's PEM blocks as its payload, because an empty line would end it.
func setCommand(f certs.File) (command, payload string) {
	var blocks []byte
	for block, rest := pem.Decode(f.PEM); block != nil; block, rest = pem.Decode(rest) {
		block.Headers = nil
		blocks = append(blocks, pem.EncodeToMemory(block)...)
	}
	return "set ssl cert " + f.Path, string(blocks)
}

// abort ends the transaction of a path, if it has one.
func (s *store) abort(ctx context.Context, path string) error {
	_, err := ask(ctx, s.round, "abort ssl cert "+path)
	return err
}

func (s *store) remove(ctx context.Context, path string) error {
	if s.listed[path] {
		if err := do(ctx, s.round, "del ssl crt-list "+s.dir+" "+path, "deleted in"); err != nil {
			return err
		}
	}
	return do(ctx, s.round, "del ssl cert "+path, "deleted!")
}
