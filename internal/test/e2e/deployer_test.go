package e2e

import (
	"os/exec"
	"strings"
	"testing"

	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testsite"
)

// inJob returns the first line of a script that has nothing but a deployer's token.
func inJob(t *testing.T, s *site, services string) string {
	t.Helper()
	token, err := s.Command(t.Context(), "token", "create", "--role", "deployer", "--service", services).Output()
	must(t, err)
	return "export ROLLCALL_CLIENT_CONFIG= ROLLCALL_TOKEN=" + string(token)
}

// A deployer does all that a deploy takes without one refused request. What it may not do fails with a reason, and changes nothing.
func TestDeployer(t *testing.T) {
	runsLight(t)
	site := startSite(t, testsite.Options{Services: []string{"web", "canary"}})
	site.addBalancer(t, withHAProxy)
	for name, service := range map[string]string{"vm4": "web", "vm5": "web", "vm7": "canary"} {
		site.addNamed(t, name, service, "")
	}
	nodetest.Set(t, site.Client, "/_routes/shop.example.com", "web")
	dir := t.TempDir()
	job := inJob(t, site, "web,canary")
	runScript(t, dir, job+`for host in web/vm4 web/vm5 canary/vm7; do registry applied /services/$host --healthy; done
		registry drain vm4 --reason deploy --min-healthy 1 --for 1h --cut-after 1s --wait 1m
		registry applied web/vm4 --gone
		registry undrain vm4 --reason deploy --wait 1m
		registry route set shop.example.com web=90 canary=10 --wait 1m
		registry route set shop.example.com web --wait 1m
		registry hosts web
		registry status`)
	if logs := site.Logs(); strings.Contains(logs, "request denied") {
		t.Errorf("a request was refused:\n%s", logs)
	}

	runScript(t, dir, onNode(site)+`registry set /services/web/shared 127.0.0.9:1 --ttl 5m
		registry set /services/worker/shared 127.0.0.9:2 --ttl 5m
		registry drain 127.0.0.9 --reason repair; registry machines revoke vm7`)
	const state = "for key in $(registry ls -r /_drain | grep '/services/.*/[^~]') /_routes/shop.example.com; do registry get $key; done"
	runScript(t, dir, job+state+" >before")
	for command, cause := range map[string]string{
		"drain 127.0.0.9":                            "/_drain/services/worker/shared",
		"undrain 127.0.0.9 --all":                    "/_drain/services/worker/shared",
		"drain shared":                               "SERVICE/shared",
		"undrain canary/vm7 --all":                   "is revoked",
		"route set new.example.com web":              "does not exist",
		"route set shop.example.com worker --force":  "has the service worker",
		"route set shop.example.com web --https off": "writing /_https",
		"route rm shop.example.com":                  "removing a route",
		"set /_routes/shop.example.com web --ttl 1s": "ttl",
		"rm -r /_drain/services/web":                 "directory",
		"token create --role admin":                  "/_access",
		"get /creds/web":                             "reading /creds",
	} {
		out, err := exec.CommandContext(t.Context(), "sh", "-ec", job+"registry "+command).CombinedOutput()
		if err == nil || !strings.Contains(string(out), cause) || !strings.Contains(string(out), "is a deployer of web, canary") {
			t.Errorf("%s: got %v, want a refusal with %q:\n%s", command, err, cause, out)
		}
	}
	runScript(t, dir, job+state+" | diff before -")

	_, err := site.JoinHost(t.Context(), testsite.HostOptions{Name: "vm8", Service: "canary", Address: "127.0.0.1:1"})
	must(t, err)
	runScript(t, dir, job+"registry drain vm8; registry undrain vm8") // A machine that is stopped has no entry.
}
