package ops_test

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/wait"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/https"
	"rollcall/internal/model/https/httpstest"
	"rollcall/internal/model/reports"
	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
	"rollcall/internal/ops"
	"rollcall/internal/ops/certs"
	"rollcall/internal/ops/routes"
	"rollcall/internal/ops/services"
	"rollcall/internal/server/node/nodetest"
	"rollcall/registry/client"
)

const (
	shop  = "shop.example.com"
	limit = time.Minute
)

// A reply is what a report says about the change.
type reply int

const (
	lacks reply = iota
	confirms
	refuses
	fails // It cannot apply anything now.
)

// A topic has what the table needs to know about one.
type topic struct {
	change func(context.Context, ops.Session) error
	report func(*cluster, reports.Header, reply) string
	// older is how a wait ends beside an lbsync from before the topic.
	older ending
}

var topics = map[*reports.Topic]topic{
	reports.Routes:   {setRoute, reportRoutes, ending{succeeds, 0, "routes are off on lb2"}},
	reports.Settings: {setSticky, reportSettings, ending{unmet, 2 * time.Second, "lb2: its lbsync is too old"}},
	reports.HTTPS:    {addCertificate, reportHTTPS, ending{unmet, 2 * time.Second, "lb2: its lbsync is too old"}},
}

// An ending is the result of a command, its duration, and a part of its output.
type ending struct {
	result string
	after  time.Duration
	says   string
}

const (
	succeeds = "succeeds"
	unmet    = "fails"
	unknown  = "cannot confirm"
)

// lb1 confirms each change immediately, unless a row says otherwise. The rows are about lb2.
func TestEveryTopicEndsItsWaitByOneRule(t *testing.T) {
	t.Parallel()
	const later = 10 * time.Second
	rows := map[string]func(*cluster) ending{
		"slow": func(c *cluster) ending {
			c.after(later, func() { c.report(lb2, confirms) })
			return ending{succeeds, later, "lb2: "}
		},
		"silent": func(c *cluster) ending {
			c.dropReport(lb2)
			return ending{unknown, limit, "--forget lb2.00000002"}
		},
		"older": func(c *cluster) ending {
			c.downgrade(lb2)
			return topics[c.topic].older
		},
		"vanished": func(c *cluster) ending {
			c.after(later, func() {
				c.dropReport(lb2)
				c.remove(lb2.Key(dirs.Reports))
			})
			return ending{unknown, limit, "lb2: it vanished"}
		},
		"shut down": func(c *cluster) ending {
			ended := lb2
			ended.Ended = true
			c.after(later, func() { c.enrol(ended) })
			return ending{succeeds, later, "lb1: "}
		},
		"rebooted": func(c *cluster) ending {
			c.dropReport(lb2)
			c.enrol(reports.Placeholder(lb2))
			c.after(later, func() { c.report(lb2, confirms) })
			return ending{succeeds, later, "lb2: "}
		},
		"rebooted without lbsync": func(c *cluster) ending {
			c.dropReport(lb2)
			c.enrol(reports.Placeholder(lb2))
			return ending{unknown, limit, "--forget lb2.00000002"}
		},
		"refusing": func(c *cluster) ending {
			c.after(0, func() { c.report(lb2, refuses) })
			return ending{unmet, 2 * time.Second, "lb2: "}
		},
		"refusing for a moment": func(c *cluster) ending {
			c.after(0, func() { c.report(lb2, refuses) })
			c.after(time.Second, func() { c.report(lb2, confirms) })
			return ending{succeeds, time.Second, "lb2: "}
		},
		"refusing, after lb1 has": func(c *cluster) ending {
			c.first = refuses
			c.after(later, func() { c.report(lb2, refuses) })
			return ending{unmet, later + 2*time.Second, "lb2: "}
		},
		"silent, while lb1 refuses": func(c *cluster) ending {
			c.first = refuses
			c.dropReport(lb2)
			return ending{unmet, 2 * time.Second, "--forget lb2.00000002"}
		},
		"failing": func(c *cluster) ending {
			c.report(lb2, fails)
			return ending{unmet, limit, "disk full"}
		},
	}
	for _, topic := range reports.Topics {
		if topics[topic].change == nil {
			t.Fatalf("add %s to the topics of this test", topic.Keys)
		}
		for name, prepare := range rows {
			t.Run(topic.Keys[2:]+"/"+name, func(t *testing.T) {
				t.Parallel()
				synctest.Test(t, func(t *testing.T) {
					c := newCluster(t, topic)
					want := prepare(c)
					got := c.run()
					isOnTime := (got.after - want.after).Abs() <= time.Second
					if got.result != want.result || !isOnTime || !strings.Contains(got.says, want.says) {
						t.Errorf("it %s after %v:\n%s\nwant: it %s after %v, with %q", got.result, got.after, got.says, want.result, want.after, want.says)
					}
				})
			})
		}
	}
}

