package testsite

import (
	"cmp"
	"context"
)

// HostOptions describe a [Host].
type HostOptions struct {
	Name string
	// Service is the site's first by default.
	Service string
	// Address is the IP:PORT of the caller's server. The access rules allow only the address of an interface, such as 127.0.0.1.
	Address string
	// Check is a path. Default: a TCP connection.
	Check string
}

// A Host is a machine with an agent for one service.
type Host struct {
	*Machine
	Key   string
	Agent *Service

	options HostOptions
}

// JoinHost writes the files of a host. It does not start its agent.
func (s *Site) JoinHost(ctx context.Context, o HostOptions) (_ *Host, err error) {
	o.Service = cmp.Or(o.Service, s.Services[0])
	h := &Host{Key: s.Prefix(o.Service) + "/" + o.Name, options: o}
	if h.Machine, err = s.newMachine(o.Name); err != nil {
		return nil, err
	}
	return h, s.setup.host(ctx, h)
}

// JoinService adds a service at the same address to a host. The result is for its settings: the host's own agent runs both.
func (s *Site) JoinService(ctx context.Context, h *Host, service string) (*Host, error) {
	also := &Host{Machine: h.Machine, Key: s.Prefix(service) + "/" + h.options.Name, options: h.options}
	also.options.Service = service
	return also, s.setup.host(ctx, also)
}

func (h *Host) file() string { return "etc/rollcall/register.d/" + h.options.Service + ".yaml" }

// Configure sets keys in the service's file, such as "{ttl: 2s, rise: 1}". A running agent needs a reload.
func (h *Host) Configure(settings string) error { return h.configure(h.file(), settings) }

// addressSettings returns the value and the check.
func (h *Host) addressSettings() string {
	check := "tcp://" + h.options.Address
	if h.options.Check != "" {
		check = "http://" + h.options.Address + h.options.Check
	}
	return `value: "` + h.options.Address + "\"\ncheck: " + check + "\n"
}
