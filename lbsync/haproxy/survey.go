package haproxy

import (
	"bytes"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"rollcall/internal/model/pool"
	"rollcall/internal/model/setting"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/haproxyconf"
)

// A survey is what the operator's files and the template say about the backends of services, apart from lbsync.yaml.
type survey struct {
	// usual is the frame of a new service, and special has those that a template makes otherwise.
	usual   frame
	special map[string]frame
	// defaults are the named defaults sections.
	defaults map[string]directives
	// watched and sharesPage are the results of [watchedByRules] and [withSharedPage].
	watched, sharesPage map[string]bool
	// lacksGeneration is true if the template does not set it. Then lbsync changes no server by command.
	lacksGeneration bool
}

// A frame is what surrounds [Pool].Lines in a backend.
type frame struct {
	// before has the inherited lines, too. Lines override it, and after overrides them.
	before, after directives
	// hasLines is false if the template leaves them out, and hasChecks if its servers have neither [Pool].Options nor "check".
	hasLines, hasChecks bool
	// serversFirst is true if the template writes the servers above the lines.
	serversFirst bool
	// isRenamed is true if the template names the backend otherwise than its service.
	isRenamed bool
	backend   guard.Backend
}

// No service and no keyword of HAProxy has these names.
const (
	sampleService = "rollcall.sample"
	linesMarker   = "rollcall.lines"
)

// frameOf returns the frame of a service, whose backend may name a defaults section.
func (s *survey) frameOf(service, from string) frame {
	f, isSpecial := s.special[service]
	if !isSpecial {
		f = s.usual
	}
	if from != "" && f.hasLines {
		f.before = s.defaults[from]
	}
	f.backend = f.backend.Join(guard.Backend{
		Strict:   s.sharesPage[service] || s.sharesPage[anyBackend],
		Fallback: s.watched[service] || s.watched[anyBackend],
	})
	return f
}

// survey renders the template with a marker as the lines of each service, and reads the result together with the operator's files.
func (f *renderer) survey(files operatorFiles) survey {
	text, serviceAt := f.renderSamples()
	sections := files.sectionsWith(text)
	s := survey{
		special: map[string]frame{}, defaults: map[string]directives{}, watched: watchedByRules(sections), sharesPage: withSharedPage(sections),
	}
	for _, section := range sections {
		if section.Kind() == "defaults" {
			s.defaults[section.Name()] = effectiveDirectives(section)
		}
		for _, line := range section.Lines {
			if !isServer(line) || len(line.Words) < 3 || line.File.Path != files.ownPath {
				continue
			}
			service := serviceAt[line.Words[2]]
			if _, isKnown := s.special[service]; service != "" && (!isKnown || section.Name() == service) {
				s.special[service] = readFrame(service, section, line)
			}
		}
	}
	s.lacksGeneration = !bytes.Contains(text, []byte("proc.rollcall_gen"))
	s.usual = s.special[sampleService]
	maps.DeleteFunc(s.special, func(_ string, one frame) bool { return reflect.DeepEqual(one, s.usual) })
	return s
}

// renderSamples gives each service one server, by whose address its backend is found under any name.
func (f *renderer) renderSamples() (text []byte, serviceAt map[string]string) {
	names := []string{sampleService}
	if f.conf.Template != "" {
		names = slices.Concat(f.conf.Services, names)
	}
	view := f.emptyView()
	serviceAt = map[string]string{}
	ip := netip.MustParseAddr("198.18.0.0")
	for _, name := range names {
		ip = ip.Next()
		server := newServer(pool.Server{Addr: netip.AddrPortFrom(ip, 80), Weight: 1, State: pool.Up}).withID(1)
		serviceAt[server.Address] = name
		view.Pools = append(view.Pools, Pool{Name: name, Lines: []string{linesMarker}, Options: "check", Servers: []*Server{server}})
	}
	var out bytes.Buffer
	_ = f.template.Execute(&out, view) // The backends that are missing then take no settings.
	return out.Bytes(), serviceAt
}

// readFrame takes a service's backend with the line of its sample server.
func readFrame(service string, s *haproxyconf.Section, server haproxyconf.Line) frame {
	lines := slices.DeleteFunc(slices.Clone(s.Lines), isServer)
	at := slices.IndexFunc(lines, func(l haproxyconf.Line) bool { return l.Words[0] == linesMarker })
	f := frame{before: effectiveDirectives(s.Defaults), after: readDirectives(lines[at+1:]), hasLines: at >= 0}
	if s.Defaults == nil { // They are in a file that lbsync cannot see, as when the check is a script.
		f.before[setting.ResponseTimeout] = directive{keyword: "timeout server"}
	}
	maps.Copy(f.before, readDirectives(lines[:at+1]))
	f.serversFirst = f.hasLines && server.Number < lines[at].Number
	f.isRenamed = s.Name() != service
	all := append(s.Inherited(), lines...)
	f.after.readServer("server", server.Words)
	f.hasChecks = f.before[serverCheck].value != "" || f.after[serverCheck].value != ""
	delete(f.after, serverCheck) // It may be that of Options, which a verbatim backend lacks.
	f.backend.Strict = hasSetting(all, disableOn404) || slices.ContainsFunc(all, isCustomSorryPage)
	f.backend.Fallback = len(s.Lines)-len(lines) > 1 || hasFallback(lines)
	return f
}

const disableOn404 = "http-check disable-on-404"

func isServer(l haproxyconf.Line) bool { return l.Words[0] == "server" }

// hasFallback reports whether a backend's own lines provide for the time when no host passes its check.
func hasFallback(lines []haproxyconf.Line) bool {
	return slices.ContainsFunc(lines, func(l haproxyconf.Line) bool {
		return len(l.Words) > 0 && (isServer(l) || isSorryPage(l) || healthUse.MatchString(l.Joined()))
	})
}

// effectiveDirectives reads a section together with the defaults that it inherits. The section may be nil.
func effectiveDirectives(s *haproxyconf.Section) directives {
	if s == nil {
		return directives{}
	}
	found := effectiveDirectives(s.Defaults)
	maps.Copy(found, readDirectives(s.Lines))
	return found
}
