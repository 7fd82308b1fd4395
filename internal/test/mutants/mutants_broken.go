package main

// fastCheckMutants break the protections of the agent's fast check.
var fastCheckMutants = []mutant{
	{"broken host: a flapping one leaves quickly", "internal/register/agent/schedule.go", " && !s.flapping &&", " &&"},
	{"broken host: one stuck request is a hang", "internal/register/agent/schedule.go", "err = try.within(ctx, timeout/2)", "err = timeoutError(timeout)"},
	{"broken host: a hang takes three timeouts", "internal/register/agent/schedule.go", "errors.As(err, new(hangError))", "false"},
	{"down cause: each other one is written", "internal/register/agent/tally.go", "time.Since(t.causeSeen) >= causeMemory", "time.Since(t.causeSeen) >= 0"},
	{"busy host: a grown queue is a hang", "internal/register/agent/schedule.go", " && !s.hasQueue", ""},
	{"busy host: half of a service is most", "lbsync/guard/siblings.go", "> others.healthy", ">= others.healthy"},
	{"busy host: a lost role is a shared fault", "lbsync/guard/siblings.go", "len(together) == 1 && len(down) > 1", "false"},
	{"busy host: a new primary changes nothing", "lbsync/guard/siblings.go", "case !f.began.After(g.takeover):", "case false:"},
	{"busy host: an old worker answers a wait", "internal/register/agent/questions.go", "freshPasses = 2", "freshPasses = 1"},
	{"down cause: it quotes the error", "internal/register/agent/cause.go", `return "invalid response"`, "return err.Error()"},
	{"down cause: another one restarts the probes", "lbsync/guard/observe.go", " && c.Server.State != pool.Down", ""},
	{"broken host: join leaves fast checks off", "internal/cli/bootstrap/host.go", "fast_check: true", "fast_check: false"},
}

var fastCheckTests = [][]string{
	{"./internal/register/agent", "./lbsync/guard", "-run", "TestFastCheck|TestCause|TestOtherValue|TestComparisonWithSiblings|TestWaitsGetNewChecks"},
	{"./internal/test/e2e", "-count=1", "-run", "TestReactionTimes/checks"},
}

// retryMutants break the limits of HAProxy's retries.
var retryMutants = []mutant{
	{"broken host: a PUT is repeated", "lbsync/haproxy/retry.go", "method GET HEAD OPTIONS", "method GET HEAD OPTIONS PUT"},
	{"broken host: a timeout is retried", "lbsync/haproxy/retry.go", "junk-response", "response-timeout"},
	{"broken host: retries have no budget", "lbsync/haproxy/retry.go", "retryCost = 20", "retryCost = 0"},
	{"broken host: the budget never returns", "lbsync/haproxy/retry.go", "sub(1)", "sub(0)"},
	{"broken host: a crash is repeated in a new set-up", "lbsync/haproxy/retry.go", "conn-failure 503", "conn-failure empty-response 503"},
	{"broken host: a slow 503 is repeated", "lbsync/haproxy/retry.go", "250 * time.Millisecond", "time.Hour"},
	{"broken host: a request is repeated after hints", "lbsync/haproxy/retry.go", " !rollcall_hinting", ""},
}

var retryTests = [][]string{{"./internal/test/e2e", "-count=1", "-run", "^Test(Retries|FreshRetries|EarlyHints)$|TestReactionTimes/overload"}}
