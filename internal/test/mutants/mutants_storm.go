package main

// stormMutants break what lets nodes recover from an overload, and agents do with one connection.
var stormMutants = []mutant{
	{"storm: the oldest handshake is next", "internal/server/admission/queue.go", "waiting.Back()", "waiting.Front()"},
	{"storm: operators wait behind agents", "internal/server/admission/queue.go", "	if c.isAgent {", "	if true {"},
	{"storm: others starve the agents", "internal/server/admission/queue.go", " || waiting == q.served && q.agents.Len() > 0", ""},
	{"storm: a slow client keeps its turn", "internal/server/admission/conn.go",
		"	c.endTurn()\n	return c.Conn.Write(b)", "	return c.Conn.Write(b)"},
	{"storm: an empty queue stays empty", "internal/server/admission/queue.go",
		"	go func() {\n", "	if q.Waiting() == 0 {\n		q.passTurn()\n		return\n	}\n	go func() {\n"},
	{"storm: handshakes take no turns", "internal/security/tlsfiles/keeper.go", "return c.Admit(hello)", "_ = c"},
	{"storm: the store hears of no overload", "internal/server/node/node.go", "	o.IsOverloaded = n.handshakes.IsOverloaded\n", ""},
	{"storm: leases stand still", "registry/upkeep.go", "passed - passed/overloadSlowdown", "passed"},
	{"storm: an extended lease shows no TTL", "registry/httpapi/encode.go", "return n.Expiration(now).Add(-time.Second)", "return now"},
	{"storm: each request dials", "internal/register/transport/dial.go", "return e.conns == 0 ||", "return true ||"},
	{"storm: a dial each second", "internal/register/transport/dial.go", "min(pause, patiencePerNode)", "min(pause, sharedInterval)"},
	{"storm: dials get ever rarer", "internal/register/transport/dial.go", "min(pause, patiencePerNode)", "pause"},
	{"storm: a dial that times out is free", "internal/register/transport/dial.go", "if !isUnanswered {", "if !isUnanswered || true {"},
	{"storm: a refused dial delays the next", "internal/register/transport/dial.go", "if !isUnanswered {", "if !isUnanswered && false {"},
	{"storm: other handshakes continue", "internal/register/transport/transport.go", "			e.abortHandshakes()\n", "			_ = e\n"},
	{"storm: a canceled probe closes the connection", "internal/register/transport/transport.go", "req.Method == http.MethodGet", "false"},
	{"storm: a silent proxy holds the connection", "internal/register/transport/dial.go", "time.Now().Add(t.patience)", "time.Time{}"},
	{"storm: each service has a connection", "internal/register/agent/connection.go",
		"slices.Sorted(slices.Values(nodes))", "slices.Clone(nodes)"},
	{"storm: a hang-up wakes nobody", "internal/register/agent/connection.go", "	requests.OnClose = c.ConnectionClosed\n", ""},
	{"storm: a renewal hides a hang-up", "registry/client/quiet.go", "Store(closes + 1)", "Store(g.client.registrations.closes.Load() + 1)"},
	{"storm: a wait misses a woken agent", "internal/server/node/quiet.go", "			n.acknowledge(message)\n", "			_ = message\n"},
	{"storm: evicted agents wake each other", "registry/httpapi/heartbeats.go", " && !a.opts.ClientLimits.isFull()", ""},
}

var stormTests = [][]string{
	{"./internal/server/admission", "./internal/register/transport", "-timeout=1m"},
	{"./registry", "./registry/client", "./registry/httpapi", "./internal/server/node", "-run", "Overload|Extended|Quiet|HangUp"},
	{"./internal/test/e2e", "-count=1", "-run", "TestAgentHoldsOneConnection|TestWaitKnowsOfWokenAgent"},
}
