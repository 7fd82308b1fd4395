package main

// joinMutants break joins, revocation and renewal.
var joinMutants = []mutant{
	{"join: a token is good for any role", "internal/security/enroll/ledger.go", "case t.Role != s.Role:", "case false:"},
	{"join: a token is good for any service", "internal/security/enroll/handler.go", "id.Role == pki.Host && !slices.Contains(t.Services", "false && !slices.Contains(t.Services"},
	{"join: a host keeps services that its token lacks", "internal/security/enroll/handler.go", " && slices.Contains(a.token.Services, other)", ""},
	{"join: a living machine loses its name", "internal/security/enroll/names.go", "case l.isOnline(m.ID):", "case false:"},
	{"join: any server gets the token", "internal/security/enroll/client.go", " || chain[0].CheckSignatureFrom(chain[i]) != nil", ""},
	{"join: a revoked machine is served", "internal/security/access/enrolled.go", "err == nil && who.enrolled != nil", "false"},
	{"join: a machine gets the rules of a certificate with its name", "internal/security/access/caller.go",
		"return id.name, r.Enrolled == id.enrolled.Role", "return id.name, r.Enrolled == id.enrolled.Role || r.Certificate == id.name"},
	{"join: a wide rule can make tokens", "internal/security/access/caller.go", "w.Key == enroll.Dir || w.Key.IsBelow(enroll.Dir)", "w.Key == enroll.Dir"},
	{"join: a connection fails when its certificate expires", "internal/security/tlsfiles/clients.go", "case k.hasOutlivedCertificate(r, now):", "case false:"},
	{"join: a refusal leaves the key", "internal/cli/bootstrap/join.go", "view, err := j.try(ctx)", "_ = (&change{machine: j.machine}).saveKey()\nview, err := j.try(ctx)"},
	{"join: a service that is starting counts as exited", "internal/cli/bootstrap/service.go", "return !exited.Load()", "return !exited.Load() && m.pidOf(s) != 0"},
	{"join: a missing certificate pauses renewal", "internal/security/enroll/renewer.go", "return minInterval, nil", "return checkInInterval, nil"},
	{"join: a host's address follows the node", "internal/security/enroll/network.go", "m.URLs = slices.Insert(m.URLs, 0, best)", "_ = best"},
	{"join: a renewal undoes a revocation", "internal/security/enroll/handler.go",
		"return nil, nil, errors.Join(err, s.ledger.revokeKey(id))", "_ = err"},
	{"join: a shutdown keeps the name", "internal/security/enroll/handler.go", "if req.IsLast {", "if false {"},
	{"check-in: a connection shows the previous certificate", "internal/security/enroll/link.go", "!shows(info.Conn, cert)", "false"},
	{"check-in: an expired certificate is renewed", "internal/security/enroll/renewer.go", " || pki.IsDue(cert, time.Now())", ""},
	{"check-in: other networks get none", "internal/security/enroll/renewer.go", "seeSameAddress(ctx, node, order[0])", "true"},
	{"join: a revoked host's container is held", "internal/security/enroll/revoked.go", "add(path.Join(balancers[i].Prefix, name))", "_ = name"},
	{"join: a failing service takes an entry over", "internal/register/agent/takeover.go", "return errKeepsEntry", "return nil"},
	{"join: a new check gets only the redirect", "internal/cli/bootstrap/host.go", "isNew && present == nil", "false"},
	{"join: a repeated one changes the check", "internal/cli/bootstrap/host.go", "isNew && present == nil", "present == nil"},
	{"join: two run at the same time", "internal/cli/bootstrap/bootstrap.go", "syscall.LOCK_EX", "syscall.LOCK_SH"},
	{"join: the first node forgets the others", "internal/server/node/config.go", "\tc.addSeeds()\n", ""},
	{"join: an agent stays with its first nodes", "internal/register/agent/host.go",
		"\t\tsettings.Endpoints = enroll.Endpoints(settings.TLS.Cert, settings.Endpoints)\n", ""},
}

var joinTests = [][]string{
	{"./internal/cli/bootstrap", "./internal/security/enroll", "./internal/security/tlsfiles"},
	{"./internal/test/e2e", "-count=1", "-run", "^TestJoin|^TestRevocationReaches|^TestFirstNode"},
}
