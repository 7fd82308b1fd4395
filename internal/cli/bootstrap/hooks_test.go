package bootstrap

import (
	"strings"
	"testing"

	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
)

func TestExplainUnknownRole(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		role pki.Role
		code enroll.Code
		want bool
	}{{pki.Sync, enroll.CodeInvalid, true}, {pki.Sync, enroll.CodeExpired, false}, {pki.Host, enroll.CodeInvalid, false}} {
		err := explainUnknownRole(c.role, &enroll.RefusedError{Code: c.code})
		if strings.Contains(err.Error(), "upgrade") != c.want || !isRefusal(err, c.code) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
