// Package nginxconf reads a configuration of nginx, with all files that it includes, as a tree of directives. Finding faults in it is left
// to nginx, except those at which nginx crashes or hangs.
package nginxconf

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/internal/base/smallfile"
)

// ErrEndless is wrapped by the errors for a configuration that cannot be read to its end.
var ErrEndless = errors.New("nginx cannot finish reading its configuration")

// A File is one file of a configuration.
type File struct {
	Path, Text string
	Mode       fs.FileMode
}

// A Directive is one of nginx's, with its place. A whole file is a directive with an empty name. Each inclusion of a file has directives of
// its own.
type Directive struct {
	// Words are the name and the arguments without quotes. Written are the same as the file has them.
	Words, Written []string
	// Block has the directives between braces or, for an include, the files.
	Block []*Directive
	File  *File
	// Start is the first byte, and End the one after the last.
	Start, End int
}

// Name returns the first word.
func (d *Directive) Name() string { return d.Words[0] }

// Line returns a directive without a block on one line, without comments.
func (d *Directive) Line() string { return strings.Join(d.Written, " ") + ";" }

// IsInclude reports whether the directive includes files.
func (d *Directive) IsInclude() bool { return d.Name() == "include" && len(d.Words) == 2 }

// Inside returns the directives of the block, with those of included files in their places.
func (d *Directive) Inside() (found []*Directive) {
	for _, one := range d.Block {
		if !one.IsInclude() {
			found = append(found, one)
			continue
		}
		for _, file := range one.Block {
			found = append(found, file.Inside()...)
		}
	}
	return found
}

// Find returns those of [Directive.Inside] that have a name.
func (d *Directive) Find(name string) []*Directive {
	return slices.DeleteFunc(d.Inside(), func(one *Directive) bool { return one.Name() != name })
}

// All returns d and each directive below it.
func (d *Directive) All() []*Directive {
	found := []*Directive{d}
	for _, one := range d.Block {
		found = append(found, one.All()...)
	}
	return found
}

// A Config is a whole configuration.
type Config struct {
	// Main is the main file.
	Main *Directive
	// Files has each file once.
	Files []*File
	// Directories are those that include patterns search.
	Directories []string
	// Unread is true if nginx may read more than this: a file or a directory could not be read, or the configuration has no end.
	Unread bool
	// LacksDirectory is true if one of Directories does not exist. An nginx in a container may have it.
	LacksDirectory bool

	byPath    map[string]*File
	byPattern map[string][]string
	dir       string
	wanted    func(path string) bool // see [ReadSome]; nil for [Read]
	// inclusions counts the files that have been read, and size their bytes.
	inclusions, size int
}

// Listeners returns the addresses of all listen directives.
func (c *Config) Listeners() (addrs []string) {
	for _, d := range c.Main.All() {
		if d.Name() == "listen" && len(d.Words) > 1 {
			addrs = append(addrs, d.Words[1])
		}
	}
	return addrs
}

// These limits end files that include each other many times over.
const (
	maxInclusions = 100_000
	maxSize       = smallfile.BalancerLimit
)

// Read reads the main file and all that it includes.
func Read(path string) (c *Config, err error) { return read(path, nil) }

// ReadSome is [Read], but files are empty if they are not wanted or cannot be read.
func ReadSome(path string, wanted func(path string) bool) *Config {
	c, _ := read(path, wanted) // Unread stands for the errors.
	return c
}

func read(path string, wanted func(path string) bool) (c *Config, err error) {
	c = &Config{byPath: map[string]*File{}, byPattern: map[string][]string{}, dir: filepath.Dir(path), wanted: wanted}
	c.Main, err = c.readOrSkip(path, nil)
	return c, err
}

// readOrSkip reads a file. For [ReadSome], it returns an empty one instead of an error.
func (c *Config) readOrSkip(path string, above []string) (*Directive, error) {
	if c.wanted == nil {
		return c.read(path, above)
	}
	if c.wanted(path) {
		if whole, err := c.read(path, above); err == nil {
			return whole, nil
		}
		c.Unread = true
	}
	return parse(&File{Path: path})
}

