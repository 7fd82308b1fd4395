package charts_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/access"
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
