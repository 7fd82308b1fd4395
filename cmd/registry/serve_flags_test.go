package main

import (
	"encoding/json"
	"fmt"
	"hash/fnv"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rollcall/internal/cli/settings"
	"rollcall/internal/server/node/nodetest"
	"rollcall/internal/test/testenv"
	"rollcall/lbsync/lbtest"
)

// flagCase is a flag of serve with a value, and how to see that it works.
type flagCase struct {
	flag, value string
	check       func(t *testing.T, base string)
}

// settingsOf are the flags of serve, with a directory and addresses that are free.
func settingsOf(t *testing.T) []flagCase {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "dot")
	listen, debug := "127.0.0.1:"+lbtest.FreePort(t), "127.0.0.1:"+lbtest.FreePort(t)
	peers := "127.0.0.1:" + lbtest.FreePort(t)
	return []flagCase{
		{"name", "dot", func(t *testing.T, base string) {
			t.Helper()
			if got := self(t, base); got.Name != "dot" {
				t.Errorf("the node calls itself %q", got.Name)
			}
		}},
		{"listen", listen, func(t *testing.T, base string) {
			t.Helper()
			if base != "http://"+listen || nodetest.Answer(t, "GET", base+"/v2/machines", "") != base {
				t.Errorf("the node is at %s", base)
			}
		}},
		{"advertise", "http://fe.example:4001,https://[2001:db8::1]:4002", checkAdvertised},
		{"data-dir", dir, func(t *testing.T, base string) {
			t.Helper()
			if _, err := os.Stat(nodetest.IndexFile(dir)); err != nil {
				t.Error(err)
			}
		}},
		{"max-body", "10", checkMaxBody},
		{"etcd-metrics", "true", func(t *testing.T, base string) {
			t.Helper()
			if text := nodetest.Answer(t, "GET", base+"/metrics", ""); !strings.Contains(text, "\netcd_debugging_store_watchers 0\n") {
				t.Error("etcd's names are not on /metrics")
			}
		}},
		{"etcd-metrics", "false", func(t *testing.T, base string) {
			t.Helper()
			if text := nodetest.Answer(t, "GET", base+"/metrics", ""); strings.Contains(text, "etcd_") {
				t.Error("etcd's names are on /metrics")
			}
		}},
		{"renewal-events", "true", func(t *testing.T, base string) {
			t.Helper()
			wantFirstChange(t, base, "old")
		}},
		{"renewal-events", "false", func(t *testing.T, base string) {
			t.Helper()
			wantFirstChange(t, base, "new")
		}},
		{"gossip-listen", peers, func(t *testing.T, base string) {
			t.Helper()
			if got := self(t, base); !slices.Equal(got.PeerURLs, []string{"http://" + peers}) {
				t.Errorf("other nodes reach the node at %v", got.PeerURLs)
			}
			nodetest.Eventually(t, "ok\n", func() string { return nodetest.Answer(t, "GET", base+"/readyz", "") }) // It looks for others first.
			if resp := nodetest.Request(t, "GET", base+"/v2/keys/", ""); resp.StatusCode != http.StatusOK {
				t.Errorf("a node that joins nobody answers %s", resp.Status)
			}
		}},
		{"join", "127.0.0.1:1,localhost:1", func(t *testing.T, base string) {
			t.Helper()
			nodetest.Eventually(t, "[+]store ok\n[-]sync failed: no peer found yet\n[+]clock ok\n", func() string {
				return nodetest.Answer(t, "GET", base+"/readyz", "")
			})
		}},
		{"cluster", "east", func(t *testing.T, base string) {
			t.Helper()
			h := fnv.New64a()
			h.Write([]byte("cluster east"))
			resp := nodetest.Request(t, "GET", base+"/v2/members", "")
			if got, want := resp.Header.Get("X-Etcd-Cluster-Id"), fmt.Sprintf("%016x", h.Sum64()); got != want {
				t.Errorf("the cluster's id is %s, want %s", got, want)
			}
		}},
		{"debug-listen", debug, func(t *testing.T, base string) {
			t.Helper()
			if got := nodetest.Answer(t, "GET", "http://"+debug+"/debug/pprof/", ""); !strings.Contains(got, "goroutine") {
				t.Errorf("profiles: %.100q", got)
			}
			if resp := nodetest.Request(t, "GET", base+"/debug/pprof/", ""); resp.StatusCode != http.StatusNotFound {
				t.Errorf("the client port has profiles: %s", resp.Status)
			}
		}},
	}
}

