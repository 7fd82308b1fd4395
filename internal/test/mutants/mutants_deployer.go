package main

const deployerFile = "internal/security/access/deployer.go"

// deployerMutants let a deployer reach other services.
var deployerMutants = []mutant{
	{"deployer: takes another service's route", deployerFile, "if !d.has(side.Service) {", "if !d.has(side.Service) && side.Share > 0 {"},
	{"deployer: overwrites a newer route", deployerFile, "cmp.Or(o.PrevIndex, current.ModifiedIndex)", "0"},
	{"deployer: drains a shared machine", deployerFile, "isForeign) || d.", "isForeign) && d."},
}

var deployerTests = [][]string{{"./internal/security/access", "-run", "TestDeployer"}}
