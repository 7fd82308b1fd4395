package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/ops/machines"
	"rollcall/internal/register/hooks"
	"rollcall/internal/server/direct"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// slice has one pod in some conditions, as Kubernetes 1.34 lists it.
func slice(conditions string) string {
	return `{"metadata":{"name":"web-x","namespace":"shop","labels":{"rollcall.service":"frontends"}},"ports":[{"name":"","protocol":"TCP","port":8080}],
		"endpoints":[{"addresses":["127.0.0.2"],"conditions":{` + conditions + `},"targetRef":{"kind":"Pod","name":"web-1"},"zone":"z1"}]}`
}

func TestMembers(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		slice(`"ready":true,"serving":true`):                      "map[web-1.shop:{127.0.0.2 8080  z1 0  false 0 0}]",
		slice(`"ready":true,"serving":false`):                     "down",
		slice(`"ready":false`):                                    "down",
		slice(`"ready":false,"serving":true,"terminating":true`):  "drain",
		slice(`"ready":false,"serving":false,"terminating":true`): "map[] <nil>",
	} {
		var s endpointSlice
		members := map[string]hooks.Member{}
		err := json.Unmarshal([]byte(text), &s)
		s.addTo(members, 8080)
		if got := fmt.Sprint(members, err); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

// A process that starts while the API is away keeps the pods from expiring.
func TestStartWithoutAPI(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newRegistry(t)
		nodetest.Set(t, c, "/frontends/web-1.shop", `{"addr":"127.0.0.2","port":80,"instance_id":"web-1.shop","tags":{"autoscaling_group":"kubernetes.shop"}}`)
		runSync(t, c, http.NotFound)
		lbtest.Eventually(t, time.Minute, "it is renewed", func() bool {
			resp, err := c.Get(t.Context(), "/frontends/web-1.shop", client.GetOptions{})
			return err == nil && resp.Node.TTL > 0
		})
	})
}

// An API that refuses is a fault until it answers, and so is a slice without a clear port.
func TestFaults(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var items atomic.Pointer[string]
		var set faults.Set
		runSync(t, newRegistry(t), func(w http.ResponseWriter, r *http.Request) {
			if list := items.Load(); list == nil {
				w.WriteHeader(http.StatusForbidden)
			} else if r.FormValue("watch") == "" {
				fmt.Fprintf(w, `{"items":[%s]}`, *list)
			}
		}, func(s *Sync) { s.Faults = &set })
		await := func(want string) {
			t.Helper()
			lbtest.Eventually(t, time.Minute, want, func() bool { return strings.HasPrefix(fmt.Sprint(set.Lines(faults.Kinds()...)), want) })
		}
		await("[source Kubernetes: HTTP status 403")
		items.Store(new(strings.Replace(slice(""), `"ports":[`, `"ports":[{"name":"admin","protocol":"TCP","port":9},`, 1)))
		await("[config frontends: ")
		items.Store(new(slice("")))
		await("[]")
	})
}

// One of two processes writes. The other one takes over, and removes the pods of a Service that it has never seen.
func TestSync(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newRegistry(t)
		lbtest.Follow(t, c, "lb1", "/frontends")
		events := make(chan string)
		run := func(items string) (stop func()) {
			return runSync(t, c, func(w http.ResponseWriter, r *http.Request) {
				if r.FormValue("resourceVersion") != "7" {
					fmt.Fprintf(w, `{"metadata":{"resourceVersion":"7"},"items":[%s]}`, items)
					return
				}
				for http.NewResponseController(w).Flush() == nil && r.Context().Err() == nil {
					select {
					case e := <-events:
						fmt.Fprintln(w, e)
					case <-r.Context().Done():
					}
				}
			})
		}
		await := func(want string) {
			t.Helper()
			lbtest.Eventually(t, time.Minute, want, func() bool { return strings.Contains(nodetest.Get(t, c, "/frontends/web-1.shop"), want) })
		}
		stopFirst := run(slice(""))
		await(`"zone":"z1"`)
		run("")
		events <- `{"type":"MODIFIED","object":` + slice(`"terminating":true`) + `}`
		await("drain")
		time.Sleep(leaseInterval) // The second one has asked for its turn.
		if nodetest.Get(t, c, "/_drain/frontends/web-1.shop") != "404" {
			t.Error("both write")
		}
		stopFirst()
		await("404")
	})
}

func runSync(t *testing.T, c *client.Client, api http.HandlerFunc, changes ...func(*Sync)) (stop func()) {
	t.Helper()
	s := &Sync{
		API: &API{nodetest.MemoryURL, &http.Client{Transport: &direct.Transport{Handler: api}}, func() (string, error) { return "t", nil }}, Namespace: "shop",
		Machines: &machines.Machines{Client: c, Reports: "/_lbsync"}, DrainTimeout: time.Minute, Log: slog.New(slog.DiscardHandler),
	}
	for _, change := range changes {
		change(s)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.Run(ctx) })
	t.Cleanup(running.Wait)
	return cancel
}

// Only a terminating pod that has left its slice has ended. In the other cases it may be the last one that serves.
func TestEnded(t *testing.T) {
	t.Parallel()
	ready, terminating, failing := slice(""), slice(`"terminating":true`), slice(`"terminating":true,"serving":false`)
	without := strings.Replace(ready, "web-1", "web-2", 1)
	for name, c := range map[string]struct {
		listings []string
		ended    bool
	}{
		"terminated":                  {[]string{ready, terminating, without}, true},
		"terminated with its Service": {[]string{ready, failing, ""}, true},
		"still serves":                {[]string{ready, terminating}, false},
		"finishes its requests":       {[]string{terminating, failing}, false},
		"the selector changes":        {[]string{ready, without}, false},
		"an empty listing":            {[]string{terminating, ""}, false},
		"moves to another slice":      {[]string{terminating, without + "," + strings.Replace(terminating, "web-x", "web-y", 1)}, false},
		"a successor has its name":    {[]string{terminating, without, ready, without}, false},
	} {
		var s service
		for _, text := range c.listings {
			var all []endpointSlice
			if err := json.Unmarshal([]byte("["+text+"]"), &all); err != nil {
				t.Fatal(err)
			}
			s.set(all)
		}
		if got, err := hooks.EndSource(&s).Ended(t.Context(), []string{"web-1.shop"}); err != nil || (len(got) == 1) != c.ended {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
}
