// Package setting defines the settings of a service that all load balancers take from the registry: their names and values, their keys,
// and what a load balancer reports about them. It is pure.
package setting

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// A Name identifies a setting, in its key and as a flag of "registry service set".
type Name string

// The settings.
const (
	ResponseTimeout  Name = "response-timeout"
	IdleTimeout      Name = "idle-timeout"
	Protocol         Name = "protocol"
	Sticky           Name = "sticky"
	Balance          Name = "balance"
	RetryOn          Name = "retry-on"
	FailOpen         Name = "fail-open"
	OutlierDetection Name = "outlier-detection"
	HTTPCheck        Name = "http-check"
)

// Names lists all settings in the order in which they are shown.
var Names = []Name{ResponseTimeout, IdleTimeout, Protocol, Sticky, Balance, RetryOn, FailOpen, OutlierDetection, HTTPCheck}

// The values that are single words.
const (
	None        = "none"
	HTTP1       = "http1"
	H2C         = "h2c"
	Cookie      = "cookie"
	RoundRobin  = "roundrobin"
	LeastConn   = "leastconn"
	SourceIP    = "source"
	Connect     = "connect"
	Unavailable = "unavailable"
	True        = "true"
	False       = "false"
)

var choices = map[Name][]string{
	Protocol:         {HTTP1, H2C},
	Sticky:           {Cookie, None},
	Balance:          {RoundRobin, LeastConn, SourceIP},
	RetryOn:          {Connect, Unavailable, None},
	FailOpen:         {True, False},
	OutlierDetection: {True, False},
}

// Choices returns all values of a setting; nil for the timeouts and the check.
func (n Name) Choices() []string { return choices[n] }

// IsBool reports whether a setting is true or false. Its flag takes a value only after "=".
func (n Name) IsBool() bool { return slices.Contains(choices[n], True) }

// YAMLKey returns the key of a service in lbsync.yaml that holds the same setting.
func (n Name) YAMLKey() string {
	if n == Sticky {
		return "cookie"
	}
	return strings.ReplaceAll(string(n), "-", "_")
}

// Values are the settings of one service. Each has passed [Name.Parse], so equal settings have equal texts.
type Values map[Name]string

// ErrUnknown is returned for a name that this version does not know.
var ErrUnknown = errors.New("unknown setting")

// Parse checks a value and returns its canonical form. The error says what is expected, and does not repeat the value.
func (n Name) Parse(value string) (string, error) {
	value = strings.TrimSpace(value)
	switch {
	case n == ResponseTimeout || n == IdleTimeout:
		timeout, err := ParseTimeout(value)
		return FormatTimeout(timeout), err
	case n == HTTPCheck && value == None:
		return None, nil
	case n == HTTPCheck:
		check, err := ParseCheck(value)
		return check.String(), err
	case choices[n] == nil:
		return "", ErrUnknown
	case !slices.Contains(choices[n], value):
		return "", fmt.Errorf("must be one of %s", strings.Join(choices[n], ", "))
	}
	return value, nil
}

// maxTimeout is below the 24 days that HAProxy and nginx can count.
const maxTimeout = 7 * 24 * time.Hour

var errTimeout = errors.New("must be a duration of whole seconds from 1s to 168h, such as 90s or 5m")

// ParseTimeout reads the value of [ResponseTimeout] or [IdleTimeout].
func ParseTimeout(value string) (time.Duration, error) {
	timeout, err := time.ParseDuration(value)
	if err != nil || timeout < time.Second || timeout > maxTimeout || timeout%time.Second != 0 {
		return 0, errTimeout
	}
	return timeout, nil
}

// FormatTimeout writes a duration with a single unit, as Go, HAProxy and nginx all read it: 90s, 5m or 1h.
func FormatTimeout(timeout time.Duration) string {
	switch {
	case timeout%time.Second != 0:
		return fmt.Sprintf("%dms", timeout/time.Millisecond)
	case timeout%time.Minute != 0 || timeout == 0:
		return fmt.Sprintf("%ds", timeout/time.Second)
	case timeout%time.Hour != 0:
		return fmt.Sprintf("%dm", timeout/time.Minute)
	}
	return fmt.Sprintf("%dh", timeout/time.Hour)
}

// CookieName returns the cookie of a sticky service. Services below one domain would overwrite a common one.
func CookieName(service string) string { return "rollcall_" + service }

// CookieValue describes sticky sessions by any cookie. Load balancers with different cookies lose each other's sessions.
func CookieValue(service, cookie string) string {
	if cookie == CookieName(service) {
		return Cookie
	}
	return Cookie + " " + cookie
}
