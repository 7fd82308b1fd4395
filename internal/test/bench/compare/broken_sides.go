package compare

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/internal/base/sleep"
	"rollcall/internal/test/testsite"
)

// visitTimeout is how long a visitor waits for an answer.
const visitTimeout = 8 * time.Second

// A starter starts the load balancer of a side at NET.0.9:8000.
type starter func(ctx context.Context, s *side, cluster *testsite.Site) error

type sideKind struct {
	name  string
	start starter
}

var sideKinds = []sideKind{
	{"Rollcall, HAProxy", joinedSide(false)},
	{"Rollcall, nginx", joinedSide(true)},
	{"Rollcall, Traefik feed", feedSide("broken-feed.yaml", "--providers.http.pollInterval=1s")},
	{"Rollcall, Traefik feed tuned", feedSide("broken-feed-tuned.yaml", "--providers.http.pollInterval=500ms --providers.providersThrottleDuration=100ms")},
	{"Traefik", traefikSide("broken-traefik.yaml")},
	{"Traefik tuned", traefikSide("broken-traefik-tuned.yaml")},
	{"Caddy", caddySide("broken.caddyfile")},
	{"Caddy tuned", caddySide("broken-tuned.caddyfile")},
}

// A side is a load balancer in front of the shared hosts.
type side struct {
	site
	name string
	// checker is the sideHeader of its health checks. Rollcall's sides share the agents, which send none.
	checker string
	results map[string][]result // by day, one for each round
}

func (s *side) join(ctx context.Context, cluster *testsite.Site, isNginx bool) (*testsite.Balancer, error) {
	name := "lb" + strings.ReplaceAll(s.net, ".", "-")
	return cluster.JoinBalancer(ctx, testsite.BalancerOptions{Name: name, Nginx: isNginx, Bind: s.fill("NET.0.9:8000")})
}

func joinedSide(isNginx bool) starter {
	return func(ctx context.Context, s *side, cluster *testsite.Site) error {
		b, err := s.join(ctx, cluster, isNginx)
		if err != nil {
			return err
		}
		return b.Start(ctx)
	}
}

// feedSide is an lbsync without a target, and a Traefik that polls it. The file has the router.
func feedSide(file, flags string) starter {
	return func(ctx context.Context, s *side, cluster *testsite.Site) error {
		b, err := s.join(ctx, cluster, false)
		if err != nil {
			return err
		}
		if err := errors.Join(b.Configure("haproxy: null"), b.Lbsync.Start(), s.writeCertificate()); err != nil {
			return err
		}
		const providers = " --providers.file.filename=DIR/%s --providers.http.endpoint=http://%s/feeds/traefik.json %s"
		_, err = s.run(ctx, "traefik", traefikCommand+providers, file, b.Status, flags)
		return err
	}
}

func traefikSide(file string) starter {
	return peerSide(traefikCommand + " --providers.file.filename=DIR/" + file)
}

func caddySide(file string) starter {
	return peerSide("env XDG_CONFIG_HOME=DIR XDG_DATA_HOME=DIR caddy run --adapter caddyfile --config DIR/" + file)
}

// peerSide is a load balancer that has the hosts in its file, and checks them itself.
func peerSide(command string) starter {
	return func(ctx context.Context, s *side, _ *testsite.Site) error {
		s.checker = s.net
		p, err := s.run(ctx, "peer", "%s", command)
		if err != nil {
			return err
		}
		return s.await(ctx, p, "NET.0.9:8000/")
	}
}

// A visit is a request that each side gets.
type visit struct {
	id           int
	method, path string
}

// visitor opens a connection for each request, so that it never repeats one itself.
var visitor = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: visitTimeout}

// ask sends a request. Any status but 200 is an error.
func (s *side) ask(ctx context.Context, v visit) error {
	var body io.Reader
	if v.method == http.MethodPost {
		body = strings.NewReader("x")
	}
	req, err := http.NewRequestWithContext(ctx, v.method, "http://"+s.net+".0.9:8000"+v.path, body)
	if err != nil {
		return err
	}
	req.Header.Set(sideHeader, s.net)
	req.Header.Set(idHeader, strconv.Itoa(v.id))
	resp, err := visitor.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s", v.method, v.path, resp.Status)
	}
	return nil
}

// send spreads visits evenly over dayLength, and counts those that fail, except at badPath. A slow answer does not delay the next request.
func (s *side) send(ctx context.Context, visits []visit) loss {
	var gets, posts atomic.Int32
	var requests sync.WaitGroup
	for i, v := range visits {
		requests.Go(func() {
			sleep.For(ctx, dayLength*time.Duration(i)/time.Duration(len(visits)))
			switch {
			case s.ask(ctx, v) == nil, v.path == badPath:
			case v.method == http.MethodPost:
				posts.Add(1)
			default:
				gets.Add(1)
			}
		})
	}
	requests.Wait()
	return loss{int(gets.Load()), int(posts.Load())}
}
