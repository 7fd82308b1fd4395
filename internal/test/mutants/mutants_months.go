package main

// monthsMutants break what keeps autoscaling working for months: names, clocks and the bounds of roles.
var monthsMutants = []mutant{
	{"months: a rebooting host loses its name", "internal/security/enroll/names.go", "case l.isRebooting(m.ID):", "case false:"},
	{"months: a token locks out another service's host", "internal/security/enroll/names.go", "len(old.Services) == 0 ||", "true ||"},
	{"months: one clock ends a revocation", "internal/security/enroll/sweep.go", "len(holders) == 0", "false"},
	{"months: departed machines stay listed", "internal/security/enroll/sweep.go", "now.Sub(m.Departed) > keepDeparted", "false"},
	{"months: commands use their own clock", "registry/client/clock.go", "if r == nil {", "if r == nil || true {"},
	{"months: an inherited drain is not reported", "internal/fleet/status/status.go", "s.addInheritedDrains()", ""},
	{"months: a clone does not wait", "internal/register/agent/rival.go", "!isTaken && other.mayReturn(ctx, s)", "false"},
	{"months: the port check is accepted", "internal/register/agent/check.go", "knock.NewDialer().DialContext",
		"(&net.Dialer{Timeout: knock.NewDialer().Timeout}).DialContext"},
	{"months: budgets do not shrink", "internal/security/quota/quota.go", "!a.NeverShrinks", "false"},
	{"months: a sync undrains a revoked host", "internal/security/access/hooks.go", "|| isDrain &&", "|| false && isDrain &&"},
}

var monthsTests = [][]string{
	{"./internal/security/enroll", "./internal/security/quota", "./internal/security/access", "./internal/fleet/status", "-short"},
	{"./registry/client", "-run", "NowIs"},
	{"./internal/register/agent", "-run", "Clone|PortCheck"},
}
