package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"rollcall/internal/security/enroll"
	"rollcall/internal/test/testsite"
	"rollcall/registry/client"
)

// A runaway has a credential for the service blog, and the patterns of the keys that it may write.
type runaway struct {
	client *client.Client
	keys   []string
}

var runaways = map[string]func(*testing.T, *site) runaway{
	"host": func(t *testing.T, s *site) runaway {
		t.Helper()
		return runaway{s.joinedClient(t, "host", "--service=blog", "--port=1"), []string{
			"/_checks/services/blog/runaway:%s", "/_drain/services/blog/~%s",
		}}
	},
	"sync": func(t *testing.T, s *site) runaway {
		t.Helper()
		return runaway{s.joinedClient(t, "sync"), []string{
			"/_hooks/%s:blog", "/_drain/services/blog/%s.x", "/services/blog/%s.x", enroll.SyncLeaseDir([]string{"blog"}) + "%s",
		}}
	},
	"balancer": func(t *testing.T, s *site) runaway {
		t.Helper()
		b, err := s.JoinBalancer(t.Context(), testsite.BalancerOptions{Name: "runaway"})
		must(t, err)
		return runaway{s.clientAt(t, b.Path("var/lib/rollcall/balancer")), []string{"/_lbsync/%s/runaway.0a1b2c3d"}}
	},
	"deployer": func(t *testing.T, s *site) runaway {
		t.Helper()
		_, token, _ := strings.Cut(strings.TrimSpace(inJob(t, s, "blog")), "ROLLCALL_TOKEN=")
		c, err := client.New(s.Endpoints(), client.Options{TLS: s.TLS, Token: func() (string, error) { return token, nil }})
		must(t, err)
		return runaway{c, []string{"/_drain/services/blog/%s", "/_checks/services/blog/%s"}}
	},
}

// joinedClient joins a machine named runaway without starting its programs.
func (s *site) joinedClient(t *testing.T, role string, args ...string) *client.Client {
	t.Helper()
	out, err := s.Command(t.Context(), "token", "create", "--role", role, "--service", "blog", "--json").Output()
	var created struct{ Token string }
	must(t, err, json.Unmarshal(out, &created))
	root := t.TempDir()
	join := []string{"join", s.Nodes[0].URL, "--token", created.Token, "--name=runaway", "--no-start", "--root", root}
	s.mustRun(t, append(join, args...)...)
	return s.clientAt(t, root+"/var/lib/rollcall/"+role)
}

func (s *site) clientAt(t *testing.T, dir string) *client.Client {
	t.Helper()
	conf, err := client.TLSFiles{CACert: s.Nodes[0].Path("etc/rollcall/ca.pem"), Cert: dir + "/cert.pem", Key: dir + "/key.pem"}.Config()
	must(t, err)
	c, err := client.New(s.Endpoints(), client.Options{TLS: conf})
	must(t, err)
	return c
}

// fill writes ever smaller values until each kind of write is refused for a limit, and returns the last refusal.
func (r runaway) fill(t *testing.T) (refusal error) {
	t.Helper()
	written := 0
	for _, size := range []int{1_000_000, 60_000, 1000, 1} {
		for _, pattern := range r.keys {
			for _, ttl := range []time.Duration{0, time.Hour} {
				for refusal = nil; refusal == nil; written++ {
					options := client.SetOptions{TTL: ttl, NoValueOnSuccess: true}
					_, refusal = r.client.Set(t.Context(), fmt.Sprintf(pattern, fmt.Sprint("k", written)), strings.Repeat("x", size), options)
				}
				if !strings.Contains(refusal.Error(), "Limit reached") {
					t.Fatal(refusal)
				}
			}
		}
	}
	return refusal
}

// Each limited role writes as much as it can. Then another service gets a new host, and deploys.
func TestRunawayHarmsNoOtherService(t *testing.T) {
	runsLight(t)
	for role, start := range runaways {
		t.Run(role, func(t *testing.T) {
			s := startSite(t, testsite.Options{Services: []string{"web", "blog"}, Env: []string{"ROLLCALL_MAX_BYTES=4194304"}})
			s.addBalancer(t, withHAProxy)
			old := s.addHost(t, "web", "")
			if refusal := start(t, s).fill(t); !strings.Contains(refusal.Error(), "limits.md#roles") {
				t.Errorf("the last refusal is not for the role: %v", refusal)
			}
			next := s.addHost(t, "web", "")
			runScript(t, t.TempDir(), inJob(t, s, "web")+fmt.Sprintf(`registry applied %s --healthy
				registry drain %s --reason deploy --min-healthy 1 --wait 1m
				registry undrain %[2]s --reason deploy --wait 1m`, next.Key, old.Key))
			s.switchOff(t, old, syscall.SIGTERM)
			s.awaitPages(t, next)
		})
	}
}

// An administrator's script has filled the store.
func TestFullStoreTakesDrainsAndRevocations(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{Env: []string{"ROLLCALL_MAX_BYTES=1048576"}})
	s.addBalancer(t, withHAProxy)
	hosts := []*host{s.addHost(t, "web", ""), s.addHost(t, "web", ""), s.addHost(t, "web", "")}
	s.mustRun(t, "applied", hosts[2].Key, "--healthy")
	if refusal := (runaway{s.Client, []string{"/junk/%s"}}).fill(t); !strings.Contains(refusal.Error(), "max-bytes") {
		t.Fatal(refusal)
	}
	s.mustRun(t, "drain", hosts[0].Key, "--wait=1m")
	s.mustRun(t, "machines", "revoke", hosts[1].Name)
	s.awaitPages(t, hosts[2])
	s.mustRun(t, "rm", "-r", "/junk")
}