var (
	lb1 = newMember(1)
	lb2 = newMember(2)
)

func newMember(n int) reports.Member {
	m := reports.Member{ID: fmt.Sprintf("%08d", n), Name: fmt.Sprint("lb", n), Config: "/lb.cfg", Prefixes: []string{"/services/web"}}
	return reports.WithAllTopics(m)
}

// A cluster is a node in memory, with two load balancers that lack the change.
type cluster struct {
	*testing.T
	snapshot.Source
	topic       *reports.Topic
	transport   http.RoundTripper
	certificate *https.Certificate
	first       reply // of lb1
}

func newCluster(t *testing.T, topic *reports.Topic) *cluster {
	t.Helper()
	direct, transport := nodetest.InMemory(t)
	c := &cluster{T: t, Client: direct, Reports: dirs.Reports, topic: topic, transport: transport, first: confirms}
	if topic == reports.HTTPS {
		c.issueCertificate()
	}
	for _, m := range []reports.Member{lb1, lb2} {
		c.enrol(m)
		c.report(m, lacks)
	}
	return c
}

func (c *cluster) set(key, value string) { nodetest.Set(c.T, c.Client, key, value) }

func (c *cluster) enrol(m reports.Member) { c.set(m.Key(dirs.Reports), m.Text()) }

func (c *cluster) remove(key string) {
	if _, err := c.Client.Delete(c.Context(), key, client.DeleteOptions{}); err != nil {
		c.Error(err)
	}
}

func (c *cluster) report(m reports.Member, r reply) {
	header := reports.HeaderOf(m)
	c.set(c.topic.Key(dirs.Reports, header), topics[c.topic].report(c, header, r))
}

func (c *cluster) dropReport(m reports.Member) {
	c.remove(c.topic.Key(dirs.Reports, reports.HeaderOf(m)))
}

// downgrade leaves a member the topics that came before this one, and a report about its hosts.
func (c *cluster) downgrade(m reports.Member) {
	c.dropReport(m)
	c.enrol(reports.Member{ID: m.ID, Name: m.Name, Config: m.Config, Prefixes: m.Prefixes, Routes: c.topic != reports.Routes})
	hosts := reports.Report{Version: 1, Name: m.Name, Config: m.Config, Member: m.ID, Service: "web", Prefix: m.Prefixes[0]}
	c.set(reports.Dir(dirs.Reports, hosts.Prefix)+"/"+m.Label(), hosts.Text())
}

// after schedules an event for some time after the command has made its change.
func (c *cluster) after(d time.Duration, event func()) {
	timer := time.AfterFunc(d+time.Millisecond, event)
	c.Cleanup(func() { timer.Stop() })
}

// questions returns the keys below the topic's directory, of which one may be a question.
func (c *cluster) questions() (keys []string) {
	files, _ := c.List(c.Context(), c.topic.Keys)
	for _, f := range files {
		keys = append(keys, strings.TrimPrefix(f.Key, c.topic.Keys+"/"))
	}
	return keys
}

// RoundTrip also seals private keys, as a node with a CA does.
func (c *cluster) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path != client.SealKeyPath {
		return c.transport.RoundTrip(r)
	}
	w := httptest.NewRecorder()
	err := json.NewEncoder(w).Encode([]client.SiteKey{{PEM: string(pem.EncodeToMemory(c.certificate.Key))}})
	return w.Result(), err
}

