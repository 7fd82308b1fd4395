// Package monitoring opens the read-only port at which a joined agent or lbsync serves metrics and probes to other machines.
//
// The ports are set in a file of their own, because older releases refuse unknown keys in lbsync.yaml and register.d. Without the file
// no port opens, so an upgrade opens none.
package monitoring

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"rollcall/internal/base/yamlfile"
	"rollcall/internal/model/pki"
	"rollcall/internal/security/enroll"
	"rollcall/registry/client"
)

// The addresses of a new machine.
const (
	AgentAddress  = ":4003"
	LbsyncAddress = ":4004"
)

// Settings are the content of monitoring.yaml. Each is [IP]:PORT, or empty for no port.
type Settings struct {
	Agent  string `yaml:"agent"`
	Lbsync string `yaml:"lbsync"`
}

// Text returns the content of the file.
func (s Settings) Text() string {
	return "# Read-only ports for metrics and probes; \"\" is off. Restart the service after a change. See docs/network.md.\n" +
		fmt.Sprintf("agent: %q\nlbsync: %q\n", s.Agent, s.Lbsync)
}

// Path returns the file for a machine's credentials, which is beside the cluster's CA.
func Path(files client.TLSFiles) string {
	return filepath.Join(filepath.Dir(files.CACert), "monitoring.yaml")
}

// Applies reports whether credentials belong to a joined machine.
func Applies(files client.TLSFiles) bool {
	_, joined := enroll.Joined(files.Cert)
	return joined && files.CACert != ""
}

// readAddress returns the setting for the program of a role.
func readAddress(path string, role pki.Role) (string, error) {
	content, err := yamlfile.Read(path)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	doc, err := yamlfile.Parse(path, content)
	if err != nil {
		return "", err
	}
	var s Settings
	_, err = doc.Decode(&s)
	if role == pki.Host {
		return s.Agent, err
	}
	return s.Lbsync, err
}
