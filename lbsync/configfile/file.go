// Package configfile keeps one file of a balancer: the text in place and whose it is, the last text that worked, and the candidate that the
// balancer checks before it gets in place. It knows nothing of the running balancer.
package configfile

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"regexp"
	"slices"

	"rollcall/internal/base/stall"
	"rollcall/internal/model/pool"
)

// Options say which file to keep, and how.
type Options struct {
	Path string
	// StateDir is the directory for what has to outlive a restart; empty: beside the file.
	StateDir string
	// Adopt tells whether a file that lbsync did not write may be replaced.
	Adopt bool
	// Signature matches the files that lbsync has made, and no others; nil if they have none.
	Signature *regexp.Regexp
	// Check has the balancer check the file at a path.
	Check func(ctx context.Context, path string) error
	// Render makes the text for saved pools again. It returns nil if it cannot.
	Render func(saved map[string]SavedPool) []byte
	Log    *slog.Logger
}

// A File is one file in its versions. Only one goroutine uses it at a time.
type File struct {
	conf     Options
	disk     diskFile
	state    stateDir
	inPlace  []byte // nil: there is no file
	readErr  error  // why it could not be read
	lastGood []byte // the last text known to work, or found at the start; nil: none
	staged   []byte // the text of the latest candidate
	made     []madeText
	encoder  poolEncoder
}

// A madeText is a text with the pools that it was made of.
type madeText struct {
	text  []byte
	pools []pool.Pool
}

// Open returns the file at a path. It changes nothing.
func Open(o Options) *File {
	f := &File{conf: o, disk: openDisk(o.Path)}
	f.state = openState(o.StateDir, f.disk)
	f.disk = f.disk.inPlace(filepath.Dir(f.state.pools.path))
	return f
}

// Start locks the file against other lbsyncs, finishes what a crash has interrupted, and loads as [File.Load] does.
func (f *File) Start() (saved map[string]SavedPool, release func(), err error) {
	release, err = f.disk.lock()
	if err != nil {
		return nil, nil, err
	}
	if f.disk.isInPlace() {
		var finished bool
		err := stall.Do(f.disk.path, opReplace, func() (err error) {
			finished, err = f.disk.finish()
			return err
		})
		if err != nil {
			f.conf.Log.Warn("failed to write the file in place", "error", err)
		} else if finished {
			f.conf.Log.Info("recovered a partially written file")
		}
	}
	saved = f.Load()
	if len(f.inPlace) > 0 {
		if err := f.recordOwner(nil, f.inPlace); err != nil {
			f.conf.Log.Warn("failed to record ownership of the file", "error", err)
		}
	}
	return saved, release, nil
}

// Load reads the file, and what an earlier run has saved: the pools by name, and the last good text.
func (f *File) Load() map[string]SavedPool {
	if f.inPlace, f.readErr = f.disk.read(); f.readErr != nil {
		f.conf.Log.Warn("failed to read configuration file", "error", f.readErr)
	}
	if len(bytes.TrimSpace(f.inPlace)) > 0 { // HAProxy loads an empty file and serves nothing.
		f.lastGood = f.inPlace
	}
	saved, err := f.state.load()
	if err != nil {
		f.conf.Log.Warn("failed to load saved pools", "error", err)
	}
	if saved.file != nil {
		f.lastGood = saved.file
	}
	return saved.pools
}

// Read reads the text in place. That fails while a stalled disk may still replace it.
func (f *File) Read() {
	if err := stall.Overdue(f.disk.path, opReplace); err != nil {
		f.inPlace, f.readErr = nil, err
		return
	}
	f.inPlace, f.readErr = f.disk.reread(f.inPlace)
}

const opReplace = "replace"

// replace calls a function that puts a text in place, or removes the file for nil.
func (f *File) replace(text []byte, write func() error) error {
	err := stall.Do(f.disk.path, opReplace, write)
	if err == nil {
		f.inPlace = text
	} else if errors.Is(err, stall.ErrStalled) {
		f.Read()
	}
	return err
}

// Path returns where the file is. If its name is a symbolic link, that is where it leads.
func (f *File) Path() string { return f.disk.path }

// Text returns the text in place as it was read or written last; nil if there is no file.
func (f *File) Text() []byte { return f.inPlace }

// Err says why the file could not be read.
func (f *File) Err() error { return f.readErr }

// Has tells whether a text is in place.
func (f *File) Has(text []byte) bool { return bytes.Equal(f.inPlace, text) }

// LastGood returns the last text that worked; nil if there is none.
func (f *File) LastGood() []byte { return f.lastGood }

// Is tells whether both are the same file on the disk.
func (f *File) Is(other *File) bool { return f.disk == other.disk }

// Succeed takes over of which pools the texts were made that another File of the same path has had.
func (f *File) Succeed(former *File) { f.made = former.made }

// ForgetPools is for a change of the services: the pools of earlier texts no longer match them.
func (f *File) ForgetPools() { f.made = nil }

// Put puts a candidate in the file's place. If that fails, the candidate is gone.
func (f *File) Put(c *Candidate) error {
	path, err := c.path, f.prepareReplace(c.Text)
	if err == nil {
		err = f.replace(c.Text, func() error { return f.disk.replace(path) })
	}
	if err != nil {
		c.Remove()
	}
	return err
}

// Accept records that the text in place works.
func (f *File) Accept() { f.lastGood = f.inPlace }

// Save accepts the text in place, and saves it with the pools that it was made of, for restarts. The caller must not change their hosts afterwards.
func (f *File) Save(pools map[string]SavedPool) error {
	f.Accept()
	err := f.state.save(f.encoder.encode(pools), f.inPlace)
	if err != nil {
		f.encoder.text = nil // A stalled disk still needs it.
	}
	return err
}

// Undo puts the last good text back, or removes the file if there is none.
func (f *File) Undo() error {
	if f.lastGood == nil {
		return f.replace(nil, f.disk.remove)
	}
	return f.Restore()
}

// Restore puts the last good text back, if there is one.
func (f *File) Restore() error {
	if f.lastGood == nil || f.Has(f.lastGood) {
		return nil
	}
	text := f.lastGood
	return f.replace(text, func() error { return f.disk.write(text) })
}

// Remember keeps the pools of a text that is in place, or about to get there, and forgets those of texts that will not come back.
func (f *File) Remember(text []byte, pools []pool.Pool) {
	f.made = slices.DeleteFunc(f.made, func(m madeText) bool {
		mayComeBack := f.Has(m.text) || bytes.Equal(m.text, f.lastGood) || bytes.Equal(m.text, f.staged)
		return !mayComeBack || bytes.Equal(m.text, text)
	})
	f.made = append(f.made, madeText{text, pools})
}

// PoolsOf returns the pools that a text was made of. They are not known when lbsync has not made it since it started.
func (f *File) PoolsOf(text []byte) (pools []pool.Pool, known bool) {
	for _, m := range f.made {
		if bytes.Equal(m.text, text) {
			return m.pools, true
		}
	}
	return nil, text == nil
}
