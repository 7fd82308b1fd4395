package haproxy

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/haproxyconf"
	"rollcall/lbsync/internal/haproxyroutes"
)

// traits are what HAProxy's whole configuration says about one backend of lbsync's file.
type traits struct {
	guard.Backend
	// unsafe is a line that is not known to be safe with "add server" and "del server"; empty if all are.
	unsafe string
	// checksRole says whether healthy hosts fail the check.
	checksRole roleCheck
	// barsProbation is true if HAProxy sees no responses.
	barsProbation bool
	// maySkipHosts is true if a host may never get a request, as with a hash.
	maySkipHosts bool
	// barsLowering is true unless it balances HTTP requests in proportion to the weights. With leastconn, an idle server wins at any
	// weight, and with a hash, a change of weight moves clients.
	barsLowering bool
}

// Keywords and options of backends and defaults that are known to be safe with servers that come and go by command, up to HAProxy 3.4.
// "option external-check" is not: it crashes HAProxy.
var (
	safeKeywords = strings.Fields(`no default
		acl backlog balance bind capture clitcpka-cnt clitcpka-idle clitcpka-intvl compression cookie declare default-server default_backend
		description disabled dynamic-cookie-key email-alert enabled error-log-format errorfile errorfiles errorloc errorloc302 errorloc303
		external-check filter force-persist fullconn guid hash-balance-factor hash-preserve-affinity hash-type http-after-response http-check
		http-error http-request http-response http-reuse http-send-name-header id ignore-persist load-server-state-from-file log log-format
		log-format-sd log-steps log-tag max-keep-alive-queue max-session-srv-conns maxconn mode monitor monitor-uri persist quic-initial
		rate-limit redirect retries retry-on server server-state-file-name server-template source srvtcpka-cnt srvtcpka-idle srvtcpka-intvl
		stats stick stick-table tcp-check tcp-request tcp-response timeout unique-id-format unique-id-header use-fcgi-app use-server use_backend`)
	safeOptions = strings.Fields(`abortonclose accept-invalid-http-request accept-invalid-http-response accept-unsafe-violations-in-http-request
		accept-unsafe-violations-in-http-response allbackups checkcache clitcpka contstats disable-h2-upgrade dontlog-normal dontlognull forwarded
		forwardfor h1-case-adjust-bogus-client h1-case-adjust-bogus-server http-buffer-request http-drop-request-trailers
		http-drop-response-trailers http-ignore-probes http-keep-alive http-no-delay http-pretend-keepalive http-restrict-req-hdr-names
		http-server-close http-use-proxy-header httpchk httpclose httplog httpslog idle-close-on-response independent-streams ldap-check
		log-health-checks log-separate-errors logasap mysql-check nolinger originalto persist pgsql-check prefer-last-server redis-check
		redispatch smtpchk socket-stats splice-auto splice-request splice-response srvtcpka ssl-hello-chk tcp-check tcp-smart-accept
		tcp-smart-connect tcpka tcplog`)
)

var (
	// healthUse matches what depends on the health of a backend's servers. A comma before it marks the converter, which takes any backend.
	healthUse = regexp.MustCompile(`(,?)\b(?:nbsrv|connslots|srv_is_up|be_conn_free)\b(?:\(["']?([^/)"']*))?`)
	// affinity matches the lines that bind a client to one server.
	affinity = regexp.MustCompile(`^(?:cookie |stick |persist |balance (?:source|uri|url_param|hdr|hash|rdp-cookie)\b)`)
	// sorryPage matches a response for the time without servers. stockPage matches the one that HAProxy's packages come with.
	sorryPage = regexp.MustCompile(`^(?:(?:errorfile|errorloc\d*|http-error status) 503\b|errorfiles \S+(?:$|.* 503\b))`)
	stockPage = regexp.MustCompile(`^errorfile 503 \S*/error(?:file)?s/503\.http$`)
)