func (c *cluster) run() ending {
	commands, err := client.New([]string{nodetest.MemoryURL}, client.Options{Transport: c})
	if err != nil {
		c.Fatal(err)
	}
	defer commands.Close()
	c.after(0, func() { c.report(lb1, c.first) })
	var out strings.Builder
	session := ops.Session{Client: commands, Reports: dirs.Reports, Wait: limit, Progress: &out}
	began := time.Now()
	err = topics[c.topic].change(c.Context(), session)
	got := ending{succeeds, time.Since(began), fmt.Sprint(&out, err)}
	synctest.Wait() // The command can see the write of an event before that request has returned.
	switch failure, isOfWait := errors.AsType[*wait.Error](err); {
	case isOfWait && failure.Unknown:
		got.result = unknown
	case isOfWait:
		got.result = unmet
	case err != nil:
		c.Fatal(err)
	}
	return got
}

func setRoute(ctx context.Context, s ops.Session) error {
	o := routes.Operator{Session: s, Done: func(routes.Change) error { return nil }}
	return o.Set(ctx, shop, route.To("web"), true)
}

func reportRoutes(c *cluster, h reports.Header, r reply) string {
	report := route.Report{Header: h, Services: []string{"web"}, Limits: route.Limits{{Domains: []string{"*"}, Services: []string{"*"}}}}
	state := route.State{Name: shop, Target: route.To("web")}
	switch r {
	case fails:
		report.Error = "disk full"
	case refuses:
		state.Reason = route.Refused
	default:
	}
	for _, key := range c.questions() {
		if _, id, _ := route.ParseMark(key); id != "" {
			report.Answers = map[string]route.State{id: state}
		}
	}
	return report.Text()
}

func setSticky(ctx context.Context, s ops.Session) error {
	o := services.Operator{Session: s, Done: func(services.Change) error { return nil }}
	return o.Set(ctx, "web", setting.Values{setting.Sticky: "cookie"})
}

func reportSettings(c *cluster, h reports.Header, r reply) string {
	report := setting.Report{Header: h, Groups: []setting.Group{{Services: []string{"web"}}}}
	state := setting.State{Value: "cookie", Source: setting.FromRegistry}
	switch r {
	case fails:
		report.Error = "disk full"
	case refuses:
		state = setting.State{Source: setting.FromYAML, Ignored: "cookie", Help: "remove it"}
	default:
	}
	answer := setting.Answer{Registry: setting.Values{setting.Sticky: "cookie"}, States: setting.States{setting.Sticky: state}}
	for _, key := range c.questions() {
		if _, id, isQuestion := setting.ParseQuestion(key); isQuestion {
			report.Answers = map[string]setting.Answer{id: answer}
		}
	}
	return report.Text()
}

// issueCertificate stores what the nodes would order, so that only the load balancers are missing.
func (c *cluster) issueCertificate() {
	const ca = "https://127.0.0.1:1/dir"
	pair := httpstest.NewCA("Public").Issue(time.Now(), time.Now().AddDate(0, 3, 0), shop)
	c.certificate = pair.Stored(https.Origin{Stored: time.Now(), CA: ca})
	c.certificate.Key.Type = https.SealedKey
	c.set(https.EnabledKey, https.Yes)
	c.set(https.EmailKey, "ops@example.com")
	c.set(https.CAKey, ca)
	c.set(https.Name(shop).Key(https.IssuedDir), c.certificate.Text())
}

func addCertificate(ctx context.Context, s ops.Session) error {
	o := certs.Operator{Session: s, Done: func(certs.Change) error { return nil }}
	return o.Add(ctx, []https.Name{shop}, false)
}

func reportHTTPS(c *cluster, h reports.Header, r reply) string {
	report := https.Report{Header: h}
	switch r {
	case confirms:
		report.Sites = map[https.Name]https.Served{shop: {ID: c.certificate.ID(), Redirects: true}}
	case fails:
		report.Error = "disk full"
	case refuses:
		report.Error = "its configuration lacks lines for HTTPS"
		report.Lines = []string{"bind :443 ssl"}
	case lacks:
	}
	return report.Text()
}
