package settings

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"rollcall/internal/base/yamlfile"
	"rollcall/internal/security/enroll"
)

// ClientFile is the machine's client settings file. It gives commands their default endpoints and credentials.
const ClientFile = "/etc/rollcall/client.yaml"

// ClientVariable names another client settings file. If it is set and empty, no file is read.
const ClientVariable = "ROLLCALL_CLIENT_CONFIG"

// A Lookup returns a variable of the environment, as [os.LookupEnv] does.
type Lookup = func(name string) (string, bool)

// A clientFile is the content of a client settings file. Its paths are absolute or empty.
type clientFile struct {
	path                         string
	endpoints                    []string
	cacert, cert, key, tokenFile string
}

// clientPath returns the client settings file that applies, or "". named reports whether the environment asks for this very file.
func clientPath(lookup Lookup, machine string) (path string, named bool) {
	if path, named := lookup(ClientVariable); named {
		return path, true
	}
	dir, _ := lookup("XDG_CONFIG_HOME")
	if home, _ := lookup("HOME"); !filepath.IsAbs(dir) {
		dir = filepath.Join(home, ".config")
	}
	own := filepath.Join(dir, "rollcall", "client.yaml")
	if _, err := os.Stat(own); err == nil && filepath.IsAbs(own) { // A service often may not enter the home directory.
		return own, false
	}
	if _, err := os.Stat(machine); err == nil {
		return machine, false
	}
	return "", false
}

func readClientFile(path string) (*clientFile, error) {
	text, err := yamlfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("failed to read the client settings: %w", withSudoHint(err))
	}
	c, cmd := &clientFile{path: path}, &cobra.Command{Annotations: map[string]string{keysHint: "the keys are endpoints, cacert, cert, key and token_file"}}
	cmd.Flags().StringSliceVar(&c.endpoints, endpointsFlag, nil, "")
	paths := map[string]*string{"cacert": &c.cacert, "cert": &c.cert, "key": &c.key, "token-file": &c.tokenFile}
	for name, value := range paths {
		cmd.Flags().StringVar(value, name, "", "")
	}
	if _, err := FromFile(cmd, path, text); err != nil {
		return nil, err
	}
	if (c.cert == "") != (c.key == "") {
		return nil, fmt.Errorf("%s: cert and key must be set together", path)
	}
	dir, err := filepath.Abs(filepath.Dir(path))
	for _, value := range paths {
		if *value != "" && !filepath.IsAbs(*value) {
			*value = filepath.Join(dir, *value)
		}
	}
	if len(c.endpoints) > 0 {
		c.endpoints = enroll.Endpoints(c.cert, c.endpoints)
	}
	return c, err
}

// checkReadable returns an error if this user cannot read a file that the client settings name.
func (c *clientFile) checkReadable(key, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return fmt.Errorf("failed to read the %s that %s names: %w", fileKinds[key], c.path, withSudoHint(err))
	}
	return file.Close()
}

// fileKinds describe the files by their keys.
var fileKinds = map[string]string{"cacert": "CA certificate", "cert": "client certificate", "key": "private key", "token-file": "token file"}

func withSudoHint(err error) error {
	if !errors.Is(err, fs.ErrPermission) {
		return err
	}
	return fmt.Errorf("%w; run the command with sudo, pass your own credentials, or set %s= to ignore the client settings", err, ClientVariable)
}
