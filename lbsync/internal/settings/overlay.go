// Package settings lays the registry's settings over the services of lbsync.yaml.
//
// [Resolve] decides which value wins, as far as that is the same for all load balancers, and each driver's [Resolver] adds what only it
// knows. [Apply] writes the winners into the fields that lbsync.yaml has for them, so a driver renders both sources with the same code.
package settings

import (
	"fmt"
	"strconv"
	"time"

	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
	"rollcall/lbsync/guard"
)

// A Resolver knows what one load balancer can do with settings. The goroutine of its target calls it, between two calls of the driver.
type Resolver interface {
	// Resolve returns what the load balancer does with a service if lbsync.yaml has own, and the registry has wanted. Only the values
	// with the source [setting.FromRegistry] are applied. The service need not exist yet. The caller owns the result.
	Resolve(service string, own config.Service, wanted setting.Values) setting.States
	// Revision changes whenever Resolve may answer differently, as after a reload with other files of the operator's. Each round calls it.
	Revision() uint64
}

// defaults lack the settings whose default depends on the load balancer.
var defaults = setting.Values{
	setting.Protocol:  setting.HTTP1,
	setting.Sticky:    setting.None,
	setting.Balance:   setting.RoundRobin,
	setting.HTTPCheck: setting.None,
}

// Resolve returns a state for each setting, from the keys of lbsync.yaml other than extra.
func Resolve(service string, own config.Service, wanted setting.Values) setting.States {
	written := valuesOf(service, own)
	states := make(setting.States, len(setting.Names))
	for _, name := range setting.Names {
		byDefault := setting.State{Value: defaultOf(own, name), Source: setting.FromDefault}
		switch {
		case written[name] != "":
			state := setting.State{Value: written[name], Source: setting.FromYAML}
			if own.Verbatim && name == setting.FailOpen && state.Value == setting.False { // Each import has this line.
				state.Source = setting.FromJoin
			}
			states[name] = state.Against(wanted[name], overrideHelp(service, own, name, wanted[name]))
		case wanted[name] == "":
			states[name] = byDefault
		case own.Verbatim && name != setting.OutlierDetection: // That one changes no line.
			states[name] = byDefault.Against(wanted[name], verbatimHelp(service, own, name, wanted[name]))
		case own.Mode == config.ModeTCP && needsHTTP(name, wanted[name]):
			states[name] = byDefault.Against(wanted[name], "the service has mode: tcp in lbsync.yaml, and this setting needs HTTP")
		case own.TLS != nil && name == setting.Protocol && wanted[name] == setting.H2C:
			states[name] = byDefault.Against(wanted[name], "the service has tls in lbsync.yaml, and h2c is HTTP/2 without TLS")
		default:
			states[name] = setting.State{Value: wanted[name], Source: setting.FromRegistry}
		}
	}
	return states
}

// WithoutEffect corrects the state of a boolean setting that a load balancer cannot turn on. wanted is the registry's value.
func WithoutEffect(s setting.State, wanted, why string) setting.State {
	if s.Value == setting.False {
		return s.Against(wanted, why)
	}
	off := setting.State{Value: setting.False, Source: setting.FromDefault}.Against(wanted, why)
	off.Help = why
	return off
}

// Section returns where lbsync.yaml defines a service, such as services.web.
func Section(service string, own config.Service) string {
	if own.Pattern != "" {
		return "services." + own.Pattern
	}
	return "services." + service
}

// RemoveHelp says how to end an override by a key or line of a service.
func RemoveHelp(service string, own config.Service, what string) string {
	help := fmt.Sprintf("remove %s from %s in lbsync.yaml, and reload lbsync", what, Section(service, own))
	if own.Pattern != "" {
		help += "; all services of that wildcard lose it, so first set it for those that need it"
	}
	return help
}

func verbatimHelp(service string, own config.Service, name setting.Name, value string) string {
	if name == setting.FailOpen {
		return fmt.Sprintf(`the backend is verbatim; set "fail_open: %s" for %s in lbsync.yaml, and reload lbsync`, value, Section(service, own))
	}
	return fmt.Sprintf("the backend is verbatim; change %s.extra in lbsync.yaml", Section(service, own))
}

func overrideHelp(service string, own config.Service, name setting.Name, value string) string {
	switch {
	case own.Verbatim && name != setting.OutlierDetection: // Without the key, it would not follow either.
		return verbatimHelp(service, own, name, value)
	case name == setting.FailOpen && own.FailOpen == nil:
		return RemoveHelp(service, own, "max_unavailable")
	}
	return RemoveHelp(service, own, name.YAMLKey())
}

func defaultOf(own config.Service, name setting.Name) string {
	switch {
	case name == setting.FailOpen:
		return failsOpen(own)
	case name == setting.OutlierDetection:
		return setting.False
	case own.Verbatim:
		return ""
	}
	return defaults[name]
}

func failsOpen(s config.Service) string {
	return strconv.FormatBool(s.Policy().FailsOpen(guard.Backend{}))
}

func needsHTTP(name setting.Name, value string) bool {
	switch name {
	case setting.Protocol, setting.Sticky, setting.HTTPCheck:
		return value != defaults[name]
	case setting.RetryOn:
		return value == setting.Unavailable
	default:
		return false
	}
}

// valuesOf returns the settings that a service has keys for. It is the inverse of [Apply].
func valuesOf(service string, s config.Service) setting.Values {
	values := setting.Values{setting.Protocol: s.Protocol, setting.Balance: s.Balance, setting.RetryOn: s.RetryOn}
	if s.ResponseTimeout > 0 {
		values[setting.ResponseTimeout] = setting.FormatTimeout(time.Duration(s.ResponseTimeout))
	}
	if s.IdleTimeout > 0 {
		values[setting.IdleTimeout] = setting.FormatTimeout(time.Duration(s.IdleTimeout))
	}
	if s.Cookie != "" {
		values[setting.Sticky] = setting.CookieValue(service, s.Cookie)
	}
	if s.FailOpen != nil || s.MaxUnavailable != nil {
		values[setting.FailOpen] = failsOpen(s)
	}
	if s.OutlierDetection != nil {
		values[setting.OutlierDetection] = strconv.FormatBool(*s.OutlierDetection)
	}
	if s.HTTPCheck != nil {
		values[setting.HTTPCheck] = setting.Check(*s.HTTPCheck).String()
	}
	return values
}

// Apply returns a service as if lbsync.yaml had the keys for some valid settings.
func Apply(service string, s config.Service, values setting.Values) config.Service {
	for name, value := range values {
		switch name {
		case setting.ResponseTimeout:
			s.ResponseTimeout = timeoutOf(value)
		case setting.IdleTimeout:
			s.IdleTimeout = timeoutOf(value)
		case setting.Protocol:
			s.Protocol = value
		case setting.Sticky:
			if value == setting.Cookie {
				s.Cookie = setting.CookieName(service)
			}
		case setting.Balance:
			s.Balance = value
		case setting.RetryOn:
			s.RetryOn = value
		case setting.FailOpen:
			s.FailOpen = new(value == setting.True)
		case setting.OutlierDetection:
			s.OutlierDetection = new(value == setting.True)
		case setting.HTTPCheck:
			if check, err := setting.ParseCheck(value); err == nil {
				s.HTTPCheck = new(config.HTTPCheck(check))
			}
		}
	}
	return s
}

func timeoutOf(value string) config.Duration {
	timeout, _ := setting.ParseTimeout(value) // Zero leaves the default.
	return config.Duration(timeout)
}
