package bootstrap

import (
	"encoding/base64"
	"fmt"
	"io"
	"regexp"
	"time"

	"rollcall/internal/model/pki"
)

var secretName = regexp.MustCompile(`^[a-z0-9]([-a-z0-9.]{0,251}[a-z0-9])?$`)

// secretManifest is immutable, because a second "kubectl apply" would otherwise replace the CA and lock all machines out.
const secretManifest = `apiVersion: v1
kind: Secret
metadata:
  name: %q
immutable: true
data:
  ca.pem: %s
  ca.key: %s
  gossip.keys: %s
`

// PrintSecret writes a Kubernetes Secret with the CA and the gossip key of a new cluster, for the Helm chart.
func PrintSecret(w io.Writer, name string) error {
	if !secretName.MatchString(name) {
		return fmt.Errorf(`invalid --print-secret %.80q: the name of a Secret has lower-case letters, digits, "-" and "."`, name)
	}
	keyPEM, err := pki.NewKey()
	if err != nil {
		return err
	}
	key, err := pki.ParseKey(keyPEM)
	if err != nil {
		return err
	}
	ca, err := pki.NewCA(key, time.Now())
	if err != nil {
		return err
	}
	encode := base64.StdEncoding.EncodeToString
	_, err = fmt.Fprintf(w, secretManifest, name, encode(pki.EncodeCerts(ca.Cert)), encode(keyPEM), encode([]byte(newGossipKeys())))
	return err
}
