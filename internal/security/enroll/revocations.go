package enroll

import (
	"crypto/x509"
	"encoding/json"
	"time"

	"rollcall/internal/model/pki"
)

// RevocationsDir is the directory that [Revocations] are a copy of.
const RevocationsDir = string(revokedDir)

// Revocations are the values of the keys below [RevocationsDir], by their paths within it. They are for a server that is no node.
type Revocations map[string]string

// Check returns an error if a verified certificate is that of a revoked machine.
func (r Revocations) Check(cert *x509.Certificate) error {
	id, isMachine := pki.IdentityOf(cert)
	var ofName revocation
	_ = json.Unmarshal([]byte(r[revokedNameKey(id.Role, id.Name).Name()]), &ofName) // Without one, the time is zero.
	// A certificate has whole seconds, and one from the second of the revocation may be the successor's.
	if _, revoked := r[id.ID]; isMachine && (revoked || ofName.At.Sub(id.Issued) > time.Second) {
		return refuse(CodeRevoked, `%s %s was revoked; run "registry join" with a token created since`, id.Role, id.Name)
	}
	return nil
}

// Recent returns those that may still be about a valid certificate. A node that has lost its data, or was restored, lacks them.
func (r Revocations) Recent(now time.Time) Revocations {
	recent := Revocations{}
	for name, value := range r {
		var one revocation
		if json.Unmarshal([]byte(value), &one) == nil && now.Sub(one.At) < DefaultLifetime {
			recent[name] = value
		}
	}
	return recent
}
