package main

import (
	"cmp"
	"context"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/drain"
	"rollcall/internal/model/pool"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/model/traffic"
	"rollcall/internal/server/node/nodetest"
	"rollcall/registry/client"
)

// The hosts and load balancers of a golden scenario exist only as the keys that they would write.

const (
	goldenConfig = "/etc/haproxy/haproxy.cfg"
	goldenMember = "0a1b2c3d"
)

func (g *golden) put(key, value string, ttl time.Duration) {
	if _, err := g.client.Set(context.Background(), key, value, client.SetOptions{TTL: ttl}); err != nil {
		g.t.Error(err)
	}
	g.values[key] = value
}

// set writes a key without a TTL.
func (g *golden) set(key, value string) { g.put(key, value, 0) }

// register writes an entry that outlasts the test.
func (g *golden) register(key, value string) { g.put(key, value, time.Hour) }

// expire writes entries, and waits until they have expired.
func (g *golden) expire(entries map[string]string) {
	for key, value := range entries {
		g.put(key, value, time.Second)
	}
	for key := range entries {
		nodetest.Eventually(g.t, "true", func() string {
			_, err := g.client.Get(g.t.Context(), key, client.GetOptions{})
			return strconv.FormatBool(client.IsNotFound(err))
		})
	}
}

// report returns that of a current lbsync. Each host is "KEY ADDRESS STATE [SESSIONS]", and is served with its latest value.
func (g *golden) report(name, prefix string, hosts ...string) reports.Report {
	r := reports.Report{
		Version: 1, Name: name, Kind: "haproxy", Config: goldenConfig, Member: goldenMember, Service: path.Base(prefix), Prefix: prefix,
		InSync: true, At: time.Now().Add(-time.Hour), Complete: true, Checked: true,
	}
	for _, host := range hosts {
		fields := append(strings.Fields(host), "0")
		sessions, _ := strconv.Atoi(fields[3])
		r.Hosts = append(r.Hosts, reports.Host{
			Key: fields[0], Addr: netip.MustParseAddrPort(fields[1]), State: fields[2], Sessions: sessions,
			Hash: reports.ValueHash(g.values[prefix+"/"+fields[0]]),
		})
	}
	return r
}

// publish writes a report that never changes.
func (g *golden) publish(r reports.Report) {
	if key := reports.Dir(dirs.Reports, r.Prefix) + "/" + r.Name + "." + goldenMember; g.values[key] != r.Text() {
		g.set(key, r.Text())
	}
}

// enroll makes the writer of a report a member, or adds the prefix to it.
func (g *golden) enroll(r reports.Report) {
	g.changeMember(r.Name, func(m *reports.Member) { m.Prefixes = append(m.Prefixes, r.Prefix) })
}

func (g *golden) changeMember(name string, change func(*reports.Member)) {
	m := reports.Member{ID: goldenMember, Name: name, Config: goldenConfig}
	if known, err := reports.ParseMember(g.values[m.Key(dirs.Reports)]); err == nil {
		m = known
	}
	change(&m)
	g.set(m.Key(dirs.Reports), m.Text())
}

// route writes the route report of a load balancer.
func (g *golden) route(r route.Report) {
	g.changeMember(r.Name, func(m *reports.Member) { m.Routes = true })
	g.set(reports.Routes.Key(dirs.Reports, r.Header), r.Text())
}

// count writes the traffic summary of lb1.
func (g *golden) count(services map[string]traffic.Service) {
	summary := traffic.Summary{Name: "lb1", Config: goldenConfig, Member: goldenMember, Services: services}
	g.set(traffic.Dir(dirs.Reports)+"/lb1."+goldenMember, summary.Text())
}

// follow publishes a report that obeys drain marks, and confirms them and questions if it is a member's.
func (g *golden) follow(r reports.Report) {
	if r.Member != "" {
		g.enroll(r)
	}
	g.following = append(g.following, r)
	g.answer()
}

// answer brings the reports of [golden.follow] up to date.
func (g *golden) answer() {
	marks := map[string]string{}
	if resp, err := g.client.Get(context.Background(), dirs.Drains, client.GetOptions{Recursive: true}); err == nil {
		for todo := resp.Node.Nodes; len(todo) > 0; todo = append(todo[1:], todo[0].Nodes...) {
			if !todo[0].Dir {
				marks[todo[0].Key] = todo[0].Value
			}
		}
	}
	var ids []string
	for _, key := range slices.Sorted(maps.Keys(marks)) {
		if _, id, isQuestion := drain.ParseQuestion(key); isQuestion {
			ids = append(ids, id)
		} else if id := drain.Parse(marks[key]).ID; id != "" {
			ids = append(ids, id)
		}
	}
	for _, r := range g.following {
		if r.Hosts = slices.Clone(r.Hosts); r.Member != "" {
			r.Confirmed = ids
		}
		for i, h := range r.Hosts {
			key := r.Prefix + "/" + h.Key
			server, _ := pool.ParseValue(g.values[key], h.Addr.Port())
			own, machine := marks[drain.Key(key)], marks[drain.Key(drain.Machine(key, server.InstanceID))]
			if cmp.Or(own, machine) != "" {
				r.Hosts[i].State = string(drain.Parse(own).With(drain.Parse(machine)).State())
			}
		}
		g.publish(r)
	}
}

// silentWatches lets a command in a synctest bubble use a real node. A watch never fires: on the network, it would stop the bubble's clock,
// and the number of requests would depend on timing.
type silentWatches struct{ next http.RoundTripper }

func (s silentWatches) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Query().Get("wait") == "true" {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return s.next.RoundTrip(r)
}

// RoundTrip carries and counts the requests of a command. The load balancers have answered a change before the command learns that it is
// made.
func (g *golden) RoundTrip(r *http.Request) (*http.Response, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.requests++
	resp, err := g.network.RoundTrip(prolongCheck(r))
	if r.Method != http.MethodGet {
		g.answer()
		if g.afterWrite != nil {
			g.afterWrite()
		}
	}
	return resp, err
}

// prolongCheck makes a question to an agent outlast the test. The node's clock is real, so on a slow machine the question would expire
// while the command's clock stands still, and the command would ask again.
func prolongCheck(r *http.Request) *http.Request {
	if r.Method != http.MethodPut || !strings.Contains(r.URL.Path, "/_checks/") {
		return r
	}
	r = r.Clone(r.Context())
	_ = r.ParseForm() // The client has encoded it.
	r.PostForm.Set("ttl", "3600")
	body := r.PostForm.Encode()
	r.Body = io.NopCloser(strings.NewReader(body))
	r.ContentLength = int64(len(body))
	return r
}
