package compare

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"

	"rollcall/internal/test/testsite"
)

// The verdict compares judgedSide with the two tuned peers.
const (
	judgedSide   = "Rollcall, HAProxy"
	tunedTraefik = "Traefik tuned"
	tunedCaddy   = "Caddy tuned"
)

// A starter starts the load balancer of a side at NET.0.9:8000.
type starter func(ctx context.Context, s *side, cluster *testsite.Site) error

type sideKind struct {
	name  string
	start starter
}

var comparedSides = []sideKind{
	{judgedSide, joinedSide(false)},
	{tunedTraefik, traefikSide("broken-traefik-tuned.yaml")},
	{tunedCaddy, caddySide("broken-tuned.caddyfile")},
}

// moreSides run separately and only on calmDays, so that two cores suffice.
var moreSides = []sideKind{
	{"Rollcall, nginx", joinedSide(true)},
	{"Rollcall, Traefik feed", feedSide("broken-feed.yaml", "--providers.http.pollInterval=1s")},
	{"Rollcall, Traefik feed tuned", feedSide("broken-feed-tuned.yaml", "--providers.http.pollInterval=500ms --providers.providersThrottleDuration=100ms")},
	{"Traefik", traefikSide("broken-traefik.yaml")},
	{"Caddy", caddySide("broken.caddyfile")},
}

// A side is a load balancer in front of the shared hosts.
type side struct {
	site
	name string
	// checker is the sideHeader of its health checks. Rollcall's sides share the agents, which send none.
	checker string
	joined  *testsite.Balancer // nil unless it is HAProxy or nginx

	transport  *http.Transport
	webSockets []io.Closer
	cookie     string               // the crawler's sticky cookie, if it has one
	lost       map[string][]float64 // by the day's key, one for each round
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
		s.joined = b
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
