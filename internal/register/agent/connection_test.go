package agent

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
	"rollcall/lbsync/lbtest"
	"rollcall/registry"
	"rollcall/registry/client"
	"rollcall/registry/httpapi"
)

// joinedFiles returns credentials for a server. Their lifetime is so short that check-ins are frequent, and has not begun, so they last.
func joinedFiles(t *testing.T, server *httptest.Server) client.TLSFiles {
	t.Helper()
	text, err1 := pki.NewKey()
	key, err2 := pki.ParseKey(text)
	ca, err3 := pki.NewCA(key, time.Now())
	cert, err4 := ca.Issue(pki.Identity{Role: pki.Host, Name: "fe1"}, key.Public(), nil, time.Now().Add(30*time.Minute), enroll.MinLifetime)
	dir := t.TempDir()
	files := client.TLSFiles{CACert: dir + "/ca.pem", Cert: dir + "/cert.pem", Key: dir + "/key.pem"}
	err := errors.Join(err1, err2, err3, err4, os.WriteFile(files.Key, text, 0o600),
		os.WriteFile(files.Cert, pki.EncodeCerts(cert), 0o600), os.WriteFile(files.CACert, pki.EncodeCerts(server.Certificate()), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// Only a joined host asks for short responses. It checks in on the connection of those heartbeats, also after a reload.
func TestJoinedConnection(t *testing.T) {
	t.Parallel()
	var shortHeartbeats sync.Map // by the client's address
	var isShared, isOtherPlain atomic.Bool
	api := httpapi.New(registry.New(registry.Options{}), httpapi.Options{})
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == enroll.CheckInPath:
			_, hasHeartbeats := shortHeartbeats.Load(r.RemoteAddr)
			isShared.Store(hasHeartbeats)
			_, _ = io.WriteString(w, `{"nodes":[{"name":"n1"}]}`)
			return
		case r.Header.Get("Prefer") == "return=minimal":
			shortHeartbeats.Store(r.RemoteAddr, true)
		case r.Method == http.MethodPut && r.URL.Path == "/v2/keys/frontends/other":
			isOtherPlain.Store(true)
		}
		api.ServeHTTP(w, r)
	}))
	defer server.Close()
	joined := newSettings()
	joined.Endpoints = []string{server.URL}
	joined.TLS = joinedFiles(t, server)
	joined.TTL = 3 * time.Second
	joined.OutlivesAgent = true
	other := joined
	other.Key = "/frontends/other"
	other.TLS = client.TLSFiles{CACert: joined.TLS.CACert}

	_, logger := lbtest.NewLog(t)
	reload := make(chan os.Signal)
	h := &Host{Log: logger, Reload: reload, Load: func() ([]Settings, error) { return []Settings{joined, other}, nil }}
	defer background(t.Context(), func(ctx context.Context) { _ = h.Run(ctx, ctx) })()
	lbtest.Eventually(t, time.Minute, "a plain heartbeat without a join", isOtherPlain.Load)
	lbtest.Eventually(t, time.Minute, "a check-in beside the heartbeats", isShared.Load)
	reload <- syscall.SIGHUP
	isShared.Store(false)
	lbtest.Eventually(t, time.Minute, "the same after a reload", isShared.Load)
}
