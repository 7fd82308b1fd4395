package lbsync

import (
	"testing"
	"testing/synctest"
	"time"

	"rollcall/lbsync/follow"
)

// A slow service would lose its servers if these are only in the file. One that never answers must not stop the others for good.
func TestLostStateWaitsLongerForSlowServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := wanted{services: make([]*follow.Service, 2), savedIsBehind: true}
		for _, want := range []bool{false, false, true} {
			if got := w.mayStart(1, 5*time.Second); got != want {
				t.Errorf("after %v: starts %v", time.Since(w.firstKnownAt), got)
			}
			time.Sleep(30 * time.Second)
		}
	})
}
