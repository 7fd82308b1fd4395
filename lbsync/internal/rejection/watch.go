package rejection

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"rollcall/internal/base/sleep"
)

// pollsPerRepeat is how many polls pass until a rejected configuration is checked again unchanged. The cure may be elsewhere, as in DNS.
const pollsPerRepeat = 6

// Files are the operator's files of a load balancer. The functions may run at the same time as the driver.
type Files struct {
	// List returns their paths, and the directories in which the load balancer looks for more.
	List func() []string
	// Check has the load balancer check its whole configuration as it is on the disk.
	Check func(context.Context) error
}

// A Watch has the operator's files checked when they change, so that a typo is known before the next drain or boot.
type Watch struct {
	Files
	// Own is lbsync's file, and IsReady reports whether that has been written.
	Own     string
	IsReady func() bool
	// Publish gets the result of each check.
	Publish func(Place, error)
}

// Run polls the files until ctx ends.
func (w Watch) Run(ctx context.Context, interval time.Duration) {
	var paths []string
	var rejected Place
	checked := "never"
	for polls := 1; sleep.For(ctx, interval); polls++ {
		isRepeatDue := rejected != Place{} && polls%pollsPerRepeat == 0
		if !w.IsReady() || stamps(paths) == checked && !isRepeatDue {
			continue
		}
		paths = w.List()
		checked = stamps(paths)
		err := w.Check(ctx)
		if ctx.Err() != nil {
			return
		}
		rejected = w.Find(err, w.Own)
		w.Publish(rejected, err)
	}
}

// stamps returns a text that changes with the files. Of a directory only the visible names count, because lbsync writes its file into one.
func stamps(paths []string) string {
	var out strings.Builder
	for _, path := range paths {
		info, err := os.Stat(path)
		switch {
		case err != nil:
			fmt.Fprintln(&out, err)
		case info.IsDir():
			entries, _ := os.ReadDir(path) // The load balancer says what is wrong with it.
			for _, e := range entries {
				if !strings.HasPrefix(e.Name(), ".") {
					fmt.Fprintln(&out, e.Name())
				}
			}
		default:
			fmt.Fprintln(&out, info.Size(), info.ModTime().UnixNano(), info.Mode())
		}
	}
	return out.String()
}
