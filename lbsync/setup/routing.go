package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/dirs"
	"rollcall/internal/model/pool"
	"rollcall/lbsync/haproxy"
)

// What HAProxy and nginx have in common when they get routes.

// RouteExample is a command that publishes a service.
const RouteExample = "registry route set api.example.com api --wait 30s"

// publishStep follows the steps of a set-up with routes.
const publishStep = "\nTo publish a service whose hosts register in " + servicesDir + "/api, run this as an administrator of the registry:\n" +
	"       " + RouteExample + "\n"

// routesMapPath returns the path of lbsync's map beside a file of the operator's, who may have a routes.map of their own.
func routesMapPath(own string) string {
	usual := filepath.Join(filepath.Dir(own), "routes.map")
	if text, err := smallfile.ReadBalancer(usual); errors.Is(err, fs.ErrNotExist) || strings.HasPrefix(string(text), haproxy.MapHeader) {
		return usual
	}
	return filepath.Join(filepath.Dir(own), "rollcall-routes.map")
}

// A routing is the part of lbsync.yaml for routes. Its template reads the exported fields.
type routing struct {
	// Map is the key routes_map; empty for nginx.
	Map string
	// Others is the service for /services/*, and From its key.
	Others, From string
	// Reserved are directories in /services that Others must not make services of.
	Reserved []string
}

// newRouting returns the keys beside services with these prefixes, by name.
//
// A second backend for the hosts of a service would let a route bypass that service's settings and access rules. An entry in lbsync.yaml
// that no target lists prevents that.
func newRouting(prefixes map[string]string) *routing {
	var used []string
	r, taken := &routing{}, names{}
	for name, prefix := range prefixes {
		if taken[name] = true; path.Dir(prefix) == servicesDir {
			used = append(used, path.Base(prefix))
		}
	}
	for _, name := range slices.Sorted(slices.Values(used)) {
		if pool.IsServiceName(name) && !taken[name] {
			r.Reserved = append(r.Reserved, taken.free(name))
		}
	}
	r.Others = taken.free("others")
	return r
}

// addRouting gives lbsync.yaml the keys for routes. The file is that of the HTTP services.
func (p *proposal) addRouting(file *poolsFile) {
	prefixes := map[string]string{}
	for _, s := range p.Services {
		prefixes[s.Name] = s.Prefix
	}
	p.Routing, file.HasRoutes = newRouting(prefixes), true
	p.note("whoever may write to %s in the registry can publish every service under every name, also those of your site. "+
		"Narrow that under \"routes\" in lbsync.yaml", dirs.Routes)
	for _, s := range file.Services {
		if s.isHTTP() && s.Name != s.Old {
			p.note("in a route, the name of %s is %s", s.Old, s.Name)
		}
	}
}

// offerRoutes adds the note that offers routes, unless all services are TCP.
func (p *proposal) offerRoutes() {
	if slices.ContainsFunc(p.Services, (*service).isHTTP) {
		p.note("to publish new services with \"registry route set\", without editing these files, run this with --routes")
	}
}

func (s *service) isHTTP() bool { return s.Mode == "" }

// A reach is who can be expected to connect to an address.
type reach int

const (
	thisMachine reach = iota
	otherMachines
	visitors
)

// reachOf returns the widest reach of the addresses of bind or listen lines.
func reachOf(addresses []string) (widest reach) {
	for _, address := range addresses {
		host, port, err := net.SplitHostPort(family.ReplaceAllString(address, ""))
		if err != nil {
			host, port = strings.Trim(address, "[]"), address[strings.LastIndexByte(address, ':')+1:]
		}
		ip, notIP := netip.ParseAddr(host)
		switch {
		case socketForm.MatchString(address), host == "localhost", ip.IsLoopback():
		case port == "80", port == "443", err != nil && notIP == nil: // nginx's default port is 80.
			return visitors
		default:
			widest = otherMachines
		}
	}
	return widest
}

// An entrance is a frontend of HAProxy or a server block of nginx.
type entrance struct {
	title string
	reach reach
	// obstacle is why it cannot have routes, or empty.
	obstacle string
	// add changes the operator's files.
	add func()
}

// addToEntrances adds the rules to the entrances with the widest reach, and returns a note for each entrance. The others are probably
// internal: their clients expect one application, whatever their Host header is.
func addToEntrances(all []entrance) (notes []string, err error) {
	widest := reach(-1)
	for _, e := range all {
		if e.obstacle == "" {
			widest = max(widest, e.reach)
		}
	}
	for _, e := range all {
		switch {
		case e.obstacle != "":
			notes = append(notes, fmt.Sprintf("%s gets no routes: %s", e.title, e.obstacle))
		case e.reach < widest:
			notes = append(notes, e.title+" gets no routes: its address looks internal. If it serves visitors, copy the new lines there")
		default:
			e.add()
			notes = append(notes, e.title+" gets routes")
		}
	}
	if widest < 0 {
		why := cmp.Or(strings.Join(notes, "; "), "nothing accepts HTTP requests")
		return nil, fmt.Errorf("found no place for routes: %s. To add the rules manually, see docs/reference/route-rules.md", why)
	}
	return notes, nil
}
