package docker

import (
	"cmp"
	"path"

	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pki"
	"rollcall/internal/model/pool"
	"rollcall/internal/register/agent"
	"rollcall/internal/security/enroll"
)

// A template has what the entries of all containers have in common.
type template struct {
	agent.Settings
	// host is the name in the certificate of a joined host; empty for any other credential.
	host string
	// asJoined is set by [Engine.AsJoined].
	asJoined bool
}

func newTemplate(s agent.Settings) template {
	t := template{Settings: s}
	if id, _ := enroll.Joined(s.TLS.Cert); id.Role == pki.Host {
		t.host = id.Name
	}
	return t
}

// machine returns the instance ID of the entries. A drain by a joined host's name must find its containers.
func (t template) machine() string {
	if t.Cloud != "" && t.host == "" {
		return "{instance_id}"
	}
	return cmp.Or(t.host, "{hostname}")
}

// keyed returns the settings with the key of a container.
func (t template) keyed(c *container) agent.Settings {
	s, service, name := t.Settings, c.label("service"), t.machine()+"-"+c.name()
	s.Key, s.OutlivesAgent = path.Join("/", service, name), !t.asJoined
	if t.asJoined && path.Dir(path.Dir(s.Key)) == dirs.Services {
		service = path.Base(service)
	}
	switch {
	case !pool.IsServiceName(service):
	case t.host == "":
		s.KeyInServices = string(enroll.EntryKey(service, name))
	case t.asJoined:
		s.Key = string(enroll.ContainerKey(service, t.host, c.name()))
	default:
		s.KeyInServices = string(enroll.ContainerKey(service, t.host, c.name()))
	}
	return s
}
