package enroll

import (
	"encoding/pem"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/model/pki"
	"rollcall/registry/client"
)

// An operator removes a certificate and joins again. The new one must not expire while its service sleeps.
func TestMissingCertificateDoesNotPauseRenewal(t *testing.T) {
	t.Parallel()
	n := newTestNode(t, newCA())
	if next, err := n.maintain(time.Now()); err == nil || next > MinLifetime/2 {
		t.Errorf("a node looks again after %v, with error %v", next, err)
	}
	joined := n.joins(request(n.token(pki.Host, false, "web"), "h1", "web"))
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		files := client.TLSFiles{Cert: filepath.Join(t.TempDir(), "cert.pem")} // Without a key, each check-in fails before it connects.
		r := NewRenewer(slog.New(slog.NewTextHandler(&log, nil)), nil)
		r.Use(map[client.TLSFiles][]string{files: nil})
		stop := r.Start(t.Context())
		synctest.Wait()
		if err := os.WriteFile(files.Cert, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: joined.Raw}), 0o600); err != nil {
			t.Error(err)
		}
		time.Sleep(MinLifetime / 2)
		if stop(); !strings.Contains(log.String(), "failed to check in") {
			t.Error("a host has not tried to check in")
		}
	})
}
