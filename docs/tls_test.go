package docs_test

import (
	"os/exec"
	"regexp"
	"testing"

	"rollcall/internal/test/testenv"
)

// The certificates of by-hand.md pass OpenSSL's strict verification, which Python 3.13 and later use.
func TestCertificatesPassStrictVerification(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "openssl")
	commands := regexp.MustCompile("new=\"openssl req[^`]*").FindString(read(t, "guides/by-hand.md"))
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", commands+"openssl verify -x509_strict -CAfile ca.pem node.pem client.pem")
	cmd.Dir = t.TempDir()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
