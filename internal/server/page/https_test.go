package page_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/registry"
)

// setSites adds routes whose uploaded certificates lb1 serves for another year.
func setSites(t *testing.T, store *registry.Store, n int) {
	t.Helper()
	ca := httpstest.NewCA("CA")
	served := https.Report{Name: "lb1", Sites: map[https.Name]https.Served{}}
	for i := range n {
		name := https.Name(fmt.Sprint("r", i, ".test"))
		c := ca.Issue(time.Now(), time.Now().AddDate(1, 0, 0), string(name)).Stored(https.Origin{IsUploaded: true})
		served.Sites[name] = https.Served{ID: c.ID()}
		set(t, store, name.Key(https.UploadedDir), c.Text(), 0)
		set(t, store, route.Name(name).Key(), "x", 0)
	}
	routes := routeReport("lb1")
	set(t, store, reports.Routes.Key("/_lbsync", routes.Header), routes.Text(), 0)
	set(t, store, reports.HTTPS.Key("/_lbsync", served.Header), served.Text(), 0)
}

// Unchanged certificates are neither parsed nor judged for each look.
func TestManyCertificates(t *testing.T) { //nolint:paralleltest // It counts allocations.
	synctest.Test(t, func(t *testing.T) {
		const sites = 1000
		p, store := routedPage()
		setSites(t, store, sites)
		var got string
		n := testing.AllocsPerRun(3, func() {
			time.Sleep(time.Second) // The previous look is too old.
			got = get(t, p, "/ui").Body.String()
		})
		if n > 5*sites || !strings.Contains(textOf(got), "r0.test HTTPS valid until 2001-01-01, from CA") || strings.Contains(got, "KEY") {
			t.Errorf("%.0f allocations for:\n%.1500s", n, textOf(got))
		}
	})
}

// A secret certificate is not shown, and does not seem to be missing.
func TestSecretCertificates(t *testing.T) {
	t.Parallel()
	for secret, isShown := range map[registry.Key]bool{dirs.HTTPS: false, https.UploadedDir: false, https.AccountKey: true, "/creds": true} {
		p, store := routedPage(secret)
		setSites(t, store, 1)
		set(t, store, https.EnabledKey, https.Yes, 0)
		got := textOf(get(t, p, "/ui").Body.String())
		if strings.Contains(got, "HTTPS") != isShown || strings.Contains(got, "What to do") {
			t.Errorf("with the secret %s:\n%s", secret, got)
		}
	}
}