// read reads a file. Above are the files that lead to it.
func (c *Config) read(path string, above []string) (*Directive, error) {
	if i := slices.Index(above, path); i >= 0 {
		return nil, fmt.Errorf("%w: include loop: %s includes %s. Remove one of these include lines, or narrow its pattern",
			ErrEndless, path, strings.Join(slices.Concat(above[i+1:], []string{path}), ", which includes "))
	}
	file, err := c.file(path)
	if err != nil {
		return nil, err
	}
	c.inclusions, c.size = c.inclusions+1, c.size+len(file.Text)
	if c.isTooLarge() {
		return nil, fmt.Errorf("%w: at %s, it has included more than %d files or %d MiB", ErrEndless, path, maxInclusions, maxSize>>20)
	}
	whole, err := parse(file)
	if err != nil {
		return nil, err
	}
	for _, d := range whole.All() {
		if d.IsInclude() {
			if d.Block, err = c.include(d, append(slices.Clip(above), path)); err != nil {
				return nil, err
			}
		}
	}
	return whole, nil
}

func (c *Config) isTooLarge() bool { return c.inclusions > maxInclusions || c.size > maxSize }

func (c *Config) file(path string) (*File, error) {
	if file := c.byPath[path]; file != nil {
		return file, nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	var text []byte
	switch {
	case info.Mode()&fs.ModeNamedPipe != 0:
		return nil, fmt.Errorf("%w: %s is a named pipe. Include a file instead", ErrEndless, path)
	case info.Size() > maxSize:
		return nil, fmt.Errorf("%w: %s is larger than %d MiB", ErrEndless, path, maxSize>>20)
	case info.Mode().IsRegular(): // To nginx, a device is an empty file.
		if text, err = os.ReadFile(path); err != nil {
			return nil, err
		}
	}
	file := &File{Path: path, Text: string(text), Mode: info.Mode().Perm()}
	c.byPath[path], c.Files = file, append(c.Files, file)
	return file, nil
}

// include reads the files of an include directive.
func (c *Config) include(d *Directive, above []string) (files []*Directive, err error) {
	paths, known := c.byPattern[d.Words[1]]
	if !known {
		paths, _ = filepath.Glob(c.pattern(d)) // nginx says what is wrong with the pattern.
		paths = slices.DeleteFunc(paths, func(path string) bool { return !c.Includes(d, path) })
		c.byPattern[d.Words[1]] = paths
		if pattern := c.pattern(d); hasWildcard(pattern) {
			c.checkDirectories(filepath.Dir(pattern))
		} else if len(paths) == 0 && c.wanted != nil && c.wanted(pattern) {
			c.Unread = true
		}
	}
	for _, path := range paths {
		file, err := c.readOrSkip(path, above)
		if err != nil || c.isTooLarge() {
			return nil, err
		}
		files = append(files, file)
	}
	return files, nil
}

func hasWildcard(pattern string) bool { return strings.ContainsAny(pattern, "*?[") }

// checkDirectories records whether those of a pattern can be listed. [filepath.Glob] ignores the errors.
func (c *Config) checkDirectories(pattern string) {
	dirs := []string{pattern}
	if hasWildcard(pattern) {
		c.checkDirectories(filepath.Dir(pattern))
		dirs, _ = filepath.Glob(pattern) // nginx says what is wrong with the pattern.
	}
	c.Directories = append(c.Directories, dirs...)
	for _, dir := range dirs {
		_, err := os.ReadDir(dir)
		c.Unread, c.LacksDirectory = c.Unread || errors.Is(err, fs.ErrPermission), c.LacksDirectory || errors.Is(err, fs.ErrNotExist)
	}
}

func (c *Config) pattern(include *Directive) string {
	pattern := strings.ReplaceAll(include.Words[1], "[!", "[^")
	if filepath.IsAbs(pattern) {
		return filepath.Clean(pattern)
	}
	return filepath.Join(c.dir, pattern)
}

// Includes reports whether a directive includes the file at path, or would if the file existed. Wildcards do not match hidden files.
func (c *Config) Includes(d *Directive, path string) bool {
	if !d.IsInclude() {
		return false
	}
	pattern := c.pattern(d)
	matches, _ := filepath.Match(pattern, path) // As above.
	return matches && strings.Count(path, "/.") == strings.Count(pattern, "/.")
}
