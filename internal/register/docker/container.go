package docker

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"rollcall/internal/model/pool"
	"rollcall/internal/ops/routes"
	"rollcall/internal/register/agent"
)

// serviceLabel marks the containers to register. The names of all labels begin with labelPrefix.
const (
	labelPrefix  = "rollcall."
	serviceLabel = labelPrefix + "service"
)

var labelNames = []string{"service", "port", "weight", "zone", "check", "check_host", "network", "route"}

// The states of a container's own health check. One without a check counts as healthy.
const (
	healthy   = "healthy"
	unhealthy = "unhealthy"
	starting  = "starting"
	reset     = "reset" // Podman 5, after a pause
)

// A container is what a listing says of one.
type container struct {
	ID              string `json:"Id"`
	Names           []string
	Labels          map[string]string
	State, Status   string
	Ports           []port
	HostConfig      struct{ NetworkMode string }
	NetworkSettings struct{ Networks map[string]endpoint }

	listed  time.Time  // when the listing began
	own     netip.Addr // what {ip} is, if known
	health  string     // empty if the listing does not show it
	started time.Time  // known only while it awaits its health check
}

func (c *container) label(name string) string { return c.Labels[labelPrefix+name] }

// name returns its own. Links give it more, such as /other/alias.
func (c *container) name() string {
	for _, name := range c.Names {
		if strings.LastIndexByte(name, '/') == 0 {
			return name[1:]
		}
	}
	return c.ID
}

// healthInStatus reads Docker's text, such as "Up 2 seconds (health: starting)".
func (c *container) healthInStatus() string {
	switch {
	case c.State == "paused":
		return ""
	case strings.Contains(c.Status, "starting)"):
		return starting
	case strings.Contains(c.Status, "(unhealthy)"):
		return unhealthy
	}
	return healthy
}

// awaitsHealth reports whether its own health check has no result.
func (c *container) awaitsHealth() bool { return c.health == starting || c.health == reset }

// runs reports whether the container has a process, and with it its addresses. Podman also has the state stopping.
func (c *container) runs() bool {
	return c.State == "running" || c.State == "paused" || c.State == "stopping"
}

// address returns that of its entry, or nothing.
func (c *container) address() string {
	at, _ := c.addresses()
	return at.outside
}

// service returns the settings of the container's entry.
func (c *container) service(t template) (agent.Settings, error) {
	s := t.keyed(c)
	for _, label := range slices.Sorted(maps.Keys(c.Labels)) {
		if name, ours := strings.CutPrefix(label, labelPrefix); ours && !slices.Contains(labelNames, name) {
			return s, fmt.Errorf("unknown label %s; valid labels are %s", label, strings.Join(labelNames, ", "))
		}
	}
	at, err := c.addresses()
	if err != nil {
		return s, err
	}
	s.Routes, _ = c.routes() // The inventory reports the invalid ones.
	if s.Value, err = c.value(at.outside, t.machine(), c.label("weight")); err != nil {
		return s, err
	}
	s.Check.Rise = 1 // A container that gets another name is back immediately.
	s.Check.AtEntry = c.sharesNetwork()
	if err := agent.ValidateHost(c.label("check_host")); err != nil {
		return s, fmt.Errorf("rollcall.check_host: %w", err)
	}
	s.Check.Host = cmp.Or(c.label("check_host"), s.Check.Host)
	s.Check.HostSetting = "the label rollcall.check_host"
	switch check := c.label("check"); { // Labels come with images, so none is a command.
	case check != "" && check != "none" && check[0] != '/':
		return s, errors.New("rollcall.check: must be a path such as /healthz, or none")
	case check == "none" || at.inside == "":
		s.Check.Target = ""
	case check == "":
		s.Check.Target = "tcp://" + at.inside
	default:
		s.Check.Target = "http://" + at.inside + check
	}
	return s, s.Validate()
}

// routes returns the valid names in its label, and an error for the others.
func (c *container) routes() (valid []string, err error) {
	names, err := routes.ParseClaims(strings.Split(c.label("route"), ","))
	for _, name := range names {
		valid = append(valid, string(name))
	}
	return valid, err
}

// restartValue returns the value for [inventory.bridgeRestart]. The container must have a service, which rules the errors out.
func (c *container) restartValue(t template) string {
	at, _ := c.addresses()
	weight := c.label("weight")
	if at.isPublished {
		weight = "1"
	}
	value, _ := c.value(at.outside, t.machine(), weight)
	return value
}

func (c *container) value(address, machine, weightText string) (string, error) {
	fields := map[string]any{"addr": address, "instance_id": machine}
	if weightText != "" {
		weight, err := strconv.Atoi(weightText)
		if err != nil || weight < 1 || weight > pool.MaxWeight {
			return "", fmt.Errorf("rollcall.weight: must be a number from 1 to %d", pool.MaxWeight)
		}
		fields["weight"] = weight
	}
	if zone := c.label("zone"); zone != "" {
		fields["zone"] = zone
	}
	switch {
	case c.State == "paused":
		fields["state"], fields["check"] = pool.Down, "the container is paused"
	case c.health == unhealthy:
		fields["state"], fields["check"] = pool.Down, "the container's health check fails"
	}
	value, err := json.Marshal(fields)
	return string(value), err
}
