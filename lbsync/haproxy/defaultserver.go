package haproxy

import (
	"slices"

	"rollcall/lbsync/internal/haproxyconf"
)

// defaultServers are the options that the defaults sections of some files give to servers, by default-server lines. HAProxy
// applies them to the servers of a file, and not to those that are added by command.
type defaultServers struct {
	any    bool                // whether there is a defaults section
	latest []string            // of the one that comes last
	named  map[string][]string // by the section's name
}

// unknownOption stands for a line that HAProxy may skip. No option is called so.
const unknownOption = "$"

// readDefaultServers reads them from files that HAProxy loads before lbsync's. What cannot be read has none.
func readDefaultServers(files []string) (d defaultServers) {
	for _, s := range haproxyconf.Read(files).Sections {
		if s.Kind() != "defaults" {
			continue
		}
		var options []string
		for _, l := range s.Effective() {
			switch {
			case l.Words[0] != "default-server":
			case l.Conditional:
				options = append(options, unknownOption)
			default: // HAProxy may have other variables than this process.
				options = append(options, haproxyconf.UnquotedWords(l.Text)[1:]...)
			}
		}
		d.any = true
		d.set(s.Name(), options)
	}
	return d
}

// of returns the options for a backend that names a defaults section, or that has the latest one.
func (d defaultServers) of(name string) []string {
	if name == "" {
		return d.latest
	}
	return d.named[name]
}

// begin notes a defaults section: "defaults", "defaults NAME" or "defaults NAME from OTHER".
func (d *defaultServers) begin(words []string) (name string) {
	if len(words) > 1 && words[1] != "from" {
		name = words[1]
	}
	d.any, d.latest = true, slices.Clone(d.named[haproxyconf.After(words, "from")])
	d.set(name, d.latest)
	return name
}

func (d *defaultServers) set(name string, options []string) {
	d.latest = options
	if name != "" {
		if d.named == nil {
			d.named = map[string][]string{}
		}
		d.named[name] = options
	}
}
