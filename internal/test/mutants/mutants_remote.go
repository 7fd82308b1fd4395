package main

// remoteMutants break how a command reaches the cluster from a machine that has not joined.
var remoteMutants = []mutant{
	{"remote: any server gets the token", "internal/security/enroll/token.go", "verifyPinned(chain, s.Pin) != nil", "false"},
	{"remote: a token goes by plain HTTP", "internal/cli/settings/connection.go", "return !isHTTPS(", "return false && isHTTPS("},
	{"remote: a certificate wins over the token", "internal/cli/settings/clientflags.go", "isPinned && !c.hasCredential()", "false"},
	{"remote: a website counts as a node", "internal/cli/settings/bare.go", `resp.Header.Get("X-Etcd-Cluster-Id") != ""`, "true"},
	{"remote: a tunnel goes unnoticed", "registry/client/members.go", "header[tunnelHeader] != nil", "false"},
}

var remoteTests = [][]string{{"./internal/cli/settings"}, {"./internal/test/e2e", "-run", "TestTokenIsAllThatCommandsNeed"}}
