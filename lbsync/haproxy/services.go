package haproxy

import (
	"maps"

	"rollcall/lbsync/config"
	"rollcall/lbsync/lint"
)

// setServices implements [lbsync.Target].SetServices. What is known of the running worker and of its checks stays.
func (d *Driver) setServices(names []string, options map[string]config.Service) error {
	previousNames, previousOptions := d.conf.Services, d.options.Services
	if err := d.renderFor(names, options); err != nil {
		_ = d.renderFor(previousNames, previousOptions) // They have worked before.
		return err
	}
	d.health.services.Store(&options)
	running := d.cache.traits
	d.readOwnBackends()
	maps.Copy(d.cache.traits, running)
	d.baseline, d.ownBackends = baseline{}, nil
	return nil
}

// renderFor sets the services of the next renderings, and tries the template with them.
func (d *Driver) renderFor(names []string, options map[string]config.Service) error {
	d.naming.Lock()
	d.conf.Services = names
	d.naming.Unlock()
	d.options.Services, d.latest = options, rendering{}
	if d.conf.Template == "" { // Its text depends on the services.
		template, source, err := loadTemplate("", d.builtInText())
		if err != nil {
			return err
		}
		d.naming.Lock()
		d.template, d.source = template, source
		d.naming.Unlock()
	}
	return lint.Try(d, names)
}

// serviceNames returns those of the file, for the goroutines that run beside the commands.
func (d *Driver) serviceNames() []string {
	d.naming.Lock()
	defer d.naming.Unlock()
	return d.conf.Services
}
