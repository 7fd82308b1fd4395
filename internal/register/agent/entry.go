package agent

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path"
	"regexp"
	"strings"
	"time"

	"rollcall/internal/base/ownaddr"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/register/cloud"
	"rollcall/internal/security/enroll"
)

// placeholder matches what looks like one, with the colon of a port if that follows. JSON does not match.
var placeholder = regexp.MustCompile(`\{[a-z_]+\}:?`)

// lookupTimeout bounds the search for the route to one node, which may ask the DNS.
const lookupTimeout = 5 * time.Second

// An entry is a key and a value without placeholders.
type entry struct {
	key, value string
	ip         netip.Addr // what {ip} was; the zero address if it is not used
}

// resolve returns the service's entry. What the name of a service stands for is asked once, so that all its containers agree.
func (s *Service) resolve(ctx context.Context) (entry, error) {
	settings := s.Settings
	if s.KeyInServices != "" {
		name := path.Base(path.Dir(s.KeyInServices))
		dir, known := s.host.dirs.Load(name)
		if !known {
			found, err := enroll.ServiceDir(ctx, s.source(), name)
			if err != nil {
				return entry{}, err
			}
			dir, _ = s.host.dirs.LoadOrStore(name, found)
		}
		if dir == path.Dir(s.KeyInServices) {
			settings.Key = s.KeyInServices
		}
	}
	return settings.expand(ctx, s.host.Machine)
}

// expand fills in the placeholders of the key and the value. The machine may be nil if they do not need it.
func (s *Settings) expand(ctx context.Context, machine cloud.Machine) (entry, error) {
	var ip netip.Addr
	e, err := s.expandWith(func(name string) (value string, err error) {
		switch name {
		case "{hostname}":
			return os.Hostname()
		case "{ip}":
			ip, err = s.Address(ctx)
			return ip.String(), err
		case "{instance_id}":
			value, _, err = machine.Describe(ctx)
		case "{numeric_id}":
			value, err = cloud.NumericID(ctx)
		case "{zone}":
			_, value, err = machine.Describe(ctx)
		}
		if err == nil && value == "" {
			err = fmt.Errorf("the cloud metadata has no value for %s", name)
		}
		return value, err
	})
	e.ip = ip
	return e, err
}

// expandWith replaces the placeholders by what lookup returns for them. The value gets the form that old versions of lbsync accept, too.
func (s *Settings) expandWith(lookup func(name string) (string, error)) (entry, error) {
	var errs []error
	fill := func(text string) string {
		return placeholder.ReplaceAllStringFunc(text, func(match string) string {
			name, beforePort := strings.CutSuffix(match, ":")
			value, err := lookup(name)
			errs = append(errs, err)
			if beforePort && strings.Contains(value, ":") {
				value = "[" + value + "]"
			}
			return value + match[len(name):]
		})
	}
	return entry{key: path.Clean("/" + fill(strings.TrimSpace(s.Key))), value: pool.Canonical(fill(s.Value))}, errors.Join(errs...)
}

// validateEntry checks the entry of an imaginary host, because the address of this one may not be known yet.
func (s *Settings) validateEntry() error {
	e, err := s.expandWith(func(name string) (string, error) {
		switch name {
		case "{hostname}":
			return "host", nil
		case "{ip}":
			return "192.0.2.1", nil
		case "{numeric_id}":
			if s.Cloud != cloud.GCP {
				return "", fmt.Errorf("%s is only available in GCP, with --cloud", name)
			}
			return "1", nil
		case "{instance_id}", "{zone}":
			if s.Cloud == "" {
				return "", fmt.Errorf("%s is only available in AWS, GCP and Azure, with --cloud", name)
			}
			return "host", nil
		}
		return "", fmt.Errorf("unknown placeholder %s", name)
	})
	if err != nil {
		return err
	}
	if path.Dir(e.key) == "/" {
		return fmt.Errorf("--key %s: must be in a directory, such as /frontends/{hostname}", s.Key)
	}
	if _, err := hoststate.Parse(e.value); err != nil {
		return fmt.Errorf("--value %q: %w", s.Value, pool.Explain(err))
	}
	return nil
}

