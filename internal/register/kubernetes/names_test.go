package kubernetes

import (
	"fmt"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/base/text"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

func inGroup(name string) func(*Sync) {
	return func(s *Sync) { s.Group, s.DrainTimeout = name, time.Second }
}

// entryOf is the value that a group has written for the pod web-0.
func entryOf(group, addr string) string {
	return fmt.Sprintf(`{"addr":%q,"port":80,"instance_id":"web-0.shop","tags":{"autoscaling_group":%q}}`, addr, group)
}

// Two clusters have a pod of the same name. Only the one whose entry it is keeps the key without a group.
func TestTwoClusters(t *testing.T) {
	t.Parallel()
	const east, west = "east.web-0.shop=127.0.0.2:80", "west.web-0.shop=127.0.0.3:80"
	for name, c := range map[string]struct {
		before string
		want   []string
	}{
		"new":                     {"", []string{east, west}},
		"upgrade":                 {entryOf("east", "127.0.0.2"), []string{"web-0.shop=127.0.0.2:80", west}},
		"the group is added":      {entryOf("kubernetes.shop", "127.0.0.3"), []string{east, "web-0.shop=127.0.0.3:80"}},
		"a third one has no name": {entryOf("kubernetes.shop", "127.0.0.4"), []string{east, "web-0.shop=127.0.0.4:80", west}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				registry := newRegistry(t)
				if c.before != "" {
					nodetest.Set(t, registry, "/frontends/web-0.shop", c.before)
				}
				runSync(t, registry, newCluster(sliceOf("web=80", "web-0=127.0.0.2")).serve, inGroup("east"))
				runSync(t, registry, newCluster(sliceOf("web=80", "web-0=127.0.0.3")).serve, inGroup("west"))
				awaitHosts(t, registry, c.want...)
			})
		})
	}
}

// While a group is being added, the processes with and without it both register a new pod. One entry stays: that of the group.
func TestPodWithBothKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newRegistry(t)
		nodetest.Set(t, c, "/frontends/web-0.shop", entryOf("kubernetes.shop", "127.0.0.2"))
		nodetest.Set(t, c, "/frontends/east.web-0.shop", strings.Replace(entryOf("east", "127.0.0.2"), "web-0", "east.web-0", 1))
		runSync(t, c, newCluster(sliceOf("web=80", "web-0=127.0.0.2")).serve, inGroup("east"))
		awaitHosts(t, c, "east.web-0.shop=127.0.0.2:80")
	})
}

// A pod gives its key up to a cluster that still runs an earlier version, and does not fight for it.
func TestKeyIsTakenOver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, api := newRegistry(t), newCluster(sliceOf("web=80", "web-0=127.0.0.2 web-1=127.0.0.4"))
		nodetest.Set(t, c, "/frontends/web-0.shop", entryOf("east", "127.0.0.2"))
		runSync(t, c, api.serve, inGroup("east"))
		awaitHosts(t, c, "east.web-1.shop=127.0.0.4:80", "web-0.shop=127.0.0.2:80")
		api.put(sliceOf("web=80", "web-0=127.0.0.2"))
		lbtest.Eventually(t, time.Minute, "the pod has another key", func() bool {
			nodetest.Set(t, c, "/frontends/web-0.shop", entryOf("west", "127.0.0.3")) // As that version does at each poll.
			_, err := c.Get(t.Context(), "/frontends/east.web-0.shop", client.GetOptions{})
			return err == nil
		})
	})
}

// Both kinds of keys say when their pods have ended.
func TestEndedInGroup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		pods := sliceOf("web=80", "web-0=127.0.0.2 web-1=127.0.0.3")
		c, api := newRegistry(t), newCluster(strings.ReplaceAll(pods, `"addresses"`, `"conditions":{"terminating":true},"addresses"`))
		nodetest.Set(t, c, "/frontends/web-0.shop", entryOf("kubernetes.shop", "127.0.0.2"))
		runSync(t, c, api.serve, inGroup("east"))
		await := func(word string) {
			t.Helper()
			lbtest.Eventually(t, time.Minute, "both say "+word, func() bool {
				resp, err := c.Get(t.Context(), "/frontends", client.GetOptions{})
				return err == nil && len(resp.Node.Nodes) == 2 && strings.Contains(resp.Node.Nodes[0].Value, word) && strings.Contains(resp.Node.Nodes[1].Value, word)
			})
		}
		await("drain")
		api.put(sliceOf("", ""))
		await("ended")
	})
}

// Each key is visible, is an instance id, matches the access rule of its namespace, and differs from the others.
func TestKeys(t *testing.T) {
	t.Parallel()
	long, seen := strings.Repeat("p", text.MaxWordLen-len(".shop")), map[string]bool{}
	for _, group := range []string{"", "east", "west", "_north", long} {
		for _, pod := range []string{"web-0", long, "a" + long, "b" + long} {
			key := naming{group: group}.key(pod + ".shop")
			if matches, _ := path.Match("[^_]*.shop", key); !matches || !text.IsWord(key) || seen[key] {
				t.Errorf("%s in the group %q: %s", pod, group, key)
			}
			seen[key] = true
		}
	}
	if !seen["web-0.shop"] || !seen[long+".shop"] {
		t.Error("a key without a group has changed")
	}
}

// A pod that starts after the group was added gets the group's key, even if the terminating process without the group registers it first.
func TestLaterPodHasGroupsKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, api := newRegistry(t), newCluster(sliceOf("web=80", "web-1=127.0.0.4"))
		runSync(t, c, api.serve, inGroup("east"))
		awaitHosts(t, c, "east.web-1.shop=127.0.0.4:80")
		nodetest.Set(t, c, "/frontends/web-0.shop", entryOf("kubernetes.shop", "127.0.0.2"))
		api.put(sliceOf("web=80", "web-0=127.0.0.2 web-1=127.0.0.4"))
		awaitHosts(t, c, "east.web-0.shop=127.0.0.2:80", "east.web-1.shop=127.0.0.4:80")
	})
}
