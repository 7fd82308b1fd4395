package follow

import (
	"cmp"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"

	"go.yaml.in/yaml/v3"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/config"
)

// An entry may say that its host listens only on the loopback of its machine. The entry alone must not lead visitors to a port on this
// machine's loopback: a host behind NAT or a shared URL can register an address that is not its own. So the machine has to agree, by
// a file of its agent with the same service and port.

// agentDir returns the directory in which "registry join" writes the services of this machine.
func agentDir(cfg *config.Config) string {
	return filepath.Join(filepath.Dir(cmp.Or(cfg.TLS.CACert, "/etc/rollcall/ca.pem")), "register.d")
}

// isLocal reports whether a server on loopback is this machine's, which has the addresses own. One that is in the pool needs no file
// any more: the agent also keeps a service whose file has become invalid, and drains one whose file has changed.
func (s *Service) isLocal(server pool.Server, own []netip.Addr, present pool.Pool) bool {
	if s.agentDir == "" || !slices.Contains(own, server.Addr.Addr()) {
		return false
	}
	if present.Has(server.ListenAddr()) {
		return true
	}
	files, _ := os.ReadDir(s.agentDir) // Without the directory, the machine is no host.
	return slices.ContainsFunc(files, func(file os.DirEntry) bool {
		isYAML := slices.Contains([]string{".yaml", ".yml"}, filepath.Ext(file.Name()))
		return isYAML && s.loopbackIn(filepath.Join(s.agentDir, file.Name())) == server.ListenAddr()
	})
}

// excludesHostsLocked reports whether some host listens on the loopback of another machine.
func (s *Service) excludesHostsLocked() bool {
	return slices.ContainsFunc(s.rejected, func(r rejection) bool { return r.Reason == pool.ReasonLoopback })
}

// agentPlaceholder matches what the agent fills in, such as {ip}.
var agentPlaceholder = regexp.MustCompile(`\{[a-z_]+\}`)

// loopbackIn returns the address on loopback that a file of the agent registers in this service, or the zero value.
func (s *Service) loopbackIn(file string) netip.AddrPort {
	var entry struct{ Key, Value string }
	content, err := smallfile.Read(file)
	if err == nil {
		err = yaml.Unmarshal(content, &entry)
	}
	if err != nil || !isBelow(path.Clean("/"+entry.Key), s.conf.Prefix) {
		return netip.AddrPort{}
	}
	server, err := pool.ParseValue(agentPlaceholder.ReplaceAllLiteralString(entry.Value, "192.0.2.1"), s.conf.Port)
	if err != nil || !server.Loopback.IsValid() {
		return netip.AddrPort{}
	}
	return server.ListenAddr()
}
