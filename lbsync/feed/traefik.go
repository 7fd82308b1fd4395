package feed

import (
	"slices"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
)

// The dynamic configuration that Traefik's HTTP provider polls, cut down to services and routers. The names are those of
// pkg/config/dynamic/http_config.go (HTTPConfiguration, Service, ServersLoadBalancer, Server) in traefik/traefik.
//
// Traefik reads it with github.com/traefik/paerser, which refuses the whole document for an object without members
// ("cannot be a standalone element") and for a field that it does not know. Therefore there is no empty object anywhere,
// and a weight only where it matters: Traefik 2 knows none.
type (
	traefikConfig struct {
		HTTP *traefikHTTP `json:"http,omitempty"`
	}
	traefikHTTP struct {
		Routers           map[string]traefikRouter     `json:"routers,omitempty"`
		Services          map[string]traefikService    `json:"services"`
		Middlewares       map[string]traefikMiddleware `json:"middlewares,omitempty"`
		ServersTransports map[string]traefikTransport  `json:"serversTransports,omitempty"`
	}
	traefikService struct {
		LoadBalancer *traefikLoadBalancer `json:"loadBalancer,omitempty"`
		Weighted     *traefikWeighted     `json:"weighted,omitempty"`
		Failover     *traefikFailover     `json:"failover,omitempty"`
	}
	traefikLoadBalancer struct {
		Servers          []traefikServer `json:"servers"`
		Sticky           *traefikSticky  `json:"sticky,omitempty"`
		HealthCheck      *traefikCheck   `json:"healthCheck,omitempty"`
		ServersTransport string          `json:"serversTransport,omitempty"`
	}
	traefikServer struct {
		URL    string `json:"url"`
		Weight int    `json:"weight,omitempty"`
	}
)

// Traefik returns the pools as dynamic configuration for Traefik's HTTP provider: one service each, to which routers from
// elsewhere refer as NAME@http. Servers that drain or are down are left out, and so are backups while another server is up:
// Traefik has no such states. A pool without servers is a service without servers, which answers 503.
func Traefik(pools []pool.Pool) []byte { return traefikFeed(pools, nil, nil) }

func traefikFeed(pools []pool.Pool, routes route.Table, settings map[string]setting.Values) []byte {
	if len(pools)+len(routes) == 0 {
		return encode(traefikConfig{})
	}
	conf := traefikConfig{&traefikHTTP{Services: map[string]traefikService{}, ServersTransports: map[string]traefikTransport{}}}
	for _, p := range pools {
		conf.HTTP.addService(p, settings[p.Name])
	}
	conf.HTTP.addRouters(routes, settings)
	return encode(conf)
}

func traefikServers(servers []pool.Server, scheme string) []traefikServer {
	serving := inUse(servers)
	weighted := slices.ContainsFunc(serving, func(s pool.Server) bool { return s.Weight != serving[0].Weight })
	out := make([]traefikServer, len(serving))
	for i, s := range serving {
		out[i].URL = scheme + "://" + s.Addr.String()
		if weighted {
			out[i].Weight = s.Weight
		}
	}
	return out
}

// inUse returns the servers that traffic goes to: those that are up, and of backups only when there are no others.
func inUse(servers []pool.Server) []pool.Server {
	var first, backups []pool.Server
	for _, s := range servers {
		switch {
		case s.State != pool.Up:
		case s.Backup:
			backups = append(backups, s)
		default:
			first = append(first, s)
		}
	}
	if len(first) == 0 {
		return backups
	}
	return first
}
