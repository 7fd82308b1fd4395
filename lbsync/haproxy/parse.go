package haproxy

import (
	"bytes"
	"errors"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"rollcall/lbsync/internal/haproxyapi"
	"rollcall/lbsync/internal/haproxyconf"
)

var generationLine = regexp.MustCompile(`(?m)^[ \t]*set-var ` + regexp.QuoteMeta(haproxyapi.GenerationVariable) +
	` str\(([0-9a-f]{16})\)[ \t]*$`)

// A parsedFile is a rendered file, split into the servers, which commands can change, and the structure, which is
// everything else and needs a reload.
type parsedFile struct {
	// generation is what the file sets as generationVariable; empty for none.
	generation string
	// structure is the file without the lines of those servers.
	structure []byte
	// backends are the backend and listen sections in their order.
	backends []*backend
	// rows are the numbers of the lines of their servers, from 0. Only parseFile sets them.
	rows []int
	// allStatic is true if, from some line on, all servers belong to the structure.
	allStatic bool
	// scope names the backends of the worker that a partial file is compared with, see limited.go. It is nil for a whole file.
	scope []string
}

// A backend is one backend or listen section.
type backend struct {
	name string
	// servers are those with a name given by lbsync that commands can add.
	servers []*serverLine
	// static has the names of the other servers, which belong to the structure.
	static map[string]bool
	// hasTemplate is true if the section has a server-template, whose servers have no lines.
	hasTemplate bool
	// defaults are the options of default-server lines, as far as this file has them.
	defaults []string
	// from names the defaults section whose options come first, if outer is true: the section is in an earlier file. Empty is
	// the last one there.
	from  string
	outer bool
	// dynamicCookie tells that HAProxy makes the servers' cookies of their addresses.
	dynamicCookie bool
	// sticky tells that the section sends clients to servers of its choice, also to those that drain.
	sticky bool
}

// continues reports whether one of the servers that should take traffic does so already.
func (b *backend) continues(running runningServers) bool {
	return slices.ContainsFunc(b.servers, func(s *serverLine) bool { return s.takesTraffic() && running[s.name].takesTraffic() })
}

// A serverLine is one server of a file.
type serverLine struct {
	name string
	addr netip.AddrPort
	// id is 0 when the line gives none.
	id int
	// weight is 0 for a server that drains.
	weight int
	// maxConn is 0 for no limit, or unknownMaxConn.
	maxConn int
	// disabled is a server in maintenance.
	disabled bool
	backup   bool
	check    bool
	agent    bool
	// rise and fall are how many checks bring it up and take it out.
	rise, fall int
	// own are the options as the line has them.
	own []string
	// options is the rest of the line as add server takes it: backup and check included; id, weight, maxconn and
	// disabled not.
	options string
	// implied are the options that a server of a file has without naming them, and one that is added by command does not.
	implied string
}

// unknownMaxConn is the limit of a server with options that lbsync does not understand. One of them may be a limit.
const unknownMaxConn = -1

// takesTraffic tells whether the server is neither in maintenance nor draining.
func (s *serverLine) takesTraffic() bool { return !s.disabled && s.weight > 0 }

// Options that add server refuses although a server of an IP address can do without them.
var (
	// resolving says how the address of a host name is found. A value follows.
	resolving = []string{"init-addr", "resolve-net", "resolve-opts", "resolve-prefer", "resolvers"}
	// negations take back an option of a default-server line.
	negations = []string{
		"no-agent-check", "no-backup", "no-check", "no-check-send-proxy", "no-check-ssl", "no-send-proxy", "no-send-proxy-v2",
		"no-send-proxy-v2-ssl", "no-send-proxy-v2-ssl-cn", "no-ssl", "no-stick", "no-tfo",
	}
)

// stickyWords start the lines by which a section selects a server without balancing. Cookies are read from the running
// HAProxy.
var stickyWords = []string{"persist", "stick", "use-server"}

// A lineCache has the servers of lines that were parsed before. Most lines are the same in the next file.
type lineCache map[string]*serverLine

// parseFile splits a rendered file into its parts.
func parseFile(text []byte) *parsedFile { return lineCache{}.parseFile(text) }

