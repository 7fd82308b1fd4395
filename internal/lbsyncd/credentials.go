package lbsyncd

import (
	"log/slog"

	"rollcall/internal/security/tlsfiles"
	"rollcall/lbsync/config"
	"rollcall/registry/client"
)

// checkCredentials reads the files of lbsync's own port, and its token. lbsync starts without the token, which may arrive later.
func checkCredentials(cfg *config.Config, log *slog.Logger) error {
	if token := client.TokenFile(cfg.TokenFile); token != nil {
		if _, err := token(); err != nil {
			log.Warn("failed to read token_file; requests to the registry would fail", "error", err)
		}
	}
	if cfg.Listen == "" {
		return nil
	}
	files := cfg.ListenTLS
	_, err := tlsfiles.New(tlsfiles.Config{Cert: files.Cert, Key: files.Key, ClientCA: files.ClientCA, YAMLKey: "listen_tls"}, log)
	return err
}
