package feedsettings

import (
	"fmt"
	"net/url"
	"strings"

	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/settings"
)

// readers is the [settings.Resolver] for the programs that poll the feeds.
type readers struct {
	traefik, envoy bool
	hasRouters     bool
}

func (readers) Revision() uint64 { return 0 }

func (r readers) Resolve(name string, own config.Service, wanted setting.Values) setting.States {
	s := newService(name, own, wanted)
	switch {
	case !r.traefik && !r.envoy:
		return nil
	case !r.traefik:
		return s.atEnvoy()
	case !r.envoy:
		return s.atTraefik(r.hasRouters)
	}
	states := s.atTraefik(r.hasRouters)
	for key, state := range s.atEnvoy() {
		if state.Ignored != "" && states[key].Ignored == "" {
			states[key] = state
		}
	}
	return states
}

// A service is one that the feeds offer.
type service struct {
	name   string
	wanted setting.Values
	// chosen is what a load balancer would run that has all features.
	chosen setting.States
}

func newService(name string, own config.Service, wanted setting.Values) service {
	chosen := settings.Resolve(name, own, wanted)
	if own.Verbatim { // That protects a backend in a file. Only its pool is shared with the feeds.
		failOpen := chosen[setting.FailOpen]
		own.Verbatim = false
		chosen = settings.Resolve(name, own, wanted)
		chosen[setting.FailOpen] = failOpen
	}
	return service{name: name, wanted: wanted, chosen: chosen}
}

// asked returns the registry's value, unless lbsync.yaml overrides it. The keys balance, cookie and http_check alone change no feed.
func (s service) asked(name setting.Name) string {
	if s.chosen[name].Ignored != "" {
		return ""
	}
	return s.wanted[name]
}

// instead returns the state of a reader that runs another value than the chosen one. The note is for whoever has set that.
func (s service) instead(name setting.Name, value, note string) setting.State {
	state := s.chosen[name]
	state.Value = value
	state.Source = setting.FromDefault
	if s.asked(name) != "" {
		state.Help = note
	}
	return state
}

// lacking is [service.instead] for a value that does not meet the setting. lbsync cannot see what the operator does about that in the
// reader's own files, so the same value in lbsync.yaml acknowledges it.
func (s service) lacking(name setting.Name, value, why string) setting.State {
	state := s.instead(name, value, why)
	if s.chosen[name].Source == setting.FromRegistry {
		state.Ignored = s.wanted[name]
		state.Help += fmt.Sprintf(`; to acknowledge that, add "%s: %s" to an entry services.%s in lbsync.yaml, and reload lbsync`,
			name.YAMLKey(), s.yamlValue(name), s.name)
	}
	return state
}

func (s service) yamlValue(name setting.Name) string {
	if name == setting.Sticky {
		return setting.CookieName(s.name)
	}
	if name == setting.HTTPCheck {
		return "{path: '" + strings.NewReplacer(" host=", "', host: '", " status=", "', status: '").Replace(s.wanted[name]) + "'}"
	}
	return s.wanted[name]
}

// outlierDetection is always off, because lbsync cannot see a reader's requests.
func (s service) outlierDetection(why string) setting.State {
	if s.chosen[setting.OutlierDetection].Value == setting.False {
		return s.chosen[setting.OutlierDetection]
	}
	state := s.lacking(setting.OutlierDetection, setting.False, why)
	if s.wanted[setting.OutlierDetection] == setting.False {
		return state.Against(setting.False, "")
	}
	return state
}

// unlimited is the value of a timeout that Traefik does not have.
const unlimited = "unlimited"

// atTraefik uses only what Traefik 2 and 3 both know, because one unknown field costs the whole feed.
func (s service) atTraefik(hasRouters bool) setting.States {
	states := setting.States{
		setting.Protocol:         s.chosen[setting.Protocol],
		setting.FailOpen:         s.chosen[setting.FailOpen],
		setting.ResponseTimeout:  s.chosen[setting.ResponseTimeout],
		setting.Sticky:           s.chosen[setting.Sticky],
		setting.IdleTimeout:      s.instead(setting.IdleTimeout, unlimited, "Traefik never ends a quiet response"),
		setting.Balance:          s.traefikBalance(),
		setting.RetryOn:          s.traefikRetries(hasRouters),
		setting.HTTPCheck:        s.traefikCheck(),
		setting.OutlierDetection: s.outlierDetection("Traefik's feed has no outlier detection"),
	}
	if s.asked(setting.Sticky) == "" {
		states[setting.Sticky] = s.instead(setting.Sticky, setting.None, "")
	}
	if timeout := states[setting.ResponseTimeout]; s.asked(setting.ResponseTimeout) != "" && states[setting.Protocol].Value == setting.H2C {
		timeout.Help = "older versions of Traefik wait for h2c hosts without a limit"
		states[setting.ResponseTimeout] = timeout
	}
	return states
}