// parseFile also caches the lines of servers, and empties the cache when most of its lines are outdated.
func (c lineCache) parseFile(text []byte) *parsedFile {
	p := parser{file: &parsedFile{}, allStatic: hasConditions(text), cache: c}
	var structure bytes.Buffer
	number := -1
	for row := range bytes.Lines(text) {
		if number++; p.fromCache(row) || p.line(string(row)) {
			p.file.rows = append(p.file.rows, number)
			continue
		}
		structure.Write(row)
	}
	p.file.structure, p.file.allStatic = structure.Bytes(), p.allStatic
	if found := generationLine.FindSubmatch(p.file.structure); found != nil {
		p.file.generation = string(found[1])
	}
	if len(c) > 2*len(p.file.rows) {
		clear(c)
	}
	return p.file
}

// space are the characters between words.
const space = " \t\r\n\v\f"

// hasConditions reports whether the file has lines of the operator's that HAProxy may skip.
func hasConditions(text []byte) bool {
	for row := range bytes.Lines(text) {
		row = bytes.TrimLeft(row, space)
		if bytes.HasPrefix(row, []byte(".if")) && !bytes.HasPrefix(row, []byte(ifHintsHarm)) {
			return true
		}
	}
	return false
}

// A parser reads a file line by line.
type parser struct {
	file      *parsedFile
	section   *backend // nil outside of backend and listen
	allStatic bool     // all servers belong to the structure
	cache     lineCache
	// defaults are those of the defaults sections so far, and inDefaults is the name of the one at hand, nil outside of them.
	defaults   defaultServers
	inDefaults *string
}

// fromCache adds the server of a line that was parsed before. It returns false if the line is not in the cache.
func (p *parser) fromCache(row []byte) bool {
	if p.section == nil || p.allStatic {
		return false
	}
	s := p.cache[string(row)]
	if s != nil {
		p.section.servers = append(p.section.servers, s)
	}
	return s != nil
}

// line reads a line, and tells whether it is a server that commands can add.
func (p *parser) line(row string) bool {
	words := haproxyconf.UnquotedWords(row)
	if len(words) == 0 {
		return false
	}
	switch {
	case words[0] == "backend" || words[0] == "listen":
		p.beginBackend(words)
	case haproxyconf.BeginsSection(words[0]):
		p.section, p.inDefaults = nil, nil
		if words[0] == "defaults" {
			p.beginDefaults(words)
		}
	case words[0] == "default-server":
		p.defaultServer(words[1:])
	case p.section != nil && words[0] == "cookie":
		p.section.dynamicCookie = slices.Contains(words, "dynamic")
	case p.section != nil && words[0] == "server-template":
		p.section.hasTemplate = true
	case p.section != nil && slices.Contains(stickyWords, words[0]):
		p.section.sticky = true
	case p.section != nil && words[0] == "server" && len(words) > 1:
		return p.server(row, words[1:])
	}
	return false
}

func (p *parser) beginBackend(words []string) {
	p.section, p.inDefaults = &backend{static: map[string]bool{}, from: haproxyconf.After(words, "from")}, nil
	if len(words) > 1 {
		p.section.name = words[1]
	}
	_, named := p.defaults.named[p.section.from]
	if p.section.outer = !named && (p.section.from != "" || !p.defaults.any); !p.section.outer {
		p.section.defaults = slices.Clone(p.defaults.of(p.section.from))
	}
	p.file.backends = append(p.file.backends, p.section)
}

func (p *parser) beginDefaults(words []string) {
	if from := haproxyconf.After(words, "from"); from != "" {
		_, known := p.defaults.named[from]
		p.allStatic = p.allStatic || !known // It is in another file.
	}
	p.inDefaults = new(p.defaults.begin(words))
}

// defaultServer reads the options of a default-server line, which hold for the servers after it.
func (p *parser) defaultServer(options []string) {
	switch {
	case p.inDefaults != nil:
		p.defaults.set(*p.inDefaults, slices.Concat(p.defaults.latest, options))
	case p.section != nil && len(p.section.servers) > 0:
		p.allStatic = true // Some servers have the options, and others do not.
	case p.section != nil:
		p.section.defaults = append(p.section.defaults, options...)
	}
}

func (p *parser) server(row string, words []string) bool {
	s, err := parseServer(words)
	if err != nil || p.allStatic {
		p.section.static[words[0]] = true
		return false
	}
	p.section.servers = append(p.section.servers, s)
	p.cache[row] = s
	return true
}

var errNotPlain = errors.New("server cannot be added through the Runtime API")

// parseServer reads NAME ADDRESS OPTIONS. Everything has to be plain: a line with variables is left to the structure.
func parseServer(words []string) (*serverLine, error) {
	if len(words) < 2 || !isOurs(words[0]) {
		return nil, errNotPlain
	}
	addr, err := parseAddr(words[1])
	if err != nil {
		return nil, err
	}
	return (&serverLine{name: words[0], addr: addr, own: words[2:]}).withDefaults(nil)
}

