package kubernetes

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/register/hooks"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// What a cluster can do instead of listing a slice.
const (
	refuses = "refuses"
	hangs   = "hangs"
)

// A cluster is an API with one slice.
type cluster struct {
	slice    atomic.Pointer[string]
	listings atomic.Int64
}

func newCluster(slice string) *cluster {
	c := &cluster{}
	c.put(slice)
	return c
}

func (c *cluster) put(slice string) { c.slice.Store(&slice) }

// serve ends a watch at each change, so that a listing follows.
func (c *cluster) serve(w http.ResponseWriter, r *http.Request) {
	now := *c.slice.Load()
	version := fmt.Sprintf("v%x", now)
	switch {
	case now == refuses:
		w.WriteHeader(http.StatusForbidden)
	case now == hangs || r.FormValue("resourceVersion") == version:
		for *c.slice.Load() == now && r.Context().Err() == nil {
			select {
			case <-time.After(10 * time.Millisecond):
			case <-r.Context().Done():
			}
		}
	case r.FormValue("watch") == "":
		fmt.Fprintf(w, `{"metadata":{"resourceVersion":%q},"items":[%s]}`, version, now)
		c.listings.Add(1)
	}
}

// sliceOf returns a slice with ports such as "web=80 admin=81", and ready pods such as "web-0=127.0.0.2".
func sliceOf(ports, pods string) string {
	list := func(pairs, form string) string {
		var all []string
		for pair := range strings.FieldsSeq(pairs) {
			name, value, _ := strings.Cut(pair, "=")
			all = append(all, fmt.Sprintf(form, name, value))
		}
		return strings.Join(all, ",")
	}
	return fmt.Sprintf(`{"metadata":{"name":"web-x","namespace":"shop","labels":{"rollcall.service":"frontends","kubernetes.io/service-name":"web"}},
		"ports":[%s],"endpoints":[%s]}`, list(ports, `{"name":%q,"protocol":"TCP","port":%s}`), list(pods, `{"targetRef":{"name":%q},"addresses":[%q]}`))
}

func newRegistry(t *testing.T) *client.Client {
	t.Helper()
	c, _ := nodetest.InMemory(t)
	return c
}

// awaitHosts waits until the entries of /frontends are these, each as KEY=ADDRESS:PORT.
func awaitHosts(t *testing.T, c *client.Client, want ...string) {
	t.Helper()
	lbtest.Eventually(t, time.Minute, fmt.Sprint("the hosts are ", want), func() bool {
		resp, err := c.Get(t.Context(), "/frontends", client.GetOptions{})
		if err != nil {
			return false
		}
		var got []string
		for _, n := range resp.Node.Nodes {
			var m hooks.Member
			if err := json.Unmarshal([]byte(n.Value), &m); err != nil {
				t.Fatal(err)
			}
			got = append(got, fmt.Sprintf("%s=%s:%d", strings.TrimPrefix(n.Key, "/frontends/"), m.Addr, m.Port))
		}
		slices.Sort(got)
		return slices.Equal(got, want)
	})
}
