package tlsfiles

import (
	"net/http"
	"time"
)

// Recheck returns an error if the client certificate of a request in progress has expired, or its CA has been removed.
func (k *Keeper) Recheck(r *http.Request) error {
	if k == nil || k.cfg.ClientCA == "" {
		return nil
	}
	return k.admit(r, time.Now())
}
