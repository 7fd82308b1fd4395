package pki

import "crypto/tls"

// AgentProtocol is what an agent adds to the protocols of its ClientHello (ALPN). No node selects it. It tells the node, before any work,
// that this client keeps waiting for its turn.
const AgentProtocol = "rollcall-agent"

// AsAgent returns a copy of a client's settings that offers [AgentProtocol]. They may be nil.
func AsAgent(conf *tls.Config) *tls.Config {
	if conf == nil {
		conf = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	conf = conf.Clone()
	conf.NextProtos = []string{"http/1.1", AgentProtocol}
	return conf
}
