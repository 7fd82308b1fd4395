package backup

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rollcall/internal/base/atomicfile"
)

// Names of the backups that --keep makes, in UTC: they sort by time.
const (
	keptPrefix = "rollcall-"
	keptTime   = "20060102T150405Z"
	keptSuffix = ".backup"
)

// partialLife is the age at which nobody writes an incomplete backup any more: nodes and commands give up much earlier.
const partialLife = 24 * time.Hour

// KeptName is the name of a backup that is made at that time, in a directory for [Prune].
func KeptName(at time.Time) string { return keptPrefix + at.UTC().Format(keptTime) + keptSuffix }

// KeptAt returns when a backup of that name was made; ok is false for any other file.
func KeptAt(name string) (at time.Time, ok bool) {
	rest, ok := strings.CutPrefix(name, keptPrefix)
	text, ok2 := strings.CutSuffix(rest, keptSuffix)
	at, err := time.Parse(keptTime, text)
	return at, ok && ok2 && err == nil && KeptName(at) == name
}

// Prune removes the oldest backups of a directory until there are keep of them. It also removes what interrupted runs have left. It
// never removes the one that was just made, even if the clock was set back. It returns how many backups it has removed.
func Prune(dir, made string, keep int, now time.Time) (removed int, err error) {
	files, err := os.ReadDir(dir)
	if err != nil {
		return 0, err
	}
	var others []string
	for _, f := range files {
		name := f.Name()
		if at, ok := KeptAt(strings.TrimSuffix(name, atomicfile.Partial)); ok && name != made {
			if !strings.HasSuffix(name, atomicfile.Partial) {
				others = append(others, name)
			} else if now.Sub(at) > partialLife {
				err = errors.Join(err, os.Remove(filepath.Join(dir, name)))
			}
		}
	}
	slices.Sort(others)
	for _, name := range others[:max(len(others)-(keep-1), 0)] {
		if failed := os.Remove(filepath.Join(dir, name)); failed != nil {
			err = errors.Join(err, failed)
		} else {
			removed++
		}
	}
	return removed, err
}
