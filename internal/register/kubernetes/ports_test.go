package kubernetes

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/register/hooks"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

func TestPort(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		ports, label     string
		used, registered uint16
		want             string
	}{
		{"web=80", "", 81, 81, "80 <nil>"},
		{"plain=80 tls=80", "", 0, 0, "80 <nil>"},
		{"web=80 admin=9", "admin", 80, 80, "9 <nil>"},
		{"web=80 admin=9", "9", 0, 0, "9 <nil>"},
		{"web=80 admin=9", "", 80, 9, "80 the Service shop/web has the ports [9 80], and its pods are registered with 80"},
		{"web=80 admin=9", "", 0, 80, "80 the Service"},
		{"http=80 admin=9", "", 0, 0, "80 the Service"},
		{"grpc=90 http=80", "", 90, 0, "90 the Service"},
		{"grpc=90 http=80", "", 0, 90, "90 the Service"},
		{"web=80 admin=9", "", 81, 81, "0 cannot register the pods of Service shop/web: it has the ports [9 80]; select one with its label rollcall.port"},
		{"http=80", "htp", 80, 80, "0 cannot register the pods of Service shop/web: its label rollcall.port=htp"},
		{"", "", 80, 80, "0 cannot register the pods of Service shop/web: it has no TCP port"},
	} {
		var s endpointSlice
		if err := json.Unmarshal([]byte(sliceOf(c.ports, "a=127.0.0.2")), &s); err != nil {
			t.Fatal(err)
		}
		s.Metadata.Labels[portLabel] = c.label
		if got := fmt.Sprintln(s.port([]uint16{c.used}, map[string]hooks.Member{"b": {Port: c.registered}})); !strings.HasPrefix(got, c.want) {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

// A second port is a fault when it appears. Pods join on the first one, also after all pods and the process have been replaced.
func TestSecondPort(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const two = "grpc=90 http=80"
		c, api := newRegistry(t), newCluster(sliceOf("grpc=90", "a=127.0.0.2"))
		var set faults.Set
		stop := runSync(t, c, api.serve, func(s *Sync) { s.Faults, s.DrainTimeout = &set, time.Second })
		awaitHosts(t, c, "a.shop=127.0.0.2:90")
		api.put(sliceOf(two, "a=127.0.0.2"))
		lbtest.Eventually(t, time.Minute, "it is a fault", func() bool { return set.Has(faults.Config, "frontends") })
		api.put(sliceOf("", ""))
		awaitHosts(t, c)
		stop()
		api.put(sliceOf(two, "b=127.0.0.3"))
		var second faults.Set
		runSync(t, c, api.serve, func(s *Sync) { s.Faults = &second })
		awaitHosts(t, c, "b.shop=127.0.0.3:90")

		api.put(strings.Replace(sliceOf("grpc=90 admin=9", "b=127.0.0.3 c=127.0.0.4"), `"labels":{`, `"labels":{"rollcall.port":"typo",`, 1))
		lbtest.Eventually(t, time.Minute, "the label is a fault", func() bool { return strings.Contains(fmt.Sprint(second.Lines(faults.Config)), "typo") })
		awaitHosts(t, c, "b.shop=127.0.0.3:90")

		api.put("")
		lbtest.Eventually(t, time.Minute, "the port is forgotten with its Service", func() bool {
			_, err := c.Get(t.Context(), "/_hooks/kubernetes.shop:frontends", client.GetOptions{})
			return client.IsNotFound(err)
		})
	})
}

// A cluster that gets a name stays on its port, whether only its entries or only the saved ports name it.
func TestPortOutlastsNaming(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for key, c := range map[string]struct{ value, want string }{
			"/frontends/web-0.shop":             {entryOf("kubernetes.shop", "127.0.0.2"), "web-0.shop"},
			"/_hooks/kubernetes.shop:frontends": {`{"shop/web":[80]}`, "east.web-0.shop"},
		} {
			registry := newRegistry(t)
			nodetest.Set(t, registry, key, c.value)
			runSync(t, registry, newCluster(sliceOf("web=80 http=9090", "web-0=127.0.0.2 web-1=127.0.0.3")).serve, inGroup("east"))
			awaitHosts(t, registry, slices.Sorted(slices.Values([]string{c.want + "=127.0.0.2:80", "east.web-1.shop=127.0.0.3:80"}))...)
		}
	})
}
