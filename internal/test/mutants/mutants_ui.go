package main

// uiMutants break the guards of "registry ui".
var uiMutants = []mutant{
	{"ui: any secret opens the page", "internal/cli/ui/ui.go", "[]byte(s.secret)", "[]byte(secret)"},
	{"ui: any path reaches a node", "internal/cli/ui/ui.go", " || !pagePaths.MatchString(path)", ""},
	{"ui: half an event reaches the browser", "internal/cli/ui/stream.go", `line == "\n"`, "true"},
}

var uiTests = [][]string{{"./internal/cli/ui"}}
