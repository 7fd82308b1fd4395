package haproxy

import (
	"strings"

	"rollcall/lbsync/internal/haproxyconf"
)

// listeners returns where HAProxy listens by the files that it loads: the operator's, as they are now, and lbsync's.
func (d *Driver) listeners() []string {
	d.naming.Lock()
	source := d.renderer.source
	d.naming.Unlock()
	found := append(Binds(source), d.renderer.bind)
	for _, file := range haproxyconf.ReadFiles(d.loading().others()) {
		found = append(found, Binds(file.Text)...)
	}
	return found
}

// Binds returns the addresses of the lines by which HAProxy listens: "bind ADDRESS", "stats socket ADDRESS", "peer NAME ADDRESS".
func Binds(text string) (addrs []string) {
	for l := range (&haproxyconf.File{Text: strings.ReplaceAll(text, `"`, "")}).Lines() {
		switch words := l.Words; {
		case len(words) > 1 && words[0] == "bind":
			addrs = append(addrs, strings.Split(words[1], ",")...)
		case len(words) > 2 && (words[0] == "peer" || words[0] == "stats" && words[1] == "socket"):
			addrs = append(addrs, strings.Split(words[2], ",")...)
		}
	}
	return addrs
}
