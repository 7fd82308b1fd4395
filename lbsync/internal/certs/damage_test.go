package certs

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"rollcall/internal/model/https"
)

func TestFileThatWasDamagedBeforeTheStartCostsOnlyItsName(t *testing.T) {
	r := newRig(t)
	dir := r.options.Dir
	withoutKey := r.issue("one", "a.test").Stored(https.Origin{}).ChainPEM()
	r.issue("two", "b.test")
	r.settle()
	must(t, os.WriteFile(dir.File("a.test"), withoutKey, 0o600))
	must(t, os.WriteFile(dir.File("operators.test"), withoutKey, 0o600))
	must(t, os.WriteFile(dir.File("empty.test"), nil, 0o600))
	must(t, os.WriteFile(dir.File("named.test"), nil, 0o600))
	r.outlet.named = "named.test.pem"
	r.outlet.goal = Goal{} // The load balancer starts too.
	r.isAway = true
	r.restart()
	r.settle()
	if got := fmt.Sprint(dir.names()); got != "[b.test named.test operators.test]" {
		t.Errorf("the files are %s", got)
	}
	r.isAway = false
	r.want("a.test=one> b.test=two>")
}

// PlayDeletedDirectory expects no second exit if the restart has not helped.
func PlayDeletedDirectory(t *testing.T, disk string, makeReadOnly func(*testing.T, string) (repair func())) {
	t.Helper()
	play(t, "deleted", func(r *rig) {
		r.options.Dir = Dir(disk + "/https")
		r.restart()
		r.settle()
		must(r.t, os.RemoveAll(string(r.options.Dir)))
		began := time.Now()
		r.manager.await(r.t.Context())
		r.manager.await(r.t.Context()) // The load balancer may have ended the first wait.
		if time.Since(began) >= reviewInterval {
			r.t.Error("only the review notices the deletion")
		}
		repair := makeReadOnly(r.t, disk)
		defer repair()
		ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
		defer cancel()
		if r.manager.Run(ctx, nil) == nil {
			r.t.Error("lbsync keeps running without its directory")
		}
		r.restart()
		must(r.t, r.manager.Run(ctx, nil))
	})
}
