package main

// sharedMutants break what nodes and clients do about one address for all nodes.
var sharedMutants = []mutant{
	{"shared: a request goes to any node", "registry/client/shared.go", "r.node = state.node", `r.node = ""`},
	{"shared: a search without a node", "registry/client/choice.go", `state(place).node != ""`, "state(place).isShared"},
	{"shared: a relay reads secrets", "internal/server/node/relay.go", "caller.MayRead(key, true)", "nil"},
	{"shared: any machine can forward a join", "internal/security/enroll/shared.go", " && s.isFromNode(r)", ""},
}

var sharedTests = [][]string{
	{"./registry/client", "./internal/server/node", "./internal/security/enroll", "-run", "SharedEndpoint|RelayLends|DeclaredAddresses"},
}
