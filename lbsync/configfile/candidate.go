package configfile

import (
	"context"
	"os"

	"rollcall/internal/base/stall"
	"rollcall/lbsync/config"
)

// A Candidate is a text that the balancer checks before it gets in place, or only to find out whether it is accepted. There is one at a time
// for each file. The zero value is none.
type Candidate struct {
	Text []byte
	// Result is that of a check in the background; nil: none runs.
	Result chan error
	of     diskFile
	path   string
	check  func(ctx context.Context, path string) error
	stop   func() // ends the check in the background early
}

// Stage writes a candidate to the disk.
func (f *File) Stage(text []byte) (Candidate, error) {
	var path string
	err := stall.Do(f.disk.path, "stage", func() (err error) {
		path, err = f.disk.stage(text)
		return err
	})
	if err != nil {
		return Candidate{}, err
	}
	f.staged = text
	return Candidate{Text: text, of: f.disk, path: path, check: f.conf.Check}, nil
}

// Try has the balancer check a text once, and leaves nothing.
func (f *File) Try(ctx context.Context, text []byte) error {
	c, err := f.Stage(text)
	if err != nil {
		return err
	}
	defer c.Remove()
	return f.conf.Check(ctx, c.path)
}

// Check has the balancer check the candidate. A refusal counts if it comes twice in a row: a check may fail for a reason that has nothing to
// do with the file, such as a name that cannot be resolved for a moment.
func (c *Candidate) Check(ctx context.Context) error {
	err := c.check(ctx, c.path)
	if config.Refused(err) {
		err = c.check(ctx, c.path)
	}
	return err
}

// IsChecked tells whether a check runs in the background.
func (c *Candidate) IsChecked() bool { return c.Result != nil }

// CheckLater checks the candidate in the background.
func (c *Candidate) CheckLater(ctx context.Context) {
	answer, checked := make(chan error, 1), *c
	ctx, c.stop = context.WithCancel(ctx)
	c.Result = answer
	go func() { answer <- checked.Check(ctx) }()
}

// Drop ends the check in the background, if one runs, and removes the candidate.
func (c *Candidate) Drop() {
	if !c.IsChecked() {
		return
	}
	c.stop()
	<-c.Result //nolint:errcheck // Nobody wants to know any more.
	c.Result = nil
	c.Remove()
}

// Remove deletes the candidate.
func (c *Candidate) Remove() {
	path := c.path
	_ = stall.Do(c.of.path, "remove", func() error { return os.Remove(path) }) // The next candidate removes what is left.
}
