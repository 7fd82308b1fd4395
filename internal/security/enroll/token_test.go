package enroll

import (
	"regexp"
	"strings"
	"testing"

	"rollcall/internal/model/pki"
)

func TestAPITokenNamesItsCluster(t *testing.T) {
	t.Parallel()
	secret := newSecret(pki.Reader, pki.Fingerprint(nil))
	secret.Nodes = "10.0.0.1,fd00::2,vm3.example:5001"
	text := secret.Text()
	got, err := ParseAPIToken(`"` + text + "\"\r\n")
	if err != nil || got != secret || !regexp.MustCompile(`^[a-z0-9-]+$`).MatchString(text) {
		t.Fatalf("%s: got %+v, %v", text, got, err)
	}
	if urls := strings.Join(got.Endpoints(), " "); urls != "https://10.0.0.1:4001 https://[fd00::2]:4001 https://vm3.example:5001" {
		t.Error(urls)
	}
	for length := range len(text) {
		_, err := ParseAPIToken(text[:length])
		if isReleasedForm := text[:length] == secret.Credential(); (err == nil) != isReleasedForm {
			t.Errorf("%s: %v", text[:length], err)
		}
	}
}
