package store

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"rollcall/internal/test/bench/measure"
	"rollcall/internal/test/promises"
)

const (
	// markPath is written at the end of a turn, when all servers hold the same: replication may reorder changes, but a
	// server's watch does not. So a watcher that sees the mark has seen all before it.
	markPath = watchedDir + "/mark"
	// markTimeout bounds how far behind a watcher may be at the end of a turn.
	markTimeout = 30 * time.Second
	// agreePause comes before each listing, which would delay the changes that are still under way.
	agreePause = 500 * time.Millisecond
)

// watchChanges watches a directory at all servers but the writer while some work changes it. It returns how long each change
// took to each watcher, and the seconds of processor time of all servers during the work. Afterwards all servers hold the same.
func (b *bench) watchChanges(
	ctx context.Context, c *cluster, dir string, work func() error,
) (lags []time.Duration, cpu float64, err error) {
	if err := c.writeMark(ctx, "mark"); err != nil { // The directory must exist.
		return nil, 0, err
	}
	last := "mark" + strconv.FormatInt(b.stamp(time.Now()), 10)
	var all []*follower
	var group errgroup.Group
	defer func() {
		for _, f := range all {
			_ = f.wire.Close() // They have seen all, or there is another error.
		}
		_ = group.Wait()
	}()
	for _, s := range c.others() {
		f, err := follow(ctx, s, dir)
		if err != nil {
			return nil, 0, err
		}
		all = append(all, f)
		group.Go(func() error { return f.readUntil(b, last) })
	}
	used, err := measure.During(work, c.cpu)
	if err != nil {
		return nil, 0, err
	}
	if err := c.writeLastMark(ctx, last); err != nil {
		return nil, 0, err
	}
	for _, f := range all {
		if err := f.wire.SetDeadline(time.Now().Add(markTimeout)); err != nil {
			return nil, 0, err
		}
	}
	if err := group.Wait(); err != nil {
		return nil, 0, err
	}
	for _, f := range all {
		lags = append(lags, f.lags...)
	}
	return lags, used[0], nil
}

// writeLastMark waits until all servers hold the same, and then writes the mark.
func (c *cluster) writeLastMark(ctx context.Context, mark string) error {
	if err := measure.Pause(ctx, agreePause); err != nil {
		return err
	}
	if err := measure.Until(ctx, agreePause, markTimeout, "wait until all servers agree", func() error { return c.agree(ctx) }); err != nil {
		return err
	}
	return c.writeMark(ctx, mark)
}

func (c *cluster) writeMark(ctx context.Context, mark string) error {
	_, err := c.writer().send(ctx, putRequest(markPath, "value="+mark))
	return err
}

// A follower reads a watch of a directory at one server, in one long answer.
type follower struct {
	server string
	wire   *wire
	lines  *bufio.Reader
	lags   []time.Duration
}

// follow begins a watch once the first mark has arrived. It returns when the server has registered it.
func follow(ctx context.Context, s *server, dir string) (*follower, error) {
	err := measure.Until(ctx, 10*time.Millisecond, markTimeout, "wait for the first entry at "+s.name, func() error {
		_, err := s.send(ctx, getRequest(markPath))
		return err
	})
	if err != nil {
		return nil, err
	}
	w, err := s.dial(ctx)
	if err != nil {
		return nil, err
	}
	if err := w.write(getRequest(dir + "?wait=true&recursive=true&stream=true")); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	resp, err := http.ReadResponse(w.reader, nil) // The head is sent when the watch is registered.
	if err != nil {
		return nil, errors.Join(err, w.Close())
	}
	if resp.StatusCode != http.StatusOK {
		return nil, errors.Join(fmt.Errorf("watch %s: %s", s.name, resp.Status), resp.Body.Close(), w.Close())
	}
	return &follower{server: s.name, wire: w, lines: bufio.NewReaderSize(resp.Body, 64<<10)}, nil
}

// readUntil reads events until it has read the mark. A watch that ends before has lost its place.
func (f *follower) readUntil(b *bench, mark string) error {
	for {
		line, err := f.lines.ReadSlice('\n')
		if err != nil {
			return fmt.Errorf("the watch at %s ended after %d events: %w", f.server, len(f.lags), err)
		}
		if len(line) == 1 {
			continue
		}
		e, err := parseEvent(line)
		switch {
		case err != nil:
			return err
		case e.mark == "":
			f.lags = append(f.lags, time.Duration(b.stamp(time.Now())-e.sent)*time.Microsecond)
		case e.mark == mark:
			return nil
		}
	}
}

// agree makes sure that all servers hold the same, and so that what a watcher did not see was replaced by what it saw.
func (c *cluster) agree(ctx context.Context) error {
	var first promises.Listing
	for i, s := range c.servers {
		a, err := s.ask(ctx, getRequest(allDir+"?recursive=true")) // What this very server holds.
		if err != nil {
			return err
		}
		held := promises.NewListing(s.name, &a, time.Time{}, time.Time{})
		if i == 0 {
			first = held
		}
		if difference := promises.Compare(first, held); difference != "" {
			return errors.New(difference)
		}
	}
	return nil
}
