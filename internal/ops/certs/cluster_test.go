package certs_test

import (
	"bytes"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/ops"
	"rollcall/internal/ops/certs"
	"rollcall/internal/ops/routes"
	"rollcall/internal/server/node/nodetest"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

const (
	root             = dirs.Reports
	caURL            = "https://127.0.0.1:1/dir"
	shop  https.Name = "shop.example.com"
	limit            = 30 * time.Second
)

var (
	publicCA  = httpstest.NewCA("Public")
	privateCA = httpstest.NewCA("Private")
)

// A cluster is a store in memory with a simulated clock. Nothing orders certificates in it, and its load balancer confirms every route.
type cluster struct {
	*testing.T
	snapshot.Source
	transport http.RoundTripper
	// isOlder makes the node lack HTTPS, and isDenied refuses the commands all of its keys.
	isOlder, isDenied bool
	// written are the keys that the latest command has changed, without questions, and took is its duration.
	written []string
	took    time.Duration
	// uploadedKey is the private key of the latest upload.
	uploadedKey string
	// files are what "set-files" uploads.
	files []byte
	// clockAhead is how far the node's clock is ahead of the command's.
	clockAhead time.Duration
}

func inCluster(t *testing.T, name string, test func(*cluster)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			direct, transport := nodetest.InMemory(t)
			c := &cluster{T: t, Client: direct, Reports: root, transport: transport}
			c.join("lb1", true)
			c.report(https.Served{})
			test(c)
			synctest.Wait() // A command can see the write of a timer before that request has returned.
		})
	})
}

func (c *cluster) RoundTrip(r *http.Request) (*http.Response, error) {
	key := strings.TrimPrefix(r.URL.Path, "/v2/keys")
	w := httptest.NewRecorder()
	switch name, question, _ := route.ParseMark(strings.TrimPrefix(key, dirs.Routes+"/")); {
	case key == client.SealKeyPath && !c.isOlder:
		c.check(json.NewEncoder(w).Encode([]client.SiteKey{{PEM: string(pem.EncodeToMemory(publicCA.Stored(https.Origin{}).Key))}}))
		return w.Result(), nil
	case key == client.SealKeyPath:
		if r.PostFormValue("key") == c.uploadedKey {
			c.Error("a node that cannot seal the private key has received it")
		}
		http.NotFound(w, r)
		return w.Result(), nil
	case c.isDenied && strings.HasPrefix(key, dirs.HTTPS):
		httpapi.Unauthorized(w, errors.New("denied"), 0)
		return w.Result(), nil
	case question != "":
		target, _ := route.ParseTarget(nodetest.Get(c.T, c.Client, name.Key()))
		answer := route.Report{
			Name: "lb1", Kind: "haproxy", Config: "/lb.cfg", Member: "lb1",
			Services: []string{"blue", "green"},
		}
		answer.Limits = route.Limits{{Domains: []string{"*"}, Services: []string{"*"}}}
		answer.Answers = map[string]route.State{question: {Name: name, Target: target}}
		c.set(reports.Routes.Key(root, answer.Header), answer.Text())
	case r.Method == http.MethodPut || r.Method == http.MethodDelete:
		c.written = append(c.written, strings.TrimPrefix(key, dirs.HTTPS+"/"))
	}
	resp, err := c.transport.RoundTrip(r)
	if err == nil && c.clockAhead != 0 {
		resp.Header.Set("Date", time.Now().Add(c.clockAhead).UTC().Format(http.TimeFormat))
	}
	return resp, err
}

func (c *cluster) check(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *cluster) set(key, value string) { nodetest.Set(c.T, c.Client, key, value) }

func (c *cluster) join(name string, knowsHTTPS bool) {
	m := reports.Member{ID: name, Name: name, Config: "/lb.cfg", Routes: true, HTTPS: knowsHTTPS}
	c.set(m.Key(root), m.Text())
}

func (c *cluster) report(served https.Served, lines ...string) {
	r := https.Report{
		Name: "lb1", Config: "/lb.cfg", Member: "lb1", Lines: lines,
		Sites: map[https.Name]https.Served{shop: served},
	}
	c.set(reports.HTTPS.Key(root, r.Header), r.Text())
}

func (c *cluster) enable() { c.run("enable "+caURL, 0, "") }

func (c *cluster) addRoute() { c.set(route.Name(shop).Key(), "blue") }

// issue stores a certificate for the shop, and returns its ID.
func (c *cluster) issue(keyType string) string {
	origin := https.Origin{Stored: time.Now(), CA: caURL, IsForRoute: true}
	stored := publicCA.Issue(time.Now(), time.Now().AddDate(0, 3, 0), string(shop)).Stored(origin)
	stored.Key.Type = keyType
	c.set(shop.Key(https.IssuedDir), stored.Text())
	return stored.ID()
}

