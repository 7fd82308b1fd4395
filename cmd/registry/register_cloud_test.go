package main

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rollcall/internal/register/cloud/cloudtest"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/registry/client"
)

// newGuardedFleet runs a node with these rules, an administrator's token, and a balancer that uses no host.
func newGuardedFleet(t *testing.T, rules string) fleet {
	t.Helper()
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	rules = fmt.Sprintf("tokens: {root: %x}\n", sha256.Sum256([]byte("secret"))) + rules + "\n  - {role: admin, token: root}\n"
	n, _ := nodetest.Run(t, node.Config{Name: "n1", Access: write("access.yaml", rules)})
	c, err := client.New([]string{n.URL()}, client.Options{Token: client.TokenFile(write("token", "secret"))})
	if err != nil {
		t.Fatal(err)
	}
	f := fleet{t: t, url: n.URL(), Client: c}
	f.report("lb1")
	return f
}

// frontends returns the entries of /frontends.
func (f fleet) frontends() string {
	resp, err := f.Get(f.t.Context(), "/frontends", client.GetOptions{})
	if err != nil {
		return err.Error()
	}
	var values []string
	for _, n := range resp.Node.Nodes {
		values = append(values, n.Key+" "+n.Value)
	}
	return strings.Join(values, ", ")
}

// A machine in AWS proves who it is without a secret that somebody has given to it. When its group ends it, its services leave, and the
// group may go on. If the machine may stay, they return.
func TestRegisterInAWS(t *testing.T) {
	testenv.Long(t)
	aws := cloudtest.NewAWS(t)
	f := newGuardedFleet(t, `
issuers: {aws: {type: aws, url: "`+aws.URL+`", audience: rollcall, keys: `+aws.Keys+`}}
rules:
  - {role: host, issuer: aws, claims: {sub: "arn:aws:iam::123456789012:role/web*"}, keys: ["/frontends/{instance}"], own_address: true}`)
	const entry = `/frontends/i-1 {"addr":"10.0.1.1:80","zone":"eu-west-1a"}`
	const state = "autoscaling/target-lifecycle-state"
	host := start(t, testEnv([]string{
		"register", "--endpoints", f.url, "--key", "/frontends/{instance_id}", "--value", `{"addr":"10.0.1.1:80","zone":"{zone}"}`,
		"--cloud=aws", "--identity=aws", "--lifecycle-hook=drain",
	}))
	nodetest.Eventually(t, entry, f.frontends)
	aws.SetStates("", "Terminating:Wait")
	aws.Set(state, "Terminated")
	nodetest.Eventually(t, "drain", aws.Completed)
	if got := f.frontends(); got != "" {
		t.Errorf("the hook is completed, and there is %s", got)
	}
	aws.Set(state, "InService")
	nodetest.Eventually(t, entry, f.frontends)
	host.stop()
	host.wantCode(t, 0)
}

func TestRegisterInGCP(t *testing.T) {
	testenv.Long(t)
	gcp := cloudtest.NewGCP(t)
	f := newGuardedFleet(t, `
issuers: {gcp: {type: gcp, audience: shop, keys: `+gcp.Keys+`}}
rules:
  - {role: host, issuer: gcp, claims: {google: {compute_engine: {project_id: shop}}}, keys: ["/frontends/{instance}"], own_address: true}`)
	host := start(t, testEnv([]string{
		"register", "--endpoints", f.url, "--key", "/frontends/{instance_id}", "--value", "127.0.0.1:80", "--cloud=gcp", "--identity=gcp", "--audience=shop",
	}))
	nodetest.Eventually(t, "/frontends/web-1 127.0.0.1:80", f.frontends)
	gcp.Set("preempted", "TRUE")
	nodetest.Eventually(t, "", f.frontends)
	host.stop()
	host.wantCode(t, 0)
}