// A roleCheck is a check for the role of a database. The zero value is any other check.
type roleCheck int

const (
	byAnswer roleCheck = iota + 1 // A replica answers that it is not the primary.
	byText                        // It may also never send the expected text, as Redis does.
)

const roleWords = `(?:primary|master|leader|replica|slave|read[-_]?(?:write|only)|is_in_recovery|ismaster)`

// The checks that Patroni, PostgreSQL, MySQL, Redis and MongoDB are usually given: by a path, a program's name or an expected text.
var (
	roleByAnswer = regexp.MustCompile(`(?i)^(?:(?:option httpchk|http-check send) (?:.* )?/(?:\S*/)?` + roleWords + `(?:$|[ ?])|` +
		`external-check command \S*` + roleWords + `[^/]*$|http-check expect .*` + roleWords + `)`)
	roleByText = regexp.MustCompile(`(?i)^tcp-check (?:expect|send\S*) .*` + roleWords)
)

// isReplica reports whether a server has answered the check, and failed it.
func (c roleCheck) isReplica(s *runningServer) bool {
	answered := s.checkStatus == statusL7Response || s.checkStatus == statusL7Status || s.checkStatus == statusExternalError
	return c != 0 && answered || c == byText && s.checkStatus == statusL7Timeout
}

// readTraits returns the traits of the backends, by name. own is the text of lbsync's file.
func (l loading) readTraits(own []byte) map[string]traits {
	return traitsOf(l.readOperatorFiles().sectionsWith(own))
}

// operatorFiles are the files that HAProxy loads before and after lbsync's.
type operatorFiles struct {
	before, after []*haproxyconf.File
	ownPath       string
}

func (l loading) readOperatorFiles() operatorFiles {
	paths := l.all()
	at := slices.Index(paths, l.own)
	return operatorFiles{before: haproxyconf.ReadFiles(paths[:at]), after: haproxyconf.ReadFiles(paths[at+1:]), ownPath: l.own}
}

// sectionsWith returns the sections of all files, given the text of lbsync's.
func (f operatorFiles) sectionsWith(text []byte) []*haproxyconf.Section {
	own := []*haproxyconf.File{{Path: f.ownPath, Text: string(text)}}
	return haproxyconf.Parse(slices.Concat(f.before, own, f.after)...).Sections
}

func traitsOf(all []*haproxyconf.Section) map[string]traits {
	found, watched := map[string]traits{}, watchedByRules(all)
	sharesPage := withSharedPage(all)
	for _, s := range all {
		if s.IsBackend() {
			t := traitsOfLines(s.Effective())
			t.Fallback = watched[s.Name()] || watched[anyBackend] || slices.ContainsFunc(s.Lines, isSorryPage)
			found[s.Name()] = t
		}
	}
	for name, t := range found { // A shared page may be mere branding, so fail_open can overrule it.
		t.Strict = t.Strict || !t.Fallback && (sharesPage[name] || sharesPage[anyBackend])
		found[name] = t
	}
	return found
}

// withSharedPage returns the backends with a sorry page from their defaults or a frontend.
func withSharedPage(all []*haproxyconf.Section) map[string]bool {
	sharesPage := map[string]bool{}
	for _, s := range all {
		lines := s.Effective()
		if slices.ContainsFunc(lines, isCustomSorryPage) {
			for _, name := range backendsOf(s, lines) {
				sharesPage[name] = true
			}
		}
	}
	return sharesPage
}

func isSorryPage(l haproxyconf.Line) bool { return sorryPage.MatchString(l.Joined()) }

func isCustomSorryPage(l haproxyconf.Line) bool {
	return isSorryPage(l) && !stockPage.MatchString(l.Joined())
}

