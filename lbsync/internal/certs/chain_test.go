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
