package haproxycerts

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/text"
	"rollcall/lbsync/internal/certs"
)

const (
	// timePerCertificate is ten times what HAProxy takes to load one with OpenSSL 3.0.
	timePerCertificate = 20 * time.Millisecond
	// maxExtraTime keeps a check and a reload that hang well within the time of lbsync's watchdog.
	maxExtraTime = 20 * time.Second
)

// Reloads is what the driver and the outlet, which run in different goroutines, tell each other about reloads.
type Reloads struct {
	last         atomic.Pointer[reload]
	certificates atomic.Int64
}

// ExtraTime returns how much longer a check or a reload may take because it loads the certificates.
func (r *Reloads) ExtraTime() time.Duration {
	return min(time.Duration(r.certificates.Load())*timePerCertificate, maxExtraTime)
}

type reload struct {
	began time.Time
	err   error
}

// Record notes the end of a reload.
func (r *Reloads) Record(began time.Time, err error) { r.last.Store(&reload{began, err}) }

func (r *Reloads) latest() reload { return *cmp.Or(r.last.Load(), &reload{}) }

// A reloader changes an HAProxy without a runtime socket. It records what the latest reload has loaded, so that lbsync's start needs none.
type reloader struct {
	// wanted is the content that has been on the disk since a time, in JSON.
	wanted []byte
	since  time.Time
}

func (r *reloader) apply(h HAProxy, goal certs.Goal, latest reload) (view, error) {
	c := readConfiguration(h.Files())
	v := view{content: c.contentAtStart(goal), config: c, process: h.Process()}
	wanted := []byte(text.MustJSON("HAProxy's certificates", v.content))
	if !bytes.Equal(wanted, r.wanted) {
		r.wanted = wanted
		r.since = time.Now()
	}
	path := filepath.Join(string(goal.Dir), fmt.Sprintf("haproxy-%08x.json", crc32.ChecksumIEEE([]byte(h.Generated))))
	recorded, _ := os.ReadFile(path) // Without a record, nothing counts as loaded.
	isUnused := !v.HasDirectory && len(v.IDs) == 0 && len(v.Tables) == 0
	switch {
	case bytes.Equal(recorded, wanted):
		return v, nil
	case isUnused || latest.began.After(r.since) && latest.err == nil:
		return v, atomicfile.WriteBytes(path, wanted)
	}
	v.content = content{}
	_ = json.Unmarshal(recorded, &v.content) // A damaged record is like none.
	v.reloadReason = "the files for HTTPS have changed, and lbsync.yaml has no runtime_socket"
	return v, nil
}
