package backup

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"strconv"
	"strings"

	"rollcall/registry"
)

var (
	// ErrDamaged is the error for a backup whose content has changed since it was written.
	ErrDamaged = errors.New("the backup is damaged")
	// ErrTruncated is the error for a backup that ends too early.
	ErrTruncated = errors.New("the backup is truncated")
	// ErrNewer is the error for a backup that a newer program has written.
	ErrNewer = errors.New("the backup was made by a newer version of this program")
	// ErrNone is the error for something that is not a backup.
	ErrNone = errors.New("not a backup file")
)

// Verify reads a backup to its end.
func Verify(r io.Reader) (Summary, error) {
	return Read(r, func(registry.Entry) error { return nil })
}

// Read calls visit for each entry of a backup, in the order of [registry.Snapshot.Entries]. It
// fails with one of this package's errors or that of visit. The entries are those of a complete
// and undamaged backup only if Read returns no error.
func Read(r io.Reader, visit func(registry.Entry) error) (Summary, error) {
	b := &reader{r: bufio.NewReader(r), sum: sha256.New(), visit: visit}
	if err := b.start(); err != nil {
		return Summary{}, err
	}
	for {
		switch done, err := b.step(); {
		case errors.Is(err, io.EOF):
			return Summary{}, fmt.Errorf("%w: it ends after %d bytes", ErrTruncated, b.summary.Bytes)
		case err != nil:
			return Summary{}, err
		case done:
			return b.summary, nil
		}
	}
}

// reader reads and checks blocks.
type reader struct {
	r       *bufio.Reader
	sum     hash.Hash // of everything before the current block
	block   bytes.Buffer
	summary Summary
	begun   bool // the header has been read
	visit   func(registry.Entry) error

	last registry.Key   // of the latest entry
	dirs []registry.Key // the directories that lead to it, and the entry itself if it is a directory
}

// start reads the line before the blocks.
func (b *reader) start() error {
	line, err := b.r.ReadSlice('\n')
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, bufio.ErrBufferFull) {
		return err
	}
	if errors.Is(err, io.EOF) && (strings.HasPrefix(magic, string(line)) || strings.HasPrefix(string(line), magic)) {
		return fmt.Errorf("%w: it ends after %d bytes", ErrTruncated, len(line))
	}
	digits, ok := strings.CutPrefix(strings.TrimSuffix(string(line), "\n"), magic)
	version, wrong := strconv.ParseUint(digits, 10, 32)
	switch {
	case err != nil || !ok || wrong != nil || strconv.FormatUint(version, 10) != digits || version == 0:
		return fmt.Errorf("%w: it does not begin with %q and a number", ErrNone, magic)
	case version > Version:
		return fmt.Errorf("%w: it has format %d, and this version supports up to format %d", ErrNewer, version, Version)
	}
	b.took(line)
	return nil
}

func (b *reader) took(p []byte) {
	b.sum.Write(p)
	b.summary.Bytes += int64(len(p))
}

// step reads a block. It returns done after the last one.
func (b *reader) step() (done bool, err error) {
	if err := b.next(); err != nil {
		return false, err
	}
	block := b.block.Bytes()
	f := &fields{b: block[5 : len(block)-4]}
	switch kind := block[4]; {
	case kind == headerBlock && !b.begun:
		b.summary.Header, b.begun = f.header(), true
		err = f.done()
	case kind == entriesBlock && b.begun:
		err = b.entries(f)
	case kind == finalBlock && b.begun:
		done, err = true, b.final(f)
	default:
		err = errMalformed
	}
	b.took(block)
	if errors.Is(err, errMalformed) {
		err = b.damage(err)
	}
	return done, err
}

// damage says where a backup is damaged.
func (b *reader) damage(err error) error {
	return fmt.Errorf("%w: %w (entry %d, before byte %d)", ErrDamaged, err, b.summary.Entries+1, b.summary.Bytes)
}

var errChecksum = errors.New("block checksum mismatch")

// next reads a block with its length and checks its checksum.
func (b *reader) next() error {
	b.block.Reset()
	if _, err := io.CopyN(&b.block, b.r, 4); err != nil {
		return err
	}
	n := binary.LittleEndian.Uint32(b.block.Bytes())
	if n == 0 || n > maxBlock {
		return b.damage(errChecksum)
	}
	if _, err := io.CopyN(&b.block, b.r, int64(n)+4); err != nil {
		return err
	}
	all := b.block.Bytes()
	at := len(all) - 4
	if crc32.Checksum(all[:at], castagnoli) != binary.LittleEndian.Uint32(all[at:]) {
		return b.damage(errChecksum)
	}
	return nil
}

// entries calls visit for the entries of a block.
func (b *reader) entries(f *fields) error {
	for len(f.b) > 0 {
		e := f.entry()
		if f.bad || !b.fits(e) {
			return errMalformed
		}
		if err := b.visit(e); err != nil {
			return err
		}
		b.summary.count(e)
	}
	return nil
}

// fits tells whether an entry is valid at this place: its key follows the one before, its
// directory is there, and its indexes are not above the node's.
func (b *reader) fits(e registry.Entry) bool {
	switch {
	case e.Check() != nil:
		return false
	case b.last != "" && !e.Key.IsAfter(b.last):
		return false
	case e.CreatedIndex > b.summary.Index || e.ModifiedIndex > b.summary.Index:
		return false
	}
	for len(b.dirs) > 0 && !e.Key.IsBelow(b.dirs[len(b.dirs)-1]) {
		b.dirs = b.dirs[:len(b.dirs)-1]
	}
	parent := registry.Root
	if len(b.dirs) > 0 {
		parent = b.dirs[len(b.dirs)-1]
	}
	if e.Key.Parent() != parent {
		return false
	}
	if e.Dir {
		b.dirs = append(b.dirs, e.Key)
	}
	b.last = e.Key
	return true
}

// final compares the last block with what was read, and checks that nothing follows.
func (b *reader) final(f *fields) error {
	b.sum.Sum(b.summary.SHA256[:0])
	if want := b.summary.final(nil); !bytes.Equal(f.take(uint64(len(f.b))), want) {
		return fmt.Errorf("%w: the counts or the checksum in its trailer do not match its content", ErrDamaged)
	}
	switch _, err := b.r.ReadByte(); {
	case err == nil:
		return fmt.Errorf("%w: unexpected data after its end", ErrDamaged)
	case !errors.Is(err, io.EOF):
		return err
	}
	return nil
}