func (s service) traefikBalance() setting.State {
	const why = "Traefik's feed has only round robin"
	switch asked := s.asked(setting.Balance); {
	case asked == setting.RoundRobin:
		return s.chosen[setting.Balance]
	case asked == setting.SourceIP && s.asked(setting.Sticky) == setting.Cookie:
		return s.instead(setting.Balance, setting.RoundRobin, why+", and keeps clients by the cookie")
	case asked == setting.SourceIP:
		return s.lacking(setting.Balance, setting.RoundRobin, why+", and keeps clients only with --sticky cookie")
	}
	return s.lacking(setting.Balance, setting.RoundRobin, why)
}

func (s service) traefikRetries(hasRouters bool) setting.State {
	const ownRouters = `your own routers in Traefik need a middleware with "retry: {attempts: 4}"`
	state := s.chosen[setting.RetryOn]
	switch {
	case s.chosen[setting.Protocol].Value == setting.H2C && state.Value != setting.None:
		return s.lacking(setting.RetryOn, setting.None, "Traefik's feed has no retries for h2c, with which Traefik 2.11 and 3.0 lose responses")
	case state.Value == setting.Unavailable:
		return s.lacking(setting.RetryOn, setting.Connect, "Traefik's feed retries only failed connections; "+
			`in Traefik 3.7, a router of your own can have the middleware "retry: {attempts: 4, status: ['503']}"`)
	case state.Value == setting.Connect && !hasRouters:
		return s.lacking(setting.RetryOn, "", ownRouters)
	case s.asked(setting.RetryOn) == setting.Connect:
		state.Help = ownRouters
	}
	return state
}

func (s service) traefikCheck() setting.State {
	const why = "Traefik's feed has only checks that accept the statuses " + setting.DefaultStatuses
	if s.asked(setting.HTTPCheck) == setting.None {
		return s.chosen[setting.HTTPCheck]
	}
	check, err := setting.ParseCheck(s.asked(setting.HTTPCheck))
	if err != nil {
		return s.instead(setting.HTTPCheck, setting.None, "")
	}
	_, err = url.Parse(check.Path)
	from, to := check.StatusRange()
	switch {
	case err != nil || strings.HasPrefix(check.Path, "//"): // Traefik would read a host name there.
		return s.lacking(setting.HTTPCheck, setting.None, "Traefik cannot request this path")
	case from < 200 || to > 399: // Healthy hosts would fail.
		return s.lacking(setting.HTTPCheck, setting.None, why)
	case check.Status != "":
		check.Status = ""
		return s.lacking(setting.HTTPCheck, check.String(), why)
	}
	return s.chosen[setting.HTTPCheck]
}

func (s service) atEnvoy() setting.States {
	states := setting.States{}
	for _, name := range setting.Names {
		states[name] = s.instead(name, "", "Envoy's feed has only hosts; this is Envoy's default")
		if line := s.envoyLine(name); line != "" {
			states[name] = s.lacking(name, "", "Envoy's feed has only hosts, so Envoy needs "+line)
		}
	}
	states[setting.FailOpen] = s.chosen[setting.FailOpen] // It changes the pool.
	states[setting.OutlierDetection] = s.outlierDetection("Envoy's feed has only hosts, so Envoy needs outlier_detection in the cluster")
	return states
}

// envoyLine says where Envoy has a setting. It is empty if Envoy needs nothing.
func (s service) envoyLine(name setting.Name) string {
	value := s.wanted[name]
	timeout, _ := setting.ParseTimeout(value) // Only the timeouts use it.
	switch {
	case value == "" || value == setting.None:
		return ""
	case name == setting.ResponseTimeout:
		return fmt.Sprintf(`"timeout: %.0fs" in the route`, timeout.Seconds())
	case name == setting.IdleTimeout:
		return fmt.Sprintf(`"idle_timeout: %.0fs" in the route`, timeout.Seconds())
	case name == setting.HTTPCheck:
		return "an http_health_check in the cluster's health_checks"
	}
	return envoyLines[value]
}

var envoyLines = map[string]string{
	setting.H2C:         `"http2_protocol_options: {}" in the cluster`,
	setting.Cookie:      `"lb_policy: RING_HASH" in the cluster, and a hash_policy with a cookie in the route`,
	setting.LeastConn:   `"lb_policy: LEAST_REQUEST" in the cluster`,
	setting.SourceIP:    `"lb_policy: RING_HASH" in the cluster, and "hash_policy: [{connection_properties: {source_ip: true}}]" in the route`,
	setting.Connect:     `"retry_policy: {retry_on: connect-failure}" in the route`,
	setting.Unavailable: "a retry_policy for connect-failure and the status 503 in the route",
}
