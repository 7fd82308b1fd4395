package haproxy

import (
	"slices"
	"strings"

	"rollcall/internal/base/smallfile"
)

// defaultServers are the options that the defaults sections of some files give to servers, by default-server lines. HAProxy
// applies them to the servers of a file, and not to those that are added by command.
type defaultServers struct {
	any    bool                // whether there is a defaults section
	latest []string            // of the one that comes last
	named  map[string][]string // by the section's name
}

// readDefaultServers reads them from files that HAProxy loads before lbsync's. What cannot be read has none.
func readDefaultServers(files []string) defaultServers {
	p := parser{file: &parsedFile{}, cache: lineCache{}}
	for _, path := range files {
		text, err := smallfile.ReadBalancer(path)
		if err != nil {
			continue
		}
		for row := range strings.Lines(string(text)) {
			p.line(row)
		}
	}
	return p.defaults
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
	d.any, d.latest = true, slices.Clone(d.named[after(words, "from")])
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

// after returns the word that follows a keyword, or "".
func after(words []string, keyword string) string {
	if i := slices.Index(words, keyword); i >= 0 && i+1 < len(words) {
		return words[i+1]
	}
	return ""
}
