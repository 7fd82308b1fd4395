package main

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/reports"
	"rollcall/internal/register/hooks/hookstest"
	"rollcall/internal/server/node"
	"rollcall/internal/server/node/nodetest"
	"rollcall/lbsync/lbtest"
	"rollcall/registry/client"
)

// enrolMember writes a member that does not report, and returns its key.
func enrolMember(t *testing.T, nodeURL string, m reports.Member) string {
	t.Helper()
	m.Config, m.Prefixes = "/lb.cfg", []string{"/web"}
	nodetest.Set(t, nodetest.NewClient(t, nodeURL), m.Key(dirs.Reports), m.Text())
	return m.Key(dirs.Reports)
}

// The command, the page and the gauge agree on who is silent, and the first two forget.
func TestBalancersCommand(t *testing.T) {
	t.Parallel()
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	balancers := func(code int, want string, args ...string) string {
		t.Helper()
		got := runCommand(t.Context(), testEnv(append([]string{"balancers", "--endpoints", n.URL()}, args...)))
		if got.code != code || !strings.Contains(strings.Join(strings.Fields(got.stdout+got.stderr), " "), want) {
			t.Errorf("%q: %+v, want %d and %q", args, got, code, want)
		}
		return got.stdout
	}
	balancers(0, "[]", "--json")
	enrolMember(t, n.URL(), reports.Member{ID: "00000001", Name: "lb"})
	enrolMember(t, n.URL(), reports.Member{ID: "00000002", Name: "lb", Clone: true})
	enrolMember(t, n.URL(), reports.Member{ID: "00000003", Name: "spot", InstanceID: "i-3"})
	enrolMember(t, n.URL(), reports.Member{ID: "00000004", Name: "ended", Ended: true})
	byPage := enrolMember(t, n.URL(), reports.Member{ID: "00000005", Name: "zurich"})
	report := reports.Report{Version: 1, Complete: true, Name: "lb", Member: "00000001", Config: "/lb.cfg", Prefix: "/web"}
	nodetest.Set(t, nodetest.NewClient(t, n.URL()), "/_lbsync/web/lb.0a1b2c3d", report.Text())

	balancers(0, "lb.00000001 /lb.cfg reports /web lb.00000002 /lb.cfg silent /web spot.00000003")
	var all []snapshot.Balancer
	if err := json.Unmarshal([]byte(balancers(0, `"instance_id"`, "--json")), &all); err != nil || len(all) != 4 || all[0].Silent || !all[2].Silent {
		t.Errorf("%+v, %v", all, err)
	}
	nodetest.WantMetrics(t, n.URL(), "rollcall_silent_balancers 3")

	if page := nodetest.Answer(t, http.MethodGet, n.URL()+"/ui", ""); !strings.Contains(page, ">Forget<") || !strings.Contains(page, `value="`+byPage+`"`) {
		t.Errorf("the page has no button for the member:\n%s", page)
	}
	nodetest.Answer(t, http.MethodPost, n.URL()+"/ui/forget", "key="+url.QueryEscape(byPage))
	nodetest.WantMetrics(t, n.URL(), "rollcall_silent_balancers 2")

	for _, unknown := range []string{"zurich", "ended", ""} {
		balancers(1, "not found", "--forget", unknown)
	}
	balancers(0, "spot.00000003: forgotten", "--forget", "i-3")
	balancers(0, "lb.00000002: forgotten", "--forget", "lb")
	balancers(1, "lb is still reporting", "--forget", "lb")
	nodetest.WantMetrics(t, n.URL(), "rollcall_silent_balancers 0")
	balancers(0, "lb.00000001: forgotten", "--forget", "lb.00000001")
	balancers(0, "[]", "--json")
}

// All processes that talk to AWS forget the balancers of machines that have ended.
func TestHooksForgetBalancers(t *testing.T) {
	cloud := hookstest.New(t, &hookstest.SQS{})
	cloud.Setenv(t)
	cloud.SetMember("i-1", "Terminated")
	n, _ := nodetest.Run(t, node.Config{Name: "n1"})
	c := nodetest.NewClient(t, n.URL())
	for _, args := range []string{"--balancers ec2", "--queue http://127.0.0.1/queue", "--group web --service web --port 80"} {
		key := enrolMember(t, n.URL(), reports.Member{ID: "00000001", Name: "lb", InstanceID: "i-1"})
		hooks := start(t, testEnv(append([]string{"hooks", "--endpoints", n.URL()}, strings.Fields(args)...)))
		lbtest.Eventually(t, time.Minute, args+" forgets", func() bool {
			resp, err := c.Get(t.Context(), key, client.GetOptions{})
			if err != nil {
				t.Fatal(err)
			}
			member, err := reports.ParseMember(resp.Node.Value)
			return err == nil && member.Ended && resp.Node.TTL > 0 // The key stays for that time.
		})
		hooks.stop()
		hooks.wantCode(t, 0)
	}
	for args, want := range map[string]string{
		"--balancers gcp": "must be ec2 or deployment/NAME", "--balancers deployment/": "must be ec2 or deployment/NAME",
		"--balancers ec2 --kubernetes shop": "cannot be combined with", "--balancers deployment/lb": "not running in a pod",
	} {
		if got := runCommand(t.Context(), testEnv(append([]string{"hooks", "--endpoints", n.URL()}, strings.Fields(args)...))); got.code == 0 || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: %+v", args, got)
		}
	}
}
