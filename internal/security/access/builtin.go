package access

import (
	"slices"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pki"
)

// ownService is the directory of a service that the caller has joined.
const ownService = dirs.Services + "/" + serviceVariable

// builtinRules are for the roles that the file of "registry init" does not name: existing clusters have that file already, and an earlier
// release refuses a file with a role that it does not know.
var builtinRules = []rule{
	{Enrolled: pki.Sync, Role: roleHost, Keys: []string{ownService + "/*.*", dirs.Drains + ownService + "/*.*"}, Routes: true},
	{Enrolled: pki.Forget, Role: roleBalancer, Keys: []string{dirs.Reports + "/*/*.????????"}},
	{Enrolled: pki.Deployer, Role: roleDeployer, Keys: []string{dirs.Drains + ownService + "/*"}},
}

// rulesFor returns the rules that decide on an identity. Those of the file replace the built-in rule of the roles that they name.
func (f *rulesFile) rulesFor(id *identity) []rule {
	if id.enrolled == nil || slices.ContainsFunc(f.Rules, func(r rule) bool { return r.Enrolled == id.enrolled.Role }) {
		return f.Rules
	}
	return builtinRules
}