// Every flag does what it says. They take turns to come from the command line, the environment and the file:
// TestEveryFlagFromTheEnvironment and TestEveryFlagFromTheFile show that each source sets each flag.
func TestServeFlags(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	sources := []string{settings.Flag, settings.Environment, settings.File}
	for i, s := range append(settingsOf(t), limitSettings()...) {
		from := sources[i%len(sources)]
		t.Run(s.flag+" by "+from, func(t *testing.T) {
			t.Parallel()
			var args, vars []string
			if s.flag != "listen" {
				args = append(args, nodetest.AnyPort)
			}
			if s.flag == "join" {
				args = append(args, "--gossip-listen=127.0.0.1:0")
			}
			switch from {
			case settings.Flag:
				args = append(args, "--"+s.flag+"="+s.value)
			case settings.Environment:
				vars = append(vars, settings.EnvName(s.flag)+"="+s.value)
			default:
				args = append(args, "--config", writeConfig(t, settings.YAMLKey(s.flag)+": "+settings.Quoted(s.value)+"\n"))
			}
			s.check(t, nodetest.StartProcess(t, vars, args...).Base)
		})
	}
}

// A flag wins over the environment, and all settings go together.
func TestServeFlagsTogether(t *testing.T) {
	t.Parallel()
	s := nodetest.StartProcess(t, []string{"ROLLCALL_LISTEN=nonsense", "ROLLCALL_NAME=other", "ROLLCALL_MAX_BODY=10", "ROLLCALL_GOSSIP_LISTEN=127.0.0.1:0"},
		nodetest.AnyPort, "--name", "dot", "--advertise", "http://fe.example:4001", "--advertise", "https://[2001:db8::1]:4002",
		"--gossip-advertise", "10.9.9.9:7946", "--gossip-key-file", nodetest.KeyFile(t, "a"))
	if got := self(t, s.Base); got.Name != "dot" {
		t.Errorf("the node calls itself %q", got.Name)
	} else if !slices.Equal(got.PeerURLs, []string{"http://10.9.9.9:7946"}) {
		t.Errorf("other nodes reach the node at %v", got.PeerURLs)
	}
	checkAdvertised(t, s.Base)
	s.WaitReady(t)
	checkMaxBody(t, s.Base)
}

type memberJSON struct {
	Name       string   `json:"name"`
	ClientURLs []string `json:"clientURLs"`
	PeerURLs   []string `json:"peerURLs"`
}

// self is the one member that a node knows.
func self(t *testing.T, base string) memberJSON {
	t.Helper()
	var got struct{ Members []memberJSON }
	text := nodetest.Answer(t, "GET", base+"/v2/members", "")
	if err := json.Unmarshal([]byte(text), &got); err != nil || len(got.Members) != 1 {
		t.Fatalf("members: %s, %v", text, err)
	}
	return got.Members[0]
}

func checkAdvertised(t *testing.T, base string) {
	t.Helper()
	want := []string{"http://fe.example:4001", "https://[2001:db8::1]:4002"}
	if got := nodetest.Answer(t, "GET", base+"/v2/machines", ""); got != strings.Join(want, ", ") {
		t.Errorf("machines: %s", got)
	}
	if got := self(t, base); !slices.Equal(got.ClientURLs, want) {
		t.Errorf("members: %v", got)
	}
}

// checkMaxBody wants a limit of ten bytes.
func checkMaxBody(t *testing.T, base string) {
	t.Helper()
	if resp := nodetest.Request(t, "PUT", base+"/v2/keys/a", "value=12345"); resp.StatusCode != http.StatusRequestEntityTooLarge {
		t.Errorf("a body of 11 bytes: %s", resp.Status)
	}
	if resp := nodetest.Request(t, "PUT", base+"/v2/keys/a", "value=1234"); resp.StatusCode != http.StatusCreated {
		t.Errorf("a body of 10 bytes: %s", resp.Status)
	}
}

// wantFirstChange watches a key that gets a heartbeat with the value old, then the value
// new, and wants the watch to see the given one first.
func wantFirstChange(t *testing.T, base, want string) {
	t.Helper()
	key := base + "/v2/keys/frontends/fe1"
	nodetest.Answer(t, "PUT", key, "value=old&ttl=60")
	watch := nodetest.Request(t, "GET", key+"?wait=true", "") // has begun when its header is there
	nodetest.Answer(t, "PUT", key, "value=old&ttl=60")
	nodetest.Answer(t, "PUT", key, "value=new&ttl=60")
	var first struct{ Node struct{ Value string } }
	if err := json.NewDecoder(watch.Body).Decode(&first); err != nil || first.Node.Value != want {
		t.Errorf("the watch saw %q, %v; want %q", first.Node.Value, err, want)
	}
}
