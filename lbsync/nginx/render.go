package nginx

import (
	"bytes"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"errors"
	"fmt"
	"text/template"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/pool"
)

//go:embed upstreams.conf.tmpl
var builtIn string

// loadTemplate reads the template of upstream blocks, or returns the built-in one if path is empty.
func loadTemplate(path string) (*template.Template, error) {
	text := builtIn
	if path != "" {
		read, err := smallfile.ReadBalancer(path)
		if err != nil {
			return nil, fmt.Errorf("nginx template: %w", err)
		}
		text = string(read)
	}
	t, err := template.New("nginx").Option("missingkey=zero").Parse(text)
	if err != nil {
		return nil, fmt.Errorf("nginx template: %w", err)
	}
	return t, nil
}

// Render renders the template and appends the routes, and the marker with the file's generation, which is the hash of the file without
// it.
func (d *Driver) Render(pools []pool.Pool) ([]byte, error) {
	view := View{Block: d.marker.block()}
	for _, p := range pools {
		view.Pools = append(view.Pools, newPool(p, d.serviceFor(p.Name)))
	}
	var out bytes.Buffer
	if err := d.template.Execute(&out, view); err != nil {
		return nil, fmt.Errorf("template: %w", err)
	}
	if len(bytes.TrimSpace(out.Bytes())) == 0 {
		return nil, errors.New("template: output is empty")
	}
	if d.conf.Routes {
		out.Write(renderRoutes(d.routes, view.Pools, keyLimits[d.keyLimit]))
	}
	if d.conf.Locations != "" {
		out.WriteString(d.renderLocationMaps(view.Pools))
	}
	draft, err := d.marker.write(out.Bytes(), "")
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(draft)
	return d.marker.write(out.Bytes(), hex.EncodeToString(sum[:8]))
}