// backendsOf returns the backends that may get the requests of a section with these lines.
func backendsOf(s *haproxyconf.Section, lines []haproxyconf.Line) (names []string) {
	if s.IsBackend() {
		names = append(names, s.Name())
	}
	if !s.IsFrontend() {
		return names
	}
	for _, l := range lines {
		if l.Words[0] != "default_backend" && l.Words[0] != "use_backend" || haproxyroutes.FollowsRoutes(l.Words) {
			continue
		}
		name := l.Argument()
		if strings.ContainsAny(name, "%$") {
			name = anyBackend
		}
		names = append(names, name)
	}
	return names
}

func traitsOfLines(lines []haproxyconf.Line) (t traits) {
	mode := "tcp"
	balance := "roundrobin"
	t.Sticky = slices.ContainsFunc(lines, func(l haproxyconf.Line) bool { return affinity.MatchString(l.Joined()) })
	for _, l := range lines {
		keyword, argument := l.Words[0], l.Argument()
		if text := l.Joined(); roleByText.MatchString(text) {
			t.checksRole = byText
		} else if roleByAnswer.MatchString(text) {
			t.checksRole = max(t.checksRole, byAnswer)
		}
		switch {
		case keyword == "mode":
			mode = argument
		case keyword == "balance":
			balance = argument
		case keyword == "http-check" && argument == "disable-on-404":
			t.Strict = true
		case keyword == "option" && slices.Contains(safeOptions, argument), slices.Contains(safeKeywords, keyword):
		default:
			t.unsafe = strings.TrimSpace(keyword + " " + argument)
		}
	}
	t.Strict = t.Strict || mode != "http"
	t.barsLowering = mode != "http" || !isProportional(balance)
	t.barsProbation = mode != "http"
	t.maySkipHosts = !isProportional(balance) && balance != "leastconn"
	return t
}

// isProportional reports whether a balancing method shares requests in proportion to the weights.
func isProportional(balance string) bool {
	return balance == "roundrobin" || strings.HasPrefix(balance, "random")
}

const anyBackend = "*"

// watchedByRules returns the backends on whose health a rule depends.
func watchedByRules(all []*haproxyconf.Section) map[string]bool {
	watched := map[string]bool{}
	for _, s := range all {
		for _, l := range s.Lines {
			if haproxyroutes.FollowsRoutes(l.Words) {
				continue
			}
			for _, use := range healthUse.FindAllStringSubmatch(l.Joined(), -1) {
				name := cmp.Or(use[2], s.Name())
				if use[2] == "" && (use[1] != "" || s.Kind() == "defaults") || strings.Contains(name, "$") {
					name = anyBackend
				}
				watched[name] = true
			}
		}
	}
	return watched
}

// readOwnBackends finds out what the template and the operator's files have for the services, apart from registered hosts.
func (d *Driver) readOwnBackends() {
	text, _ := d.renderer.renderBare() // A template that needs a server is judged once HAProxy runs it.
	d.cache.traits, d.bare = d.loading().readTraits(text), d.renderer.parse(text)
}

// backends implements [lbsync.Target].Backends. A static server is a fallback unless HAProxy reports it as down.
// The caller must not change the map.
func (d *Driver) backends() map[string]guard.Backend {
	if d.ownBackends == nil {
		d.ownBackends = d.findBackends()
	}
	return d.ownBackends
}

func (d *Driver) findBackends() map[string]guard.Backend {
	found := make(map[string]guard.Backend, len(d.bare.backends))
	var renamed guard.Backend // of those that a template has named otherwise than their services
	for _, b := range d.bare.backends {
		one := d.cache.traits[b.name].Backend
		for name := range b.static {
			s := d.cache.backends[b.name][name]
			one.Fallback = one.Fallback || s == nil || s.takesTraffic()
		}
		found[b.name] = one
		if _, isService := d.options.Services[b.name]; !isService && len(b.static) == 0 {
			renamed = renamed.Join(one)
		}
	}
	for _, name := range d.conf.Services {
		if _, has := found[name]; !has {
			found[name] = renamed
		}
	}
	return found
}
