package e2e

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/node/nodetest"
	"rollcall/lbsync/lbtest"
)

// A countingHost counts the requests of visitors. Each lasts as long as its parameter "for" says.
type countingHost struct {
	name, key, addr string
	visits, open    atomic.Int64
	failsCheck      atomic.Bool
	failedChecks    atomic.Int64
	hurries         atomic.Bool // ends the requests that it has
}

func newCountingHost(t *testing.T, number int) *countingHost {
	t.Helper()
	h := &countingHost{name: fmt.Sprintf("fe%d", number), key: fmt.Sprintf("/frontends/fe%d", number)}
	h.addr = lbtest.Serve(t, fmt.Sprintf("127.0.3.%d:%s", 1+number, lbtest.FreePort(t)), func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/healthz" || r.URL.Path == "/primary" {
			if h.failsCheck.Load() {
				h.failedChecks.Add(1)
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			return
		}
		h.open.Add(1)
		defer h.open.Add(-1)
		h.visits.Add(1)
		lasts, _ := time.ParseDuration(r.FormValue("for")) // Without it, no time.
		for end := time.Now().Add(lasts); time.Now().Before(end) && !h.hurries.Load(); {
			time.Sleep(10 * time.Millisecond)
		}
		_, _ = io.WriteString(w, h.name) // The client may be gone.
	})
	return h
}

// A keptBalancer is a real HAProxy or nginx with an lbsync of its own.
type keptBalancer struct {
	name, port, status string
	dir                *nodetest.LbsyncDir
	lbsync             *nodetest.Process
}

// newKeptBalancer starts a HAProxy that checks a path, or an nginx if that is empty.
func newKeptBalancer(t *testing.T, log *lbtest.Log, name, checkPath string, endpoints ...string) *keptBalancer {
	t.Helper()
	b := &keptBalancer{name: name, status: "127.0.0.1:" + lbtest.FreePort(t)}
	var d *nodetest.LbsyncDir
	yaml := `{name: NAME, listen: "STATUS", endpoints: ["NODES"], services: {frontends: {prefix: /frontends, balance: roundrobin`
	if checkPath != "" {
		d, b.port = startHAProxy(t)
		yaml += `, http_check: {path: ` + checkPath + `}}}, ` + haproxyTarget(t, d, b.port, "frontends") + "}"
	} else {
		d, b.port = &nodetest.LbsyncDir{Path: lbtest.ShortDir(t)}, lbtest.FreePort(t)
		lbtest.StartNginx(t, d.Path, "frontends.conf", b.port)
		yaml += `}}, nginx: [{config: DIR/conf.d/frontends.conf, services: [frontends], check: [NGINX, -t, -c, DIR/nginx.conf],
  reload: [NGINX, -s, reload, -c, DIR/nginx.conf]}]}`
	}
	d.Write(t, "lbsync.yaml", strings.NewReplacer("NAME", name, "STATUS", b.status, "NODES", strings.Join(endpoints, `","`), "DIR", d.Path,
		"NGINX", lbtest.Program(t, "nginx")).Replace(yaml))
	b.dir, b.lbsync = d, newProgram(t, log, "lbsync", "--adopt", "--config", d.File("lbsync.yaml"))
	b.lbsync.Run(t)
	return b
}

// reload has HAProxy load its file behind lbsync's back, and returns when a new worker answers.
func (b *keptBalancer) reload(t *testing.T) {
	t.Helper()
	site := &troubleSite{dir: b.dir}
	worker := func() string { return workerProcess.FindString(site.ask(t, "r", "show info")) }
	before := worker()
	site.ask(t, "m", "reload")
	lbtest.Eventually(t, answersTimeout, "a new worker", func() bool { now := worker(); return now != "" && now != before })
}

// visit sends a request that a host takes some time for, and returns who has answered.
func (b *keptBalancer) visit(ctx context.Context, lasts time.Duration) string {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://127.0.0.1:"+b.port+"/?for="+lasts.String(), http.NoBody)
	if err != nil {
		return err.Error()
	}
	r.Close = true
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body) // What is missing shows in the name.
	return string(text)
}

// reaches reports whether some of 40 requests get to a host.
func (b *keptBalancer) reaches(ctx context.Context, h *countingHost) bool {
	for range 40 {
		if b.visit(ctx, 0) == h.name {
			return true
		}
	}
	return false
}

// ask runs the command, and returns its exit code and what it has printed.
func ask(ctx context.Context, args ...string) (code int, output string) {
	out, err := exec.CommandContext(ctx, "registry", args...).CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode(), string(out)
	}
	if err != nil {
		return -1, cmp.Or(string(out), err.Error())
	}
	return 0, string(out)
}
