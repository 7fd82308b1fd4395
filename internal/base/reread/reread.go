// Package reread uses files again when they have changed, and keeps what they held before while that cannot be used. It reads the files each
// time, so it does not matter how they are replaced.
package reread

import (
	"sync/atomic"

	"rollcall/internal/base/smallfile"
)

// Files are some files that belong together. C is what they hold.
type Files[C comparable] struct {
	// Read reads the files.
	Read func() (C, error)
	// Use puts new contents in force, or returns why it cannot.
	Use func(C) error
	// Log gets each reason why the former contents stay, once.
	Log func(error)
	// Wary has contents used only if two reads in a row find them: half of the file would do, too, and mean something else.
	Wary bool

	seen, judged found[C]
	failures     atomic.Uint64
	unusable     atomic.Bool
}

// found is what a read has found.
type found[C comparable] struct {
	contents C
	err      string
}

// Begin notes the contents that are in use.
func (f *Files[C]) Begin(used C) { f.judged = found[C]{contents: used} }

// Reread reads the files and uses what is new. If that cannot be used, the next read tells whether the files were just being replaced: only
// then is it logged. With now it is logged at once.
func (f *Files[C]) Reread(now bool) {
	contents, err := f.Read()
	latest := found[C]{contents: contents}
	if err != nil {
		latest.err = err.Error()
	}
	settled := now || latest == f.seen
	f.seen = latest
	if latest == f.judged || f.Wary && !settled {
		return
	}
	if err == nil {
		err = f.Use(contents)
	}
	if err != nil && !settled {
		return
	}
	f.judged = latest
	f.unusable.Store(err != nil)
	if err != nil {
		f.failures.Add(1)
		f.Log(err)
	}
}

// Failures returns how many times changed files could not be used.
func (f *Files[C]) Failures() uint64 { return f.failures.Load() }

// Unusable tells whether the files cannot be used as they are now.
func (f *Files[C]) Unusable() bool { return f.unusable.Load() }

// Text returns a function that reads a file.
func Text(path string) func() (string, error) {
	return func() (string, error) {
		text, err := smallfile.Read(path)
		return string(text), err
	}
}