// Address returns what {ip} stands for: the host's address, for a joined one in the network by which it joined. That is never a temporary,
// deprecated or tentative one.
func (s *Settings) Address(ctx context.Context) (netip.Addr, error) {
	if s.Interface != "" {
		return addressOf(s.Interface)
	}
	var errs []error
	network := enroll.NetworkOf(s.TLS.Cert)
	for _, endpoint := range network.NearestFirst(s.Endpoints) {
		ip, err := sourceTo(ctx, endpoint)
		if err == nil {
			err = checkStable(ip)
		}
		if err == nil && !ip.IsLoopback() {
			return ip, nil
		}
		errs = append(errs, err)
	}
	if err := errors.Join(errs...); err != nil {
		return netip.Addr{}, err
	}
	// All nodes are on this machine. Balancers may be elsewhere.
	ip, err := ownaddr.IP()
	if network.IsKnown() {
		ip, err = ownaddr.Towards("")
	}
	if err != nil {
		return netip.Addr{}, err
	}
	addr, _ := netip.AddrFromSlice(ip)
	return addr.Unmap(), checkStable(addr)
}

func checkStable(ip netip.Addr) error {
	if err := ownaddr.CheckStable(ip); err != nil {
		return fmt.Errorf("%w; give the machine a stable address, choose another interface (a key in register.d, or a flag of the agent), or write the address in place of {ip}", err)
	}
	return nil
}

// sourceTo returns the address from which this machine reaches a node. It sends nothing to the node.
func sourceTo(ctx context.Context, endpoint string) (netip.Addr, error) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	route, err := ownaddr.RouteTo(ctx, endpoint)
	return route.From, err
}

// addressOf returns the address of a network interface, IPv4 before IPv6.
func addressOf(name string) (netip.Addr, error) {
	i, err := net.InterfaceByName(name)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("--interface %s: %w", name, err)
	}
	addrs, err := i.Addrs()
	if err != nil {
		return netip.Addr{}, fmt.Errorf("--interface %s: %w", name, err)
	}
	var best netip.Addr
	cause := errors.New("has no address")
	for _, a := range addrs {
		prefix, err := netip.ParsePrefix(a.String())
		ip := prefix.Addr()
		if err != nil || ip.IsLinkLocalUnicast() || best.IsValid() && (best.Is4() || !ip.Is4()) {
			continue
		}
		if err := checkStable(ip); err != nil {
			cause = err
			continue
		}
		best = ip
	}
	if !best.IsValid() {
		return best, fmt.Errorf("--interface %s: %w", name, cause)
	}
	return best, nil
}

// in returns the value with a state. The value itself has the state up, or one that gives less traffic, which stays.
func (e entry) in(state pool.State) string {
	server, err := hoststate.Parse(e.value)
	if err != nil || state == pool.Up || server.State == pool.Down || server.State == state {
		return e.value
	}
	return withField(e.value, "state", string(state))
}

// with returns the value with a status. A cause that would make it too long for load balancers is left out.
func (e entry) with(s status) string {
	value := e.in(s.state)
	if s.cause == "" || value == e.value {
		return value
	}
	explained := withField(value, "check", s.cause)
	if _, err := hoststate.Parse(explained); err != nil {
		return value
	}
	return explained
}

// withField returns a value that can be used with one more field.
func withField(value, name, content string) string {
	fields := map[string]any{"addr": value}
	var raw map[string]json.RawMessage
	if json.Unmarshal([]byte(value), &raw) == nil {
		for name, field := range raw {
			fields[name] = field
		}
	}
	fields[name] = content
	text, err := json.Marshal(fields)
	if err != nil {
		return value
	}
	return string(text)
}

// warnOfRejection logs why load balancers will reject the entry. It is registered all the same: other programs may read it.
func (s *Service) warnOfRejection() {
	_, err := hoststate.Parse(s.entry.value)
	if err = cmp.Or(pool.CheckKey(s.entry.key), err); err != nil {
		s.logger().Warn("load balancers cannot use this entry", "value", s.entry.value, "error", pool.Explain(err))
	}
}
