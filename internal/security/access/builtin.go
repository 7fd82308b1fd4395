package access

import (
	"slices"

	"rollcall/internal/security/pki"
)

// builtinRules are for the roles that the file of "registry init" does not name: existing clusters have that file already, and an earlier
// release refuses a file with a role that it does not know.
var builtinRules = []rule{
	{Enrolled: pki.Sync, Role: roleHost, Keys: []string{"/services/{service}/*.*", "/_drain/services/{service}/*.*"}, Routes: true},
	{Enrolled: pki.Forget, Role: roleBalancer, Keys: []string{"/_lbsync/*/*.????????"}},
	{Enrolled: pki.Deployer, Role: roleDeployer, Keys: []string{"/_drain/services/{service}/*"}},
}

// rulesFor returns the rules that decide on an identity. Those of the file replace the built-in rule of the roles that they name.
func (f *rulesFile) rulesFor(id *identity) []rule {
	if id.enrolled == nil || slices.ContainsFunc(f.Rules, func(r rule) bool { return r.Enrolled == id.enrolled.Role }) {
		return f.Rules
	}
	return builtinRules
}
