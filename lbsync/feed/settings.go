package feed

import (
	"rollcall/internal/model/pool"
	"rollcall/internal/model/route"
	"rollcall/internal/model/setting"
)

// The parts of Traefik's dynamic configuration that the settings of services need. Traefik 2.11 and 3 know them all.
type (
	traefikCheck struct {
		Path            string `json:"path"`
		Hostname        string `json:"hostname,omitempty"`
		Interval        string `json:"interval"`
		Timeout         string `json:"timeout"`
		FollowRedirects bool   `json:"followRedirects"`
	}
	traefikFailover struct {
		Service  string `json:"service"`
		Fallback string `json:"fallback"`
	}
	traefikTransport struct {
		MaxIdleConnsPerHost int             `json:"maxIdleConnsPerHost"`
		ForwardingTimeouts  traefikTimeouts `json:"forwardingTimeouts"`
	}
	traefikTimeouts struct {
		ResponseHeaderTimeout string `json:"responseHeaderTimeout"`
	}
	traefikMiddleware struct {
		Retry traefikRetry `json:"retry"`
	}
	traefikRetry struct {
		Attempts int `json:"attempts"`
	}
)

const (
	retryMiddleware = "rollcall-retry"
	retryAttempts   = 4
	// idleConnections is what Traefik's default transport keeps for each host. Any other would keep 2.
	idleConnections = 200
	// One failed check removes a host, so the timeout is generous. Traefik 2 wants a longer interval.
	checkTimeout  = "4s"
	checkInterval = "5s"
)

// addService adds a pool with its settings, which may be nil.
func (h *traefikHTTP) addService(p pool.Pool, values setting.Values) {
	scheme := "http"
	if values[setting.Protocol] == setting.H2C {
		scheme = "h2c"
	}
	balancer := traefikLoadBalancer{Servers: traefikServers(p.Servers, scheme)}
	if values[setting.Sticky] == setting.Cookie {
		balancer.Sticky = &traefikSticky{traefikCookie{Name: setting.CookieName(p.Name), HTTPOnly: true}}
	}
	if timeout := values[setting.ResponseTimeout]; timeout != "" {
		balancer.ServersTransport = "rollcall-" + timeout
		h.ServersTransports[balancer.ServersTransport] = traefikTransport{idleConnections, traefikTimeouts{timeout}}
	}
	if values[setting.RetryOn] == setting.Connect {
		h.Middlewares = map[string]traefikMiddleware{retryMiddleware: {traefikRetry{retryAttempts}}}
	}
	h.Services[p.Name] = traefikService{LoadBalancer: &balancer}
	if check, err := setting.ParseCheck(values[setting.HTTPCheck]); err == nil && len(balancer.Servers) > 0 {
		h.addCheck(p.Name, check, values[setting.FailOpen] == setting.True)
	}
}

// addCheck has Traefik check the hosts of a service. Traefik answers 503 when all fail, so failing open takes a copy without the check.
func (h *traefikHTTP) addCheck(service string, check setting.Check, failsOpen bool) {
	unchecked := h.Services[service]
	checked := *unchecked.LoadBalancer
	checked.HealthCheck = &traefikCheck{Path: check.Path, Hostname: check.Host, Interval: checkInterval, Timeout: checkTimeout}
	if !failsOpen {
		h.Services[service] = traefikService{LoadBalancer: &checked}
		return
	}
	failover := traefikFailover{Service: service + ".checked", Fallback: service + ".unchecked"}
	h.Services[failover.Service] = traefikService{LoadBalancer: &checked}
	h.Services[failover.Fallback] = unchecked
	h.Services[service] = traefikService{Failover: &failover}
}

// middlewaresFor returns a router's middlewares. It retries if one side in use wants that, and the other does not forbid it.
func (h *traefikHTTP) middlewaresFor(to route.Target, settings map[string]setting.Values) (names []string) {
	for side := range to.Sides {
		if _, exists := h.Services[side.Service]; !exists || side.Share == 0 {
			continue
		}
		switch settings[side.Service][setting.RetryOn] {
		case setting.None:
			return nil
		case setting.Connect:
			names = []string{retryMiddleware}
		}
	}
	return names
}
