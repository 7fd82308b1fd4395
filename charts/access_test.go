package charts_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"rollcall/internal/security/access"
)

// The rules that the chart makes are good for a node.
func TestRulesAreGood(t *testing.T) {
	t.Parallel()
	rules := find(t, objects(t, mustRender(t, "access")), "ConfigMap", "rc-rollcall-access")
	path := filepath.Join(t.TempDir(), "access.yaml")
	if err := os.WriteFile(path, []byte(at[string](rules, "data", "access.yaml")), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := access.Check(path, slog.New(slog.DiscardHandler)); err != nil {
		t.Error(err)
	}
}

// The pod that forgets balancers asks for those of the chart, may only get pods, and can be switched off. The balancers get no token.
func TestForgetsDeletedPods(t *testing.T) {
	t.Parallel()
	all := objects(t, mustRender(t, "access"))
	balancer, forget := find(t, all, "Deployment", "rc-rollcall-balancer"), find(t, all, "Deployment", "rc-rollcall-forget")
	if args := words(list(podOf(forget), "spec", "containers")[0], "args"); !slices.Contains(args, "--balancers=deployment/"+balancer.name()) {
		t.Errorf("arguments %q", args)
	}
	if rules := fmt.Sprint(find(t, all, "Role", "rc-rollcall-forget-ns")["rules"]); rules != "[map[apiGroups:[] resources:[pods] verbs:[get]]]" {
		t.Errorf("rules %s", rules)
	}
	for _, o := range []object{balancer, forget} {
		volumes := fmt.Sprint(list(podOf(o), "spec", "volumes"))
		hasToken := strings.Contains(volumes, "serviceAccountToken:map[expirationSeconds")
		if !strings.Contains(volumes, "kube-root-ca.crt") || !strings.Contains(volumes, "metadata.namespace") || hasToken != (o.name() == forget.name()) {
			t.Errorf("%s has the volumes %s", o, volumes)
		}
	}
	for _, off := range []string{"balancer.forgetDeletedPods=false", "balancer.lbsync.extraConfig.report=none"} {
		if text, err := render(t, "access", off); err != nil || strings.Contains(text, "forget") {
			t.Errorf("%s: %v, or it is still there", off, err)
		}
	}
}

// The rules let the sync write the keys of a group, and are the same without it: a new group does not wait for the nodes.
func TestGroup(t *testing.T) {
	t.Parallel()
	all := objects(t, mustRender(t, "access"))
	if args := words(list(podOf(find(t, all, "Deployment", "rc-rollcall-sync")), "spec", "containers")[0], "args"); !slices.Contains(args, "--group=east") {
		t.Errorf("arguments %q", args)
	}
	text := at[string](find(t, all, "ConfigMap", "rc-rollcall-access"), "data", "access.yaml")
	var file struct{ Rules []struct{ Keys []string } }
	if err := yaml.Unmarshal([]byte(text), &file); err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{
		"/_hooks/east", "/_hooks/east:frontends", "/frontends/east.web-0.ns", "/_drain/frontends/east.web-0.ns",
		"/services/web/east.web-0.ns", "/_drain/services/web/east.web-0.ns",
	} {
		allowed := false
		for _, rule := range file.Rules {
			allowed = allowed || slices.ContainsFunc(rule.Keys, func(pattern string) bool { ok, _ := filepath.Match(pattern, key); return ok })
		}
		if !allowed {
			t.Errorf("no rule for %s", key)
		}
	}
	without, err := render(t, "access", "endpointSync.group=")
	if err != nil || strings.Contains(without, "--group") {
		t.Fatalf("%v, or it has a group", err)
	}
	if at[string](find(t, objects(t, without), "ConfigMap", "rc-rollcall-access"), "data", "access.yaml") != text {
		t.Error("the rules depend on the group")
	}
}
