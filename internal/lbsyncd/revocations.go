package lbsyncd

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/sleep"
	"rollcall/internal/base/stall"
	"rollcall/internal/security/enroll"
	"rollcall/internal/security/tlsfiles"
	"rollcall/lbsync/follow"
)

const (
	// firstListingWait is how long after the start requests with a certificate wait for the registry's revocations.
	firstListingWait = 2 * time.Second
	// relistPause is the least time between two listings of them.
	relistPause = 500 * time.Millisecond
)

// revocations keep revoked machines from lbsync's port. While the registry does not answer, the last known ones apply, also after a
// restart: other machines still need the feeds and the status then.
type revocations struct {
	log   *slog.Logger
	file  string // empty without a state_dir
	known atomic.Pointer[enroll.Revocations]
	// listed is closed by endWait after the first listing, or after firstListingWait.
	listed  <-chan struct{}
	endWait func()
}

func newRevocations(ctx context.Context, stateDir string, log *slog.Logger) *revocations {
	waiting, endWait := context.WithTimeout(ctx, firstListingWait)
	v := &revocations{log: log, listed: waiting.Done(), endWait: endWait}
	var saved enroll.Revocations
	if stateDir != "" {
		v.file = filepath.Join(stateDir, "revocations")
		text, err := os.ReadFile(v.file)
		if err == nil {
			err = json.Unmarshal(text, &saved)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			log.WarnContext(ctx, "failed to read the saved revocations", "file", v.file, "error", err)
		}
	}
	v.known.Store(&saved)
	return v
}

// protect refuses requests with the certificate of a revoked machine. A nil v refuses none.
func (v *revocations) protect(next http.Handler) http.Handler {
	if v == nil {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if cert, _ := tlsfiles.ClientCertificate(r); cert != nil {
			<-v.listed
			if err := v.known.Load().Check(cert); err != nil {
				w.Header().Set("Connection", "close") // The client's next certificate comes with another connection.
				refuseClient(w, err)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// follow keeps the revocations up to date until ctx ends.
func (v *revocations) follow(ctx context.Context, source follow.Source) {
	for hasFailed := false; ctx.Err() == nil; sleep.For(ctx, relistPause) {
		listing, err := source.List(ctx, enroll.RevocationsDir)
		switch {
		case err == nil:
			v.use(listing)
			_, _ = source.Next(ctx, enroll.RevocationsDir, listing.Index) // A change and a failure both need another listing.
		case !hasFailed && ctx.Err() == nil:
			v.log.WarnContext(ctx, "failed to read revocations; the port refuses only the machines that are known to be revoked", "error", err)
		}
		hasFailed = err != nil
	}
}

// use adds a listing to the recent revocations, and saves them.
func (v *revocations) use(listing follow.Listing) {
	latest := v.known.Load().Recent(time.Now())
	for _, e := range listing.Entries {
		latest[e.Key] = e.Value
	}
	previous := v.known.Swap(&latest)
	v.endWait()
	if v.file == "" || maps.Equal(*previous, latest) {
		return
	}
	err := stall.Save(v.file, func() error {
		_ = os.MkdirAll(filepath.Dir(v.file), 0o755) // The write reports it.
		return atomicfile.Write(v.file, func(w io.Writer) error { return json.NewEncoder(w).Encode(latest) })
	})
	if err != nil {
		v.log.Warn("failed to save the revocations", "file", v.file, "error", err)
	}
}
