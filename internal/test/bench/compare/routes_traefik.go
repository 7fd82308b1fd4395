package compare

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"rollcall/internal/model/pki"
)

const (
	traefikCommand  = "traefik --global.checkNewVersion=false --global.sendAnonymousUsage=false --entryPoints.web.address=NET.0.9:8000"
	kvProvider      = "--providers.consul.endpoints=NET.0.1:8500"
	catalogProvider = "--providers.consulCatalog.endpoint.address=NET.0.1:8500 --providers.consulCatalog.watch"
	// noThrottle replaces the default of 2s, which Traefik waits after each change before it takes the next.
	noThrottle = " --providers.providersThrottleDuration=0s"
	// tuned also has a default certificate. Without one, Traefik generates an RSA key for each change.
	tuned = noThrottle + " --providers.file.filename=DIR/traefik-certificate.yaml"

	// maxTransaction is how many operations Consul takes in one request.
	maxTransaction = 64
	// routesPerEntry is how many routes are in the tags of one entry of the catalog.
	routesPerEntry = 1000
)

var (
	traefikKV            = routerKind{"Consul KV, Traefik", func(s *site) router { return &routeKV{s, kvProvider} }}
	traefikKVUnthrottled = routerKind{"Consul KV, Traefik without throttle", func(s *site) router { return &routeKV{s, kvProvider + noThrottle} }}
	traefikKVTuned       = routerKind{"Consul KV, Traefik tuned", func(s *site) router { return &routeKV{s, kvProvider + tuned} }}
	traefikTagsTuned     = routerKind{"Consul catalog, Traefik tuned", func(s *site) router { return &routeTags{site: s} }}
)

// runTraefik starts Consul's servers, has load fill them, and starts Traefik. That asks a server directly, which saves it the way through an agent.
func (s *site) runTraefik(ctx context.Context, flags string, load func() error) (err error) {
	if err := s.runNodes(ctx, consulAgent+" -server -bootstrap-expect 3", consulReady); err != nil {
		return err
	}
	if err := errors.Join(load(), s.writeCertificate()); err != nil {
		return err
	}
	s.balancer, err = s.run(ctx, "traefik", traefikCommand+" %s", flags)
	return err
}

// writeCertificate writes the files that traefik-certificate.yaml names.
func (s *site) writeCertificate() error {
	keyPEM, err := pki.NewKey()
	if err != nil {
		return err
	}
	key, err := pki.ParseKey(keyPEM)
	if err != nil {
		return err
	}
	ca, err := pki.NewCA(key, time.Now())
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(s.dir+"/default.key", keyPEM, 0o600), os.WriteFile(s.dir+"/default.crt", pki.EncodeCerts(ca.Cert), 0o644))
}

// routeKV has two keys in Consul for each route.
type routeKV struct {
	*site
	flags string
}

func (r *routeKV) start(ctx context.Context, n int) error {
	var all []any
	for side, service := range routeServices {
		all = append(all, setKey("services/"+service+"/loadbalancer/servers/0/url", "http://"+r.fill(routeHost(side))))
	}
	for i := range n {
		all = append(all, setKey(fmt.Sprintf("routers/r%d/rule", i), "Host(`"+routeName(i)+"`)"), setService(i, routeServices[0]))
	}
	return r.runTraefik(ctx, r.flags, func() error { return r.write(ctx, all...) })
}

func (r *routeKV) set(ctx context.Context, i int, service string) error {
	return r.write(ctx, setService(i, service))
}

func setService(i int, service string) any {
	return setKey(fmt.Sprintf("routers/r%d/service", i), service)
}

func setKey(key, value string) any {
	return map[string]any{"KV": map[string]any{"Verb": "set", "Key": "traefik/http/" + key, "Value": []byte(value)}}
}

func (r *routeKV) write(ctx context.Context, operations ...any) error {
	for some := range slices.Chunk(operations, maxTransaction) {
		if err := putJSON(ctx, r.fill("http://NET.0.2:8500/v1/txn"), some); err != nil {
			return err
		}
	}
	return nil
}

// routeTags has two tags in Consul's catalog for each route. They are in few entries, since Traefik makes a request for each service.
type routeTags struct {
	*site
	services []string // by route
}

func (r *routeTags) start(ctx context.Context, n int) error {
	r.services = slices.Repeat(routeServices[:1], n)
	return r.runTraefik(ctx, catalogProvider+tuned, func() (err error) {
		for side := 0; side < len(routeServices) && err == nil; side++ {
			err = r.register(ctx, routeServices[side], side, nil)
		}
		for i := 0; i < n && err == nil; i += routesPerEntry {
			err = r.set(ctx, i, routeServices[0])
		}
		return err
	})
}

func (r *routeTags) set(ctx context.Context, i int, service string) error {
	r.services[i] = service
	var tags []string
	first := i - i%routesPerEntry
	for j := first; j < min(first+routesPerEntry, len(r.services)); j++ {
		router := fmt.Sprint("traefik.http.routers.r", j)
		tags = append(tags, router+".rule=Host(`"+routeName(j)+"`)", router+".service="+r.services[j])
	}
	return r.register(ctx, fmt.Sprint("routes", first), 0, tags)
}

// register adds an entry with the address of one side's host.
func (r *routeTags) register(ctx context.Context, name string, side int, tags []string) error {
	ip := fmt.Sprintf("%s.2.%d", r.net, 1+side)
	return putJSON(ctx, r.fill("http://NET.0.2:8500/v1/catalog/register"), map[string]any{
		"Node": name, "Address": ip, "Service": map[string]any{"Service": name, "Address": ip, "Port": 8080, "Tags": tags},
	})
}
