package certs

import (
	"testing"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
)

func TestIntermediateEndsFirst(t *testing.T) {
	play(t, "in reports and metrics", func(r *rig) {
		end := time.Now().Add(day)
		issuer := trusted.Certify(httpstest.NewCA("issuer"), end)
		r.store(https.IssuedDir, r.pair("cut", issuer, 80*day, "a.test"))
		r.publish("a.test")
		served := r.settle().Sites["a.test"]
		if served.Expires != end.Unix() || served.Overdue > time.Now().Unix() || !r.manager.Served()["a.test"].NotAfter.Equal(end) {
			r.t.Errorf("the report or the metrics have the leaf's dates: %+v", served)
		}
		time.Sleep(2 * day)
		r.restart()
		r.want("a.test=cut>") // Plain HTTP would be a silent downgrade.
	})
	play(t, "and the CA's certificate takes over", func(r *rig) {
		issuer := staging.Certify(httpstest.NewCA("issuer"), time.Now().Add(time.Hour))
		r.issue("issued", "a.test")
		r.store(https.UploadedDir, r.pair("cut", issuer, 80*day, "a.test"))
		r.want("a.test=cut>")
		time.Sleep(time.Hour)
		r.want("a.test=issued>")
	})
}

func TestUploadHandsOverBeforeItsEnd(t *testing.T) {
	play(t, "at the times that it plans", func(r *rig) {
		r.publish("a.test")
		r.upload("own", 11*day, "a.test")
		sleepUntil := func(left time.Duration) {
			at := r.manager.Served()["a.test"].NotAfter.Add(-left)
			time.Sleep(time.Until(at) - time.Second)
			r.want("a.test=own>")
			time.Sleep(time.Until(r.manager.plan.Load().reviewAt))
			if !time.Now().Equal(at) {
				r.t.Errorf("the next round is at %v, want %v", time.Now(), at)
			}
		}
		r.settle()
		sleepUntil(5 * day)
		r.settle()
		if len(r.outlet.goal.Challenges) != 1 {
			r.t.Error("it answers no challenge for an overdue upload")
		}
		r.store(https.IssuedDir, r.pair("issued", trusted, 90*day, "a.test"))
		sleepUntil(10 * time.Minute)
		r.want("a.test=issued>")
		if pause := time.Until(r.manager.plan.Load().reviewAt); pause != reviewInterval {
			r.t.Errorf("the next round is in %v", pause)
		}
	})
}
