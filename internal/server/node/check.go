package node

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"

	"rollcall/gossip"
	"rollcall/internal/lbsyncd"
	"rollcall/internal/security/access"
	"rollcall/internal/security/tlsfiles"
	"rollcall/lbsync/config"
)

// Check looks at what [Config.Validate] cannot see: the files that the settings name, and the addresses to bind. It binds nothing
// and changes nothing.
func (c *Config) Check(log *slog.Logger) error {
	return errors.Join(
		checkHostPort("--listen", c.Listen),
		checkHostPort("--debug-listen", c.DebugListen),
		named("--data-dir", checkDirectory(c.DataDir)),
		named("--gossip-key-file", c.Gossip.checkKeys()),
		named("--lbsync", c.checkLbsync(log)),
		c.checkTLS(log),
		named("--ca-key", c.checkCA()),
		named("--access", c.checkAccess(log)),
	)
}

// checkTLS reads the files.
func (c *Config) checkTLS(log *slog.Logger) error {
	if c.isSelfIssued { // The start writes them.
		return nil
	}
	_, err := tlsfiles.New(c.TLS, log)
	return err
}

func (c *Config) checkAccess(log *slog.Logger) error {
	if c.Access == "" {
		return nil
	}
	secret, _ := c.secretKeys() // Validate has refused others.
	return access.Check(c.Access, log, secret...)
}

// named puts the flag in front of an error.
func named(flag string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", flag, err)
}

// checkDirectory refuses what is no directory. A missing one is made at the start.
func checkDirectory(path string) error {
	if path == "" {
		return nil
	}
	info, err := os.Stat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is not a directory", path)
	}
	return nil
}

func (c *GossipConfig) checkKeys() error {
	if c.KeyFile == "" {
		return nil
	}
	return gossip.CheckKeyFile(c.KeyFile)
}

// checkLbsync checks lbsync.yaml for the node, which is its default endpoint.
func (c *Config) checkLbsync(log *slog.Logger) error {
	if c.Lbsync == "" {
		return nil
	}
	return lbsyncd.Check(c.Lbsync, log, config.DefaultEndpoints(DefaultURL))
}
