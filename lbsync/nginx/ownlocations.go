package nginx

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"

	"rollcall/internal/base/atomicfile"
	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/nginxlocations"
	"rollcall/lbsync/internal/nginxroutes"
	"rollcall/lbsync/internal/paths"
)

// This file is about the locations that lbsync writes, see [Settings].Locations.

// renderLocationMaps returns the blocks that select a location for the requests of each pool.
func (d *Driver) renderLocationMaps(pools []Pool) string {
	keys := routeMaps{maxKey: keyLimits[d.keyLimit]}
	var upstreams []nginxlocations.Upstream
	for _, p := range pools {
		upstreams = append(upstreams, nginxlocations.Upstream{
			Key: keys.hostKey(p.Name), IsEmpty: !p.hasServer(), KeepsConnections: !slices.Contains(p.Lines, keepNone),
			Balancing: d.options.Services[p.service].Balancing,
		})
	}
	return nginxlocations.Maps(upstreams)
}

// serviceFor returns a service with the defaults that lbsync's locations need.
func (d *Driver) serviceFor(name string) config.Service {
	s := d.options.Services[name]
	if d.conf.Locations == "" {
		return s
	}
	// nginx takes a host out for the 503s that it retries. One page that is unavailable at all hosts would then fail the others, too.
	if s.RetryOn == setting.Unavailable && s.MaxFails == nil {
		s.MaxFails = new(0)
	}
	// A busy Node or Puma serves kept connections first, and Node resets those whose requests have waited too long.
	extra := s.ExtraLines(extraKey)
	if s.Protocol != setting.H2C && !hasDirective(extra, "keepalive", "keepalive_timeout") {
		s.Extra = map[string]string{extraKey: strings.Join(append(extra, keepNone), "\n")}
	}
	return s
}

// writeLocations adds those that the installed file of upstreams names.
func (d *Driver) writeLocations() error {
	if d.conf.Locations == "" {
		return nil
	}
	present, err := smallfile.ReadBalancer(d.conf.Locations)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read nginx's locations: %w", err)
	}
	if len(present) > 0 && !bytes.HasPrefix(present, []byte(nginxlocations.Header)) {
		return fmt.Errorf(`lbsync did not write %s; move it away, or set "locations" in lbsync.yaml to another file`, d.conf.Locations)
	}
	upstreams, _ := smallfile.ReadBalancer(d.conf.Config) // nginx reports a missing file.
	text := nginxlocations.File(present, upstreams)
	if text == string(present) {
		return nil
	}
	if err := atomicfile.WriteBytes(d.conf.Locations, []byte(text)); err != nil {
		return fmt.Errorf("write nginx's locations: %w", err)
	}
	return os.Chmod(d.conf.Locations, 0o644)
}

// restoreLocations writes the file if somebody has deleted it, because nginx could not restart.
func (d *Driver) restoreLocations() {
	if _, err := os.Stat(d.conf.Locations); errors.Is(err, fs.ErrNotExist) {
		_ = d.writeLocations() // nginx's check reports a file that is still missing.
	}
}

// isOwnPass reports whether a pass is in one of lbsync's locations.
func (d *Driver) isOwnPass(p *nginxroutes.Pass) bool {
	return d.conf.Locations != "" && p.IsNamed() && paths.IsAmong(p.File.Path, []string{d.conf.Locations})
}

// followLocations completes the states of the settings that lbsync's locations follow. Usual is the pass without any setting, and others
// are the operator's own locations for the service, which may still lack a line.
func followLocations(states setting.States, usual *nginxroutes.Pass, others locations) {
	inherited := locations{passes: []*nginxroutes.Pass{usual}}
	defaults := setting.States{
		setting.ResponseTimeout: inherited.timeout(setting.ResponseTimeout),
		setting.IdleTimeout:     {Value: setting.FormatTimeout(nginxlocations.WebSocketTimeout), Source: setting.FromDefault},
		setting.RetryOn:         {Value: setting.Connect, Source: setting.FromDefault},
		setting.Protocol:        {Value: setting.HTTP1, Source: setting.FromDefault},
	}
	for name, other := range others.states() {
		state := states[name]
		if state.Source == setting.FromDefault {
			state.Value = defaults[name].Value
			state.Source = defaults[name].Source
		}
		if state.Ignored == "" && other.Ignored != "" && !others.areCandidates {
			state.Ignored = other.Ignored
			state.Help = other.Help
		}
		if state.Value == setting.H2C && state.Help == "" && usual.Option("http2") == nil {
			state.Help = `this nginx takes gRPC clients only by HTTPS, or at a port of its own with "listen PORT http2;"`
		}
		states[name] = state
	}
}

// usualPass returns the one in lbsync's location without settings, or nil if nginx does not include lbsync's locations.
func (r *resolver) usualPass() *nginxroutes.Pass {
	i := slices.IndexFunc(r.passes.Routed, func(p *nginxroutes.Pass) bool {
		return r.own[p] && p.Module() == "proxy" && len(p.Location.Find("proxy_read_timeout")) == 0
	})
	if i < 0 {
		return nil
	}
	return r.passes.Routed[i]
}
