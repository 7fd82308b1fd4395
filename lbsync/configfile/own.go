package configfile

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"rollcall/internal/base/stall"
)

// ErrForeign is returned for a file that lbsync did not write. lbsync leaves the file and its balancer as they are.
var ErrForeign = errors.New("lbsync did not write this file")

// CheckOwner returns nil if the file may be replaced, and [ErrForeign] if lbsync did not write it. An unreadable file passes if lbsync has
// written it before, so that the running balancer still gets its changes.
func (f *File) CheckOwner() error {
	text, err := f.disk.read()
	switch {
	case err != nil && f.disk.hasRecord():
		return nil
	case err != nil:
		return fmt.Errorf("%w; lbsync cannot determine whether it wrote this file, and leaves it and the load balancer unchanged", err)
	case f.conf.Adopt || f.isOwn(text):
		return nil
	}
	return ErrForeign
}

// prepareReplace is called before a new file is put in place. It keeps a copy of a file that lbsync did not write, and
// records the new file as lbsync's.
func (f *File) prepareReplace(next []byte) error {
	present, err := f.disk.reread(f.inPlace)
	if err != nil {
		return err
	}
	if !f.isOwn(present) {
		var kept string
		err := stall.Do(f.disk.path, "back up", func() (err error) {
			kept, err = f.disk.backUp(present)
			return err
		})
		if err != nil {
			return err
		}
		f.conf.Log.Warn("adopting a file that lbsync did not write; backup copy saved", "copy", kept)
	}
	return f.recordOwner(next, present)
}

// recordOwner records the next file, the present one and the last good one as lbsync's, so that the next start
// recognizes each of them, also after a crash. Where all have a signature, an older record stays. It never records a file
// of somebody else: if its owner puts it back, lbsync refuses it again.
func (f *File) recordOwner(next, present []byte) error {
	ours := [][]byte{next}
	for _, text := range [][]byte{present, f.lastGood} {
		known := slices.ContainsFunc(ours, func(one []byte) bool { return bytes.Equal(one, text) })
		if !known && f.isOwn(text) {
			ours = append(ours, text)
		}
	}
	if f.disk.hasRecord() && !slices.ContainsFunc(ours, func(text []byte) bool { return text != nil && !f.isSigned(text) }) {
		return nil // Their signatures are enough.
	}
	return f.disk.recordHashes(ours...)
}

func (f *File) isSigned(text []byte) bool {
	return f.conf.Signature != nil && f.conf.Signature.Match(text)
}

// isOwn tells whether lbsync wrote a text, or the text is empty.
func (f *File) isOwn(text []byte) bool {
	return len(bytes.TrimSpace(text)) == 0 || f.isSigned(text) || f.disk.hasHashOf(text) || f.disk.wholeOf(text) != nil ||
		f.isFileOfOldVersion(text)
}

// isFileOfOldVersion recognizes a file of an older lbsync, which recorded only the last good file or, without a state
// directory, the last good pools. It looks in both places, because the state directory may be new in lbsync.yaml.
func (f *File) isFileOfOldVersion(text []byte) bool {
	for _, state := range []stateDir{f.state, openState("", f.disk)} {
		saved, err := state.load()
		sameFile := saved.file != nil && bytes.Equal(saved.file, text)
		if err == nil && (sameFile || saved.pools != nil && bytes.Equal(f.conf.Render(saved.pools), text)) { // Nobody else has changed it.
			return true
		}
	}
	return false
}

// recordHashes writes the SHA-256 of each text into a file next to this one, if possible. There it survives the loss or a change of
// the state directory.
func (f diskFile) recordHashes(texts ...[]byte) error {
	var record bytes.Buffer
	for _, text := range texts {
		if text != nil {
			fmt.Fprintf(&record, "%x\n", sha256.Sum256(text))
		}
	}
	if former, err := f.hashFile().read(); err == nil && bytes.Equal(former, record.Bytes()) {
		return nil
	}
	return stall.Do(f.path, "record", func() error { return f.hashFile().write(record.Bytes()) })
}

// hasHashOf tells whether the hash of a text is recorded.
func (f diskFile) hasHashOf(text []byte) bool {
	record, err := f.hashFile().read()
	return err == nil && bytes.Contains(record, fmt.Appendf(nil, "%x\n", sha256.Sum256(text)))
}

// hasRecord tells whether any hashes are recorded.
func (f diskFile) hasRecord() bool {
	record, err := f.hashFile().read()
	return err == nil && len(record) > 0
}

func (f diskFile) hashFile() diskFile { return diskFile{path: f.sibling(".rollcall-written")} }
