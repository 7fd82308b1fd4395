package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"rollcall/internal/base/child/childtest"
	"rollcall/internal/register/hooks/hookstest"
	"rollcall/internal/test/testsite"
	"rollcall/lbsync/lbtest"
)

// An autoscalingSite runs the blocks of autoscaling.md and cloud-hooks.md on a node of a joined cluster, with a mock of AWS.
type autoscalingSite struct {
	*site
	t         *testing.T
	dir, port string
	queue     hookstest.SQS
	aws       *hookstest.AWS
}

// script returns the block that has some words.
func (s *autoscalingSite) script(words string) string {
	blocks := append(fenced(s.t, "guides/autoscaling.md", "sh"), fenced(s.t, "guides/cloud-hooks.md", "sh")...)
	block := blocks[slices.IndexFunc(blocks, func(b string) bool { return strings.Contains(b, words) })]
	setUp := "cd " + s.dir + "; export PATH=$PWD:$PATH no_proxy=127.0.0.1 " + strings.Join(s.aws.Environ(), " ") + "\n"
	return onNode(s.site) + setUp + strings.NewReplacer(
		"registry hooks", "exec registry hooks", "8080", s.port, "https://10.0.0.1:4001", s.Nodes[0].URL, "/etc/rollcall", s.Nodes[0].Path("etc/rollcall"),
		"https://sqs.eu-west-1.amazonaws.com", "http://127.0.0.1",
	).Replace(block)
}

// launch joins a machine under its instance ID.
func (s *autoscalingSite) launch(id string) *host { return s.addNamed(s.t, id, "", "") }

func (s *autoscalingSite) awaitTraffic(hosts ...*host) {
	s.t.Helper()
	for _, h := range hosts {
		before := h.Posts.Load()
		lbtest.Eventually(s.t, 30*time.Second, "a host gets requests", func() bool { return h.Posts.Load() > before+3 })
	}
}

// Group sync, a listing command, the queue and the drain endpoint work with the cluster's credentials and the plain name of its service.
func TestAutoscaling(t *testing.T) {
	runsLight(t)
	s := &autoscalingSite{site: startSite(t, testsite.Options{}), t: t, dir: t.TempDir(), port: lbtest.FreePort(t)}
	s.aws = hookstest.New(t, &s.queue)
	lb := s.addBalancer(t, withHAProxy)
	ofGroup := startHost(t, testsite.AppOptions{IP: "127.0.0.7", Port: s.port})
	listed := startHost(t, testsite.AppOptions{IP: "127.0.0.8", Port: s.port})
	s.aws.SetMember("i-7", "InService")
	childtest.WriteScript(t, s.dir+"/hcloud", "#!/bin/sh\necho web8 127.0.0.8")
	for _, words := range []string{"--group web", "hcloud", "--queue https"} {
		lbtest.Start(t, "sh", "-ec", s.script(words))
	}
	queued, hooked := s.launch("i-1"), s.launch("i-0abc")
	runScript(t, s.dir, onNode(s.site)+"registry applied /services/web/i-7 --healthy")
	load := lbtest.StartLoad(t, lb.Port, 150)
	s.awaitTraffic(ofGroup, listed, queued, hooked)

	runScript(t, s.dir, strings.TrimSpace(strings.Replace(s.script("/drain"), "i-0abc", "127.0.0.7", 1))+" | grep 'is the address of'")
	s.queue.Send(s.aws.Begin("end", "i-1", "TERMINATING", "EC2"))
	runScript(t, s.dir, strings.TrimSpace(s.script("/drain"))+" | grep gone")
	lbtest.Eventually(t, time.Minute, "the group continues", func() bool { return !s.aws.Waits("end") })
	before := queued.Posts.Load() + hooked.Posts.Load()
	s.awaitTraffic(ofGroup, listed)
	if late, failures := queued.Posts.Load()+hooked.Posts.Load()-before, load.Stop(); late > 0 || len(failures) > 0 {
		t.Errorf("%d requests have reached machines that may terminate; failures: %.1000q", late, failures)
	}
}

// The status names hosts that get no traffic, and a token that a launch template is about to lose.
func TestStatusOfJoinedCluster(t *testing.T) {
	runsLight(t)
	s := startSite(t, testsite.Options{})
	s.addBalancer(t, withHAProxy)
	s.list(t, startHost(t, testsite.AppOptions{Name: "a"}))
	stamp := func(days int) string { return time.Now().AddDate(0, 0, days).Format(time.RFC3339) }
	for _, step := range []struct {
		script string
		code   int
		want   string
	}{
		{"registry applied /services/web/a --healthy; registry set /exporters/a 127.0.0.1:9100 --ttl 600", 0, "NOTICE    No load balancer follows /exporters"},
		{"registry set /web/b 127.0.0.1:81 --ttl 600", 3, "register them in /services/web"},
		{`registry rm /web/b; registry set /_access/tokens/old '{"id": "old", "role": "host", "services": ["web"], "reusable": true,
			"created": "` + stamp(-360) + `", "expires": "` + stamp(5) + `"}'`, 3, "The reusable host token old expires"},
		{"curl -sk --noproxy '*' " + s.Nodes[0].URL + "/metrics | grep -x 'rollcall_tokens_expiring 1'\n" +
			fenced(t, "guides/autoscaling.md", "sh")[0], 0, "ok"},
	} {
		runScript(t, ".", onNode(s)+step.script)
		if code, out := outcome(s.Command(t.Context(), "status")); code != step.code || !strings.Contains(out, step.want) {
			t.Errorf("after %s: exit code %d, want %d and %q\n%s", step.script, code, step.code, step.want, out)
		}
	}
}
