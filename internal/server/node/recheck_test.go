package node_test

import (
	"errors"
	"io"
	"testing"
	"time"

	"rollcall/internal/security/tlsfiles/tlstest"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
)

func TestWatchEndsWithItsCA(t *testing.T) {
	t.Parallel()
	ca, d := tlstest.NewCA(t, "a"), tlstest.NewDir(t)
	cfg := node.Config{Name: "dot", TLS: nodetest.TLS(t, d, ca.Issue(t, tlstest.Cert{}))}
	cfg.TLS.ClientCA = d.Write(t, "clients.pem", ca.PEM)
	cfg.Access = rulesFile(t, "  - {role: reader, certificate: fe1}\n")
	n, _ := nodetest.Run(t, cfg)
	c := tlstest.NewClient(t, ca, ca.Issue(t, tlstest.Cert{Client: true, Name: "fe1"}))
	c.Timeout = 20 * time.Second
	resp, err := c.Get(n.URL() + "/v2/keys/a?wait=true")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	d.Write(t, "clients.pem", tlstest.NewCA(t, "b").PEM)
	if got, err := io.ReadAll(resp.Body); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("%s, %v", got, err)
	}
}
