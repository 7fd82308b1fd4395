package e2e

import (
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"rollcall/internal/child/childtest"
	"rollcall/internal/node/nodetest"
	"rollcall/lbsync/lbtest"
)

// fenced returns the blocks of a document in a language, for the service that [startHAProxy] follows.
func fenced(t *testing.T, document, language string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile("../../docs/" + document)
	if err != nil {
		t.Fatal(err)
	}
	service := strings.NewReplacer("/frontends/", "/services/web/", "service: frontends", "service: services/web")
	for _, found := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(string(text), -1) {
		blocks = append(blocks, service.Replace(found[1]))
	}
	return blocks
}

// runScript runs a shell script in a directory.
func runScript(t *testing.T, dir, script string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s\n%v\n%s", script, err, out)
	}
}

// With each piece of rolling-deploy.md all hosts are deployed, and none gets a request meanwhile.
func TestRollingDeploy(t *testing.T) {
	f, d := startHAProxyFleet(t), &nodetest.LbsyncDir{Path: t.TempDir()}
	for _, name := range []string{"fe1", "fe2"} {
		nodetest.Set(t, nodetest.NewClient(t, f.url), "/services/web/"+name, lbtest.Serve(t, "127.0.0.2:0", func(http.ResponseWriter, *http.Request) {
			time.Sleep(50 * time.Millisecond)
			if _, err := os.Stat(d.File(name)); err == nil {
				t.Errorf("%s has a request while it is deployed", name)
			}
		}))
		f.awaitApplied(t, name)
	}
	scripts := fenced(t, "rolling-deploy.md", "sh")
	for name, text := range map[string]string{
		"deploy-all": scripts[0], "pre": scripts[1], "post": scripts[2],
		"ssh": "#!/bin/sh\ncd " + d.Path + "; touch $1; sleep 0.2; rm $1; printf $1, >>deployed",
	} {
		childtest.WriteScript(t, d.File(name), text)
	}
	d.Write(t, "inventory.ini", "[frontends]\nfe1\nfe2\n")
	d.Write(t, "play.yml", strings.Replace(fenced(t, "rolling-deploy.md", "yaml")[0], "deploy-my-service", "ssh {{ inventory_hostname }}", 1))
	load := lbtest.StartLoad(t, f.port, 100)
	runScript(t, d.Path, `export PATH=$PWD:$PATH HOME=$PWD LC_ALL=C.UTF-8 GORACE=atexit_sleep_ms=0 ROLLCALL_ENDPOINTS=`+f.url+`
		./deploy-all fe1 fe2
		ansible-playbook -i inventory.ini -c local -e ansible_python_interpreter=/usr/bin/python3 play.yml
		KAMAL_HOSTS=fe1 ./pre; ssh fe1; KAMAL_HOSTS=fe1 ./post`)
	d.Has(t, "deployed", "fe1,fe2,fe1,fe2,fe1,")
	if failures := load.Stop(); len(failures) > 0 {
		t.Errorf("%.2000q", failures)
	}
}