func (c *cluster) serve() { c.report(https.Served{ID: c.issue(https.SealedKey), Redirects: true}) }

// fail answers the latest request for the shop.
func (c *cluster) fail(isRefused bool) {
	order := https.Order{CA: caURL, Started: time.Now(), Ended: time.Now(), Error: "NXDOMAIN", Cause: "check DNS", IsRefused: isRefused}
	order.Request = c.state().Requests[shop].ID
	c.set(shop.Key(https.OrdersDir), order.Text())
}

func (c *cluster) state() *https.State {
	v, err := c.ReadHTTPS(c.Context(), nil)
	c.check(err)
	return v.State
}

func (c *cluster) wantWritten(keys string) {
	c.Helper()
	if got := strings.Join(c.written, " "); got != keys {
		c.Errorf("wrote %q, want %q", got, keys)
	}
}

// run checks the exit code of a command, and a part of its output, which it returns.
func (c *cluster) run(line string, code int, text string) string {
	c.Helper()
	observed, err := client.New([]string{nodetest.MemoryURL}, client.Options{Transport: c})
	c.check(err)
	defer observed.Close()
	var out strings.Builder
	o := certs.Operator{Client: observed, Reports: root, Progress: &out}
	o.Done = func(change certs.Change) error {
		out.WriteString(change.String() + "\n")
		return nil
	}
	if strings.Contains(line, "--wait") {
		o.Wait = limit
	}
	c.written = nil
	began := time.Now()
	err = c.dispatch(o, line)
	c.took = time.Since(began)
	if got := exitCode(err); got != code || !strings.Contains(fmt.Sprint(&out, err), text) {
		c.Errorf("%s: want exit code %d and %q, got %d:\n%s%v", line, code, text, got, &out, err)
	}
	return out.String()
}

func (c *cluster) dispatch(o certs.Operator, line string) error {
	ctx := c.Context()
	args := slices.DeleteFunc(strings.Fields(line), func(arg string) bool { return strings.HasPrefix(arg, "--") })
	names := []https.Name{https.Name(args[len(args)-1])}
	force := strings.Contains(line, "--force")
	router := routes.Operator{Session: o.Session, Done: func(routes.Change) error { return nil }}
	switch args[0] {
	case "enable":
		ca, _ := certs.ParseCA(args[len(args)-1])
		return o.Enable(ctx, "ops@example.com", ca)
	case "disable":
		return o.Disable(ctx)
	case "add":
		return o.Add(ctx, names, strings.Contains(line, "--no-redirect"))
	case "renew":
		return o.Renew(ctx, names)
	case "rm":
		return o.Remove(ctx, names, force)
	case "set":
		return c.upload(o, publicCA, args[1:], force)
	case "set-private":
		return c.upload(o, privateCA, args[1:], force)
	case "set-files":
		return c.uploadFiles(o, c.files, force)
	case "route":
		router.HTTPS, _ = https.ParseMode(args[len(args)-1])
		return router.Set(ctx, route.Name(args[1]), route.To(args[2]), !strings.Contains(line, "--check"))
	case "unroute":
		return router.Remove(ctx, route.Name(args[1]))
	}
	listing, err := certs.List(ctx, o.Source)
	c.check(err)
	return certs.PrintListing(o.Progress, listing)
}

func (c *cluster) upload(o certs.Operator, ca httpstest.Pair, names []string, force bool) error {
	pair := ca.Issue(time.Now(), time.Now().Add(time.Hour), names...)
	c.uploadedKey = string(pair.KeyPEM())
	return c.uploadFiles(o, slices.Concat(pair.CertPEM(), pair.KeyPEM()), force)
}

func (c *cluster) uploadFiles(o certs.Operator, files []byte, force bool) error {
	upload, err := certs.ReadUpload([]string{"-"}, bytes.NewReader(files))
	c.check(err)
	roots := x509.NewCertPool()
	roots.AddCert(publicCA.Cert)
	return o.Set(c.Context(), upload, roots, force)
}

func exitCode(err error) int {
	_, isRefused := errors.AsType[*ops.RefusedError](err)
	unmet, isUnmet := errors.AsType[*wait.Error](err)
	switch {
	case err == nil:
		return 0
	case isRefused, snapshot.IsDenied(err):
		return 4
	case isUnmet && unmet.Unknown:
		return 7
	case isUnmet:
		return 5
	}
	return 1
}