// withDefaults returns the server as HAProxy has it after default-server lines with the given options. Its own come later, and
// so win. With an error, only some of its options are known, and it cannot be added by command.
func (s *serverLine) withDefaults(defaults []string) (with *serverLine, err error) {
	s = &serverLine{name: s.name, addr: s.addr, own: s.own, weight: 1, rise: 2, fall: 3}
	var rest []string
	for options := slices.Concat(defaults, s.own); len(options) > 0; {
		word := options[0]
		if strings.ContainsFunc(word, notPlain) {
			s.maxConn, err = unknownMaxConn, errNotPlain
		}
		used, wrong := s.option(options)
		if wrong != nil {
			err = wrong
		}
		if slices.Contains(negations, word) {
			taken := strings.TrimPrefix(word, "no-")
			rest, used = slices.DeleteFunc(rest, func(w string) bool { return w == taken }), 1
		}
		if used == 0 {
			rest, used = append(rest, word), 1
		}
		options = options[used:]
	}
	s.options = strings.Join(rest, " ")
	if s.check {
		s.implied = checkTransport(rest, slices.Contains(defaults, "no-check-ssl") || slices.Contains(s.own, "no-check-ssl"))
	}
	return s, err
}

// checkTransport returns the options by which a check connects as requests do. HAProxy implies them unless the check has its own address.
func checkTransport(options []string, plaintext bool) (implied string) {
	if slices.Contains(options, "port") || slices.Contains(options, "addr") {
		return ""
	}
	if slices.Contains(options, "ssl") && !plaintext {
		implied += " check-ssl"
	}
	if slices.ContainsFunc(options, func(word string) bool { return strings.HasPrefix(word, "send-proxy") }) {
		implied += " check-send-proxy"
	}
	return implied
}

func notPlain(r rune) bool { return !haproxyconf.IsPlain(r) }

// option reads an option that add server does not take, or that is kept apart from the others, and returns how many words it
// has. It returns 0 for any other, and notes those that matter.
func (s *serverLine) option(words []string) (int, error) {
	var number *int
	switch words[0] {
	case "id":
		number = &s.id
	case "weight":
		number = &s.weight
	case "maxconn":
		number = &s.maxConn
	case "disabled", "enabled":
		s.disabled = words[0] == "disabled"
		return 1, nil
	case "backup", "no-backup":
		s.backup = words[0] == "backup"
	case "check", "no-check":
		s.check = words[0] == "check"
	case "rise":
		s.rise, _ = strconv.Atoi(haproxyconf.After(words, "rise")) // HAProxy refuses what is no number.
	case "fall":
		s.fall, _ = strconv.Atoi(haproxyconf.After(words, "fall"))
	case "agent-check", "no-agent-check":
		s.agent = words[0] == "agent-check"
	}
	isResolving := slices.Contains(resolving, words[0])
	if number == nil && !isResolving {
		return 0, nil
	}
	if len(words) < 2 {
		return 0, errNotPlain
	}
	if isResolving {
		return 2, nil
	}
	n, err := strconv.Atoi(words[1])
	if err != nil {
		return 0, err
	}
	*number = n
	return 2, nil
}

// isOurs tells whether lbsync has given the name, like s_10.0.1.1_8080.
func isOurs(name string) bool {
	rest, ok := strings.CutPrefix(name, "s_")
	ip, port, found := strings.Cut(rest, "_")
	if !ok || !found {
		return false
	}
	_, err := joinAddr(ip, port)
	return err == nil
}

// parseAddr reads an address as HAProxy does: the port follows the last colon, and brackets are optional.
func parseAddr(text string) (netip.AddrPort, error) {
	ip, port, found := strings.CutLast(text, ":")
	if !found {
		return netip.AddrPort{}, errNotPlain
	}
	if inner, ok := strings.CutPrefix(ip, "["); ok {
		ip = strings.TrimSuffix(inner, "]")
	}
	return joinAddr(ip, port)
}

func joinAddr(ip, port string) (netip.AddrPort, error) {
	addr, err := netip.ParseAddr(ip)
	if err != nil {
		return netip.AddrPort{}, err
	}
	n, err := strconv.ParseUint(port, 10, 16)
	return netip.AddrPortFrom(addr, uint16(n)), err
}
