package main

import (
	"testing"
	"time"

	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/route"
	"rollcall/internal/server/node/nodetest"
)

// Expired certificates reach the alerts, and do not hide the advice to roll back another route.
func TestStatusWithExpiredCertificates(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	names := []string{"a.test", "b.test", "c.test", "d.test", "e.test", "f.test"}
	expired := httpstest.NewCA("CA").Issue(time.Unix(0, 0), time.Unix(1, 0), names...).Stored(https.Origin{IsUploaded: true})
	nodetest.Set(t, f.Client, https.Name(names[0]).Key(https.UploadedDir), expired.Text())
	nodetest.Set(t, f.Client, "/services/x/one", "10.0.1.1:80")
	f.reportRoutes("lb1")
	for _, name := range append(names, "z.test") {
		nodetest.Set(t, f.Client, route.Name(name).Key(), "x")
	}
	nodetest.Set(t, f.Client, route.Name("z.test").Key(), "typo")
	f.awaitStatus(exitOutage, "a.test, b.test and 4 more has expired", `Roll back with "registry route set z.test x"`)
	nodetest.WantMetrics(t, f.url, `rollcall_problems{kind="certificate",service="",severity="outage"} 1`)
}
