package nginxcerts

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/internal/model/https"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/certs"
)

// draftsPerTest keeps one "nginx -t" far below its timeout.
const draftsPerTest = 100

// Check implements [certs.Outlet].
func (o *Outlet) Check(ctx context.Context, drafts []certs.File) (map[https.Name]string, error) {
	refused := map[https.Name]string{}
	if o.nginx.Test == nil {
		return refused, nil
	}
	for len(drafts) > 0 {
		batch := drafts[:min(len(drafts), draftsPerTest)]
		err := o.testServer(ctx, certificateLines(batch))
		if err == nil {
			drafts = drafts[len(batch):]
			continue
		}
		// nginx loads the files in order, and names the first that it refuses.
		i := slices.IndexFunc(batch, func(f certs.File) bool { return strings.Contains(err.Error(), f.Path+`\"`) })
		if i < 0 || !config.Refused(err) {
			return nil, fmt.Errorf("check certificates: %w", err)
		}
		refused[batch[i].Name] = err.Error()
		drafts = drafts[i+1:]
	}
	return refused, nil
}

func certificateLines(files []certs.File) string {
	var lines strings.Builder
	for _, f := range files {
		fmt.Fprintf(&lines, "ssl_certificate %[1]q; ssl_certificate_key %[1]q;\n", f.Path)
	}
	return lines.String()
}

// knowsHTTP2Directive reports whether nginx has "http2 on", which replaces the parameter of listen since 1.25.1.
func (o *Outlet) knowsHTTP2Directive(ctx context.Context) bool {
	if o.hasHTTP2Directive == nil {
		o.hasHTTP2Directive = new(o.nginx.Test != nil && o.testServer(ctx, "http2 on;") == nil)
	}
	return *o.hasHTTP2Directive
}

// testServer checks the lines of a server block. It listens on a socket of its own, because "nginx -t" opens the ports.
func (o *Outlet) testServer(ctx context.Context, lines string) error {
	dir, err := os.MkdirTemp("", "rollcall-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // It has no secrets.
	path := filepath.Join(dir, "server.conf")
	text := fmt.Appendf(nil, "server {\nlisten %q;\n%s}\n", "unix:"+filepath.Join(dir, "socket"), lines)
	if err := os.WriteFile(path, text, 0o600); err != nil {
		return err
	}
	return o.nginx.Test(ctx, path)
}
