package charts_test

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
)

func renderSecureSync(t *testing.T, settings ...string) []object {
	t.Helper()
	text, err := render(t, "default", append(settings, "cluster.existingSecret=rollcall", "endpointSync.enabled=true")...)
	if err != nil {
		t.Fatal(err)
	}
	return objects(t, text)
}

func TestRuleOfSecureSync(t *testing.T) {
	t.Parallel()
	for services, hasDB := range map[string]bool{"null": true, "{web,api}": false} {
		rules := find(t, renderSecureSync(t, "endpointSync.services="+services), "ConfigMap", "rc-rollcall-access")
		var file struct {
			Rules []struct {
				Keys   []string
				Routes bool
			}
		}
		if err := yaml.Unmarshal([]byte(at[string](rules, "data", "access.yaml")), &file); err != nil {
			t.Fatal(err)
		}
		rule := file.Rules[len(file.Rules)-1]
		if !rule.Routes {
			t.Error("it cannot create routes")
		}
		for key, want := range map[string]bool{
			"/services/web/web-0.ns": true, "/_drain/services/api/east.api-0.ns": true, "/_hooks/east": true, "/_hooks/east:web": true,
			"/services/db/db-0.ns": hasDB, "/_drain/services/db/db-0.ns": hasDB,
			"/creds/web-0.ns": false, "/web/web-0.ns": false, "/services/web/vm4": false, "/services/web-0.ns": false, "/_hooks/@a/east": false,
		} {
			matches := func(pattern string) bool {
				ok, _ := path.Match(pattern, key)
				return ok
			}
			if slices.ContainsFunc(rule.Keys, matches) != want {
				t.Errorf("services %s, %s: want %v", services, key, want)
			}
		}
	}
	if _, err := render(t, "access", "endpointSync.services={web}"); err == nil {
		t.Error("a limit that has no effect is accepted")
	}
}

// Each pod gets its own token, and only in its init container.
func TestHooksJoin(t *testing.T) {
	t.Parallel()
	all := renderSecureSync(t, "cluster.join={10.0.0.1}", "balancer.enabled=true")
	for component, token := range map[string]string{"sync": "sync-token", "forget": "balancer-token"} {
		pod := podOf(find(t, all, "Deployment", "rc-rollcall-"+component))
		join := words(list(pod, "spec", "initContainers")[0], "args")
		if slices.Contains(join, "--forget-only") != (component == "forget") {
			t.Errorf("%s joins with %q", component, join)
		}
		volumes := fmt.Sprint(list(pod, "spec", "volumes"))
		if !strings.Contains(volumes, token) || !strings.Contains(volumes, "metadata.namespace") || strings.Contains(volumes, "ca.pem") {
			t.Errorf("%s has the volumes %s", component, volumes)
		}
		hooks := fmt.Sprint(list(pod, "spec", "containers"))
		if strings.Contains(hooks, "token") || !strings.Contains(hooks, "--metrics-only") {
			t.Errorf("%s has the container %s", component, hooks)
		}
	}
}
