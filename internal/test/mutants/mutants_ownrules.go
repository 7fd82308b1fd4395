package main

// ownRulesMutants break what lbsync and the status make of the operator's own rules.
var ownRulesMutants = []mutant{
	{"own rules: a digest takes any pattern", "lbsync/internal/ownrules/haproxy.go", "!publicSample.MatchString(words[0])", "false"},
	{"own rules: other names are compared", "internal/fleet/status/rules.go", "accepts(first, e) && accepts(second, e)", "true"},
	{"own rules: a catch-all is fine", "lbsync/internal/haproxyroutes/shadow.go", "return !isCatchAll ||", "return true || isCatchAll ||"},
}

var ownRulesTests = [][]string{
	{"./lbsync/internal/ownrules", "./lbsync/internal/haproxyroutes", "./internal/fleet/status", "-run", "HAProxy|TakeARoute|RuleDifferences"},
}
