package difftest

import (
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"testing"

	"rollcall/internal/test/testenv"
)

func TestMain(m *testing.M) {
	testenv.Overlap()
	code := m.Run()
	if code == 0 && !testing.Short() && !isSet("test.run") && !isSet("test.skip") && !isSet("test.list") {
		for _, problem := range seen.judge() {
			fmt.Println("FAIL:", problem)
			code = 1
		}
	}
	os.Exit(code)
}

func isSet(name string) bool {
	found := false
	flag.Visit(func(f *flag.Flag) { found = found || f.Name == name })
	return found
}

// etcdPool lends etcd servers to scenarios that run in parallel. It starts one when none is free.
type etcdPool struct {
	owner *testing.T
	mu    sync.Mutex
	free  []*Target
}

func newEtcdPool(t *testing.T) *etcdPool {
	t.Helper()
	testenv.Program(t, "etcd")
	return &etcdPool{owner: t}
}

// take lends an etcd without keys.
func (p *etcdPool) take() *Target {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.free) == 0 {
		return StartEtcd(p.owner)
	}
	target := p.free[0]
	p.free = p.free[1:]
	return target
}

// give takes an etcd back, without the keys of the scenario.
func (p *etcdPool) give(t *testing.T, target *Target, sc Scenario) {
	t.Helper()
	wipe(t, target, sc)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.free = append(p.free, target)
}

// wipe removes everything listed at the root, and the hidden names that the scenario's requests mention.
func wipe(t *testing.T, target *Target, sc Scenario) {
	t.Helper()
	names := map[string]bool{}
	root := parseTarget(http.MethodGet, "/", "").do(t.Context(), target)
	for _, child := range root.document().Node.Nodes {
		names[child.Key] = true
	}
	for _, step := range sc.Steps {
		for part := range strings.FieldsSeq(step.text) {
			if path, ok := strings.CutPrefix(part, "/v2/keys/_"); ok {
				name, _, _ := strings.Cut(path, "/")
				name, _, _ = strings.Cut(name, "?")
				names["/_"+name] = true
			}
		}
	}
	for name := range names {
		path := (&url.URL{Path: name}).EscapedPath()
		parseTarget(http.MethodDelete, path+"?recursive=true", "").do(t.Context(), target)
	}
}
