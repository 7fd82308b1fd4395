package docs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"rollcall/internal/test/testenv"
)

// importer is a program outside of this module.
const importer = `package main

import (
	"rollcall/registry/client"
)

func main() {
	if _, err := client.New([]string{"http://127.0.0.1:4001"}, client.Options{}); err != nil {
		panic(err)
	}
}
`

// Another module uses the Go client from a git address, by the commands of build.md. Neither Go nor git may use a network: the
// address leads to a repository in a directory.
func TestImportFromGit(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "git")
	commands := regexp.MustCompile("(?ms)^```sh\n(go mod edit .*?)^```$").FindStringSubmatch(read(t, "reference/build.md"))
	if commands == nil {
		t.Fatal("build.md does not say how to import the client")
	}
	dir := t.TempDir()
	repository, program := filepath.Join(dir, "rollcall"), filepath.Join(dir, "program")
	if err := os.CopyFS(filepath.Join(repository, "registry", "client"), os.DirFS("../registry/client")); err != nil {
		t.Fatal(err)
	}
	for path, text := range map[string]string{
		filepath.Join(repository, "go.mod"): read(t, "../go.mod"),
		filepath.Join(program, "go.mod"):    "module program\n\ngo 1.27\n",
		filepath.Join(program, "main.go"):   importer,
	} {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	env := append(os.Environ(), "GOPROXY=off", "GOPRIVATE=git.example.com", "GOWORK=off", "GOTOOLCHAIN=local", "GOMODCACHE="+filepath.Join(dir, "modules"),
		"GOFLAGS="+os.Getenv("GOFLAGS")+" -modcacherw", // With the flags of this test, the standard library is in the cache.
		"GIT_CONFIG_GLOBAL="+filepath.Join(dir, "gitconfig"), "GIT_CONFIG_NOSYSTEM=1")
	run := func(in, script string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "sh", "-euc", script)
		cmd.Dir, cmd.Env = in, env
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s\n%v\n%s", script, err, out)
		}
	}
	run(repository, `
		git config --global protocol.allow never
		git config --global protocol.file.allow always
		git config --global "url.file://$PWD.insteadOf" https://git.example.com/infra/rollcall
		git init --quiet --initial-branch=main
		git add .
		git -c user.name=test -c user.email=test@localhost commit --quiet --message=test`)
	run(program, commands[1]+"go run .")
}
