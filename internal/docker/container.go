package docker

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"path"
	"slices"
	"strconv"
	"strings"

	"rollcall/internal/agent"
	"rollcall/lbsync/pool"
)

// serviceLabel marks the containers to register. The names of all labels begin with labelPrefix.
const (
	labelPrefix  = "rollcall."
	serviceLabel = labelPrefix + "service"
)

var labelNames = []string{"service", "port", "weight", "zone", "check", "network"}

// A container is what a listing says of one.
type container struct {
	ID              string `json:"Id"`
	Names           []string
	Labels          map[string]string
	State, Status   string
	Ports           []port
	NetworkSettings struct {
		Networks map[string]struct{ IPAddress string }
	}
}

// A port is one that a container exposes. It is published if it has a PublicPort.
type port struct {
	IP, Type                string
	PrivatePort, PublicPort uint16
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

func (c *container) isStarting() bool { return strings.Contains(c.Status, "starting)") }

// runs reports whether the container has a process, and with it its addresses. Podman also has the state stopping.
func (c *container) runs() bool {
	return c.State == "running" || c.State == "paused" || c.State == "stopping"
}

// address returns that of its entry, or nothing.
func (c *container) address() string {
	outside, _, _ := c.addresses()
	return outside
}

func (c *container) key(s agent.Settings) string {
	return path.Join("/", c.label("service"), machineName(s)+"-"+c.name())
}

func machineName(s agent.Settings) string {
	if s.Cloud != "" {
		return "{instance_id}"
	}
	return "{hostname}"
}

// service returns the settings of the container's entry.
func (c *container) service(s agent.Settings) (agent.Settings, error) {
	for _, label := range slices.Sorted(maps.Keys(c.Labels)) {
		if name, ours := strings.CutPrefix(label, labelPrefix); ours && !slices.Contains(labelNames, name) {
			return s, fmt.Errorf("unknown label %s; there are %s", label, strings.Join(labelNames, ", "))
		}
	}
	outside, inside, err := c.addresses()
	if err != nil {
		return s, err
	}
	s.Key, s.OutlivesAgent = c.key(s), true
	if s.Value, err = c.value(outside, machineName(s)); err != nil {
		return s, err
	}
	s.Check.Rise = 1                    // A container that gets another name is back at once.
	switch check := c.label("check"); { // Labels come with images, so none is a command.
	case check == "":
		s.Check.Target = "tcp://" + inside
	case check == "none":
		s.Check.Target = ""
	case check[0] == '/':
		s.Check.Target = "http://" + inside + check
	default:
		return s, errors.New("rollcall.check: must be a path such as /healthz, or none")
	}
	return s, s.Validate()
}

func (c *container) value(address, machine string) (string, error) {
	fields := map[string]any{"addr": address, "instance_id": machine}
	if text := c.label("weight"); text != "" {
		weight, err := strconv.Atoi(text)
		if err != nil || weight < 1 || weight > pool.MaxWeight {
			return "", fmt.Errorf("rollcall.weight: must be a number from 1 to %d", pool.MaxWeight)
		}
		fields["weight"] = weight
	}
	if zone := c.label("zone"); zone != "" {
		fields["zone"] = zone
	}
	if c.State == "paused" || strings.Contains(c.Status, "(unhealthy)") {
		fields["state"] = pool.Down
	}
	value, err := json.Marshal(fields)
	return string(value), err
}

// addresses returns where load balancers reach the service, and where this machine checks it. A published port would not do for a check: it
// accepts connections before the service does.
func (c *container) addresses() (outside, inside string, err error) {
	number, err := c.port()
	if err != nil {
		return "", "", err
	}
	join := func(host string, port uint16) string { return net.JoinHostPort(host, strconv.Itoa(int(port))) }
	networks := c.NetworkSettings.Networks
	if _, shares := networks["host"]; shares {
		return join("{ip}", number), join("127.0.0.1", number), nil
	}
	for _, name := range slices.Sorted(maps.Keys(networks)) {
		if ip := networks[name].IPAddress; inside == "" && ip != "" && name == cmp.Or(c.label("network"), name) {
			inside = join(ip, number)
		}
	}
	slices.SortFunc(c.Ports, func(a, b port) int { return cmp.Or(cmp.Compare(a.IP, b.IP), cmp.Compare(a.PublicPort, b.PublicPort)) }) // 0.0.0.0 before ::
	i := slices.IndexFunc(c.Ports, func(p port) bool { return p.Type == "tcp" && p.PrivatePort == number && p.PublicPort != 0 })
	switch {
	case i >= 0 && c.label("network") == "":
		p := c.Ports[i]
		if p.IP == "" || net.ParseIP(p.IP).IsUnspecified() {
			return join("{ip}", p.PublicPort), cmp.Or(inside, join("127.0.0.1", p.PublicPort)), nil
		}
		return join(p.IP, p.PublicPort), cmp.Or(inside, join(p.IP, p.PublicPort)), nil
	case inside == "":
		return "", "", errors.New("it has no published port, and no address in a network (rollcall.network)")
	}
	return inside, inside, nil
}

// port returns the service's port within the container: that of the label, or the only one that is published, or exposed.
func (c *container) port() (uint16, error) {
	if text := c.label("port"); text != "" {
		number, err := pool.ParsePort(text)
		if err != nil {
			return 0, errors.New("rollcall.port: must be a number from 1 to 65535")
		}
		return number, nil
	}
	for _, published := range []bool{true, false} {
		numbers := map[uint16]bool{}
		for _, p := range c.Ports {
			if p.Type == "tcp" && (p.PublicPort != 0 || !published) {
				numbers[p.PrivatePort] = true
			}
		}
		if len(numbers) == 1 {
			return slices.Collect(maps.Keys(numbers))[0], nil
		}
	}
	return 0, errors.New("it has no port or several: name one in the label rollcall.port")
}
