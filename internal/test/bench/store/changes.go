package store

import (
	"bytes"
	"fmt"
	"strconv"
	"time"
)

const (
	// changedEntries is how many entries are changed in turn. They are so many that no two connections have the same one under
	// way, and that an entry is not changed again before the others have it.
	changedEntries = 20_000

	allDir = "/v2/keys/bench"
	// watchedDir has one of watchedPart changes. etcd drops a watcher without a word once it has 100 events that were not
	// sent, so that a watch of all that a cluster can take does not live for long there.
	watchedDir  = allDir + "/watched"
	watchedPart = 16
)

// change writes the time to one of many entries, so that a watcher can tell how old it is.
func (b *bench) change(i int) request {
	dir := fmt.Sprintf("%s/d%03d", allDir, i%changedEntries/1000)
	if isWatched(i) {
		dir = watchedDir
	}
	return putRequest(fmt.Sprintf("%s/fe%06d", dir, i%changedEntries), "value="+strconv.FormatInt(b.stamp(time.Now()), 10))
}

func isWatched(i int) bool { return i%watchedPart == 0 }

// stamp counts microseconds since the start of the run, which was a whole second, so that wrk.lua can do the same.
func (b *bench) stamp(t time.Time) int64 { return t.Sub(b.began).Microseconds() }

// An event is what a watcher takes out of a line of a watch: the value that was set.
type event struct {
	sent int64  // a stamp, if it is a change
	mark string // the text, if it is a mark: see markPath
}

var (
	valueStart = []byte(`"value":"`)
	markStart  = []byte("mark")
)

// parseEvent reads a line of a watch. The first value in it is the new one; prevNode comes after it.
func parseEvent(line []byte) (event, error) {
	_, rest, ok := bytes.Cut(line, valueStart)
	end := bytes.IndexByte(rest, '"')
	if !ok || end < 0 || !bytes.HasPrefix(line, []byte(`{"action":"set"`)) {
		return event{}, fmt.Errorf("not a change: %.200s", line)
	}
	value := rest[:end]
	if bytes.HasPrefix(value, markStart) {
		return event{mark: string(value)}, nil
	}
	sent, err := strconv.ParseInt(string(value), 10, 64)
	if err != nil {
		return event{}, fmt.Errorf("not a change: %.200s", line)
	}
	return event{sent: sent}, nil
}
