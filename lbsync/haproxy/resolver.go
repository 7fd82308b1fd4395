package haproxy

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"rollcall/internal/model/setting"
	"rollcall/lbsync/config"
	"rollcall/lbsync/guard"
	"rollcall/lbsync/internal/settings"
)

// A resolver is HAProxy's [settings.Resolver].
type resolver struct {
	renderer *renderer
	// files were read when the worker was first seen. HAProxy does not run later edits.
	files    operatorFiles
	survey   survey
	revision uint64
}

// load reads the operator's files again.
func (r *resolver) load(l loading) {
	r.files = l.readOperatorFiles()
	r.update()
}

// update repeats the survey for the present services.
func (r *resolver) update() {
	next := r.renderer.survey(r.files)
	if !reflect.DeepEqual(next, r.survey) {
		r.survey = next
		r.revision++
	}
}

// Revision implements [settings.Resolver].
func (r *resolver) Revision() uint64 { return r.revision }

// Resolve implements [settings.Resolver]. It follows HAProxy, in which later lines win: the defaults, lbsync's lines, extra, and the rest
// of the template.
func (r *resolver) Resolve(service string, own config.Service, wanted setting.Values) setting.States {
	own, hasJoinTunnel := withoutJoinTunnel(own)
	b := resolution{
		renderer: r.renderer, frame: r.survey.frameOf(service, own.From), service: service, own: own, wanted: wanted,
		states: settings.Resolve(service, own, wanted),
	}
	if b.hasLines {
		b.extra = extraDirectives(own.Balancing)
	}
	if b.isRendered() {
		b.takeInherited()
		b.takeTargetRetries()
		b.refuseImpossible()
	} else {
		b.takeUntouched()
	}
	if hasJoinTunnel && b.hasLines {
		b.setDefault(setting.IdleTimeout, "1h", setting.FromJoin)
	}
	b.takeLaterLines()
	b.takeRetryCount()
	b.deriveTimeouts()
	b.takeChecks()
	b.takeFailOpen()
	b.takeOutlierDetection()
	return b.states
}

// A resolution finds the states of one service.
type resolution struct {
	frame
	renderer *renderer
	service  string
	own      config.Service
	extra    directives
	wanted   setting.Values
	states   setting.States
}

// haproxyDefaults hold without any line. That of balance depends on the version.
var haproxyDefaults = setting.Values{
	setting.ResponseTimeout: unlimited, setting.IdleTimeout: "", setting.Protocol: setting.HTTP1, setting.Sticky: setting.None,
	setting.Balance: "", setting.RetryOn: setting.Connect, setting.HTTPCheck: setting.None,
}

// isRendered reports whether the backend has the lines that lbsync makes of settings.
func (b *resolution) isRendered() bool { return b.hasLines && !b.own.Verbatim }

// fix sets a value that the registry cannot change.
func (b *resolution) fix(name setting.Name, value string, source setting.Source, help string) {
	if cookie, isCookie := strings.CutPrefix(value, setting.Cookie+" "); isCookie {
		value = setting.CookieValue(b.service, cookie)
	}
	b.states[name] = setting.State{Value: value, Source: source}.Against(b.wanted[name], help)
}

// isSet reports whether the registry or lbsync.yaml decides a setting.
func (b *resolution) isSet(name setting.Name) bool {
	return b.states[name].Source == setting.FromRegistry || b.states[name].Source == setting.FromYAML
}

func (b *resolution) setDefault(name setting.Name, value string, source setting.Source) {
	if !b.isSet(name) {
		b.fix(name, value, source, b.states[name].Help)
	}
}

// inherited returns what holds without lbsync's lines.
func (b *resolution) inherited(name setting.Name) (string, setting.Source) {
	if d, has := b.before[name]; has {
		return d.value, setting.FromBalancer
	}
	return haproxyDefaults[name], setting.FromDefault
}

func (b *resolution) keepInherited(name setting.Name, help string) {
	value, source := b.inherited(name)
	b.fix(name, value, source, help)
}

// last returns the operator's line that wins, its source, and how to remove it.
func (b *resolution) last(name setting.Name) (d directive, source setting.Source, help string) {
	if d, has := b.after[name]; has {
		return d, setting.FromBalancer, fmt.Sprintf("remove %q from %s, and reload lbsync", d.keyword, b.renderer.conf.Template)
	}
	if d, has := b.extra[name]; has {
		return d, setting.FromYAML, settings.RemoveHelp(b.service, b.own, fmt.Sprintf("%q in extra.haproxy", d.keyword))
	}
	if d, has := b.before[name]; has {
		return d, setting.FromBalancer, fmt.Sprintf("remove %q from HAProxy's defaults, and reload HAProxy and lbsync", d.keyword)
	}
	return directive{}, setting.FromDefault, ""
}

func (b *resolution) isTCP() bool {
	written := b.own.Mode
	switch {
	case !b.hasLines:
		written = ""
	case !b.own.Verbatim:
		written = cmp.Or(written, config.ModeHTTP)
	}
	return cmp.Or(b.after[proxyMode].value, b.extra[proxyMode].value, written, b.before[proxyMode].value) != config.ModeHTTP
}

// takeInherited applies the defaults to a backend that lbsync renders.
func (b *resolution) takeInherited() {
	for name := range haproxyDefaults {
		isForHTTP := name == setting.Sticky || name == setting.HTTPCheck
		if name == setting.Balance || isForHTTP && b.isTCP() { // lbsync always writes balance.
			continue
		}
		value, source := b.inherited(name)
		b.setDefault(name, value, source)
		if source == setting.FromBalancer && b.states[name].Value != value && !b.overridesDefaults(name) {
			_, _, help := b.last(name)
			b.keepInherited(name, help)
		}
	}
}

// overridesDefaults reports whether lbsync writes a line for the present value. HAProxy has none that ends an inherited cookie or check.
func (b *resolution) overridesDefaults(name setting.Name) bool {
	switch b.states[name].Value {
	case setting.None:
		return name == setting.RetryOn
	case setting.HTTP1:
		return slices.Contains(b.renderer.defaults, "proto")
	}
	return true
}

// takeTargetRetries applies the keys retry and retry_on of the load balancer.
func (b *resolution) takeTargetRetries() {
	conf := b.renderer.conf
	if b.renderer.defaultsBarRetry {
		if b.states[setting.RetryOn].Value != setting.None {
			b.keepInherited(setting.RetryOn, `remove "retry-on" and "http-request allow" from HAProxy's defaults, and reload HAProxy and lbsync`)
		}
		return
	}
	key := "retry_on"
	value := conf.RetryOn
	if conf.Retry {
		key = "retry"
		value = retryValue(strings.Fields(anyFailure))
	}
	switch {
	case value == "" || b.own.RetryOn != "" || b.own.Mode == config.ModeTCP:
	case b.own.Generated && value != retryOnConnect:
		b.setDefault(setting.RetryOn, value, setting.FromJoin)
	default:
		b.fix(setting.RetryOn, value, setting.FromYAML, "remove "+key+" from haproxy in lbsync.yaml, and reload lbsync")
	}
}

// refuseImpossible leaves out the values that would break the backend, or have no effect, together with the operator's lines.
func (b *resolution) refuseImpossible() {
	refuse := func(name setting.Name, help string) {
		if b.states[name].Source == setting.FromRegistry && b.wanted[name] != haproxyDefaults[name] {
			b.keepInherited(name, help)
		}
	}
	if tls, _, help := b.last(serverTLS); tls.value != "" {
		refuse(setting.Protocol, "h2c is HTTP/2 without TLS; "+help)
	}
	if b.serversFirst && b.states[setting.Protocol].Source == setting.FromRegistry { // default-server applies only to later servers.
		b.keepInherited(setting.Protocol, "put .Lines before the servers in "+b.renderer.conf.Template+", and reload lbsync")
	}
	if b.isTCP() {
		for _, name := range []setting.Name{setting.Protocol, setting.Sticky} {
			refuse(name, `the backend has "mode tcp", and this setting needs HTTP`)
		}
	}
}

// takeUntouched applies the defaults to a backend that has none of lbsync's lines.
func (b *resolution) takeUntouched() {
	for name := range haproxyDefaults {
		b.keepInherited(name, b.addHelp(name))
	}
}

// takeLaterLines applies extra and the rest of the template.
func (b *resolution) takeLaterLines() {
	for name := range haproxyDefaults {
		if b.extra[name].keyword == "" && b.after[name].keyword == "" {
			continue
		}
		d, source, help := b.last(name)
		if !b.isRendered() {
			help = b.addHelp(name)
		}
		b.fix(name, d.value, source, help)
	}
}

// addHelp says how the operator gives an untouched backend the registry's value.
func (b *resolution) addHelp(name setting.Name) string {
	if b.wanted[name] == "" {
		return ""
	}
	lines := linesToAdd(b.service, name, b.wanted[name])
	if len(lines) == 0 {
		_, _, help := b.last(name)
		return help
	}
	add := `add "` + strings.Join(lines, `" and "`) + `"`
	if present := cmp.Or(b.after[name].keyword, b.extra[name].keyword); present != "" {
		add += fmt.Sprintf(" in place of the present %q", present)
	}
	if name == setting.IdleTimeout && b.wanted[setting.ResponseTimeout] == "" && !b.isTCP() {
		add += fmt.Sprintf(` (for event streams, also "timeout server %s")`, b.wanted[name])
	}
	if !b.hasLines {
		return fmt.Sprintf("the template does not use .Lines; %s to the backend in %s, and reload lbsync", add, b.renderer.conf.Template)
	}
	section := settings.Section(b.service, b.own)
	return fmt.Sprintf("the backend is verbatim; %s to %s.extra.haproxy in lbsync.yaml, and reload lbsync", add, section)
}

// linesToAdd returns the lines for one setting; none if a line has to be removed instead.
func linesToAdd(service string, name setting.Name, value string) []string {
	b := settings.Apply(service, config.Service{}, setting.Values{name: value}).Balancing
	switch name {
	case setting.ResponseTimeout:
		return []string{"timeout server " + value}
	case setting.IdleTimeout:
		return []string{"timeout tunnel " + value}
	case setting.Balance:
		return balanceLines(b)
	case setting.RetryOn:
		return plainRetryLines[value]
	default:
		return slices.Concat(protocolLines(b, nil), cookieLines(service, b), httpCheckLines(b, nil))
	}
}

// takeRetryCount applies the operator's "retries", which decides whether there are any.
func (b *resolution) takeRetryCount() {
	count, source, help := b.last(retryCount)
	isLater := b.extra[retryCount].value != "" || b.after[retryCount].value != ""
	isOff := b.states[setting.RetryOn].Value == setting.None
	switch {
	case count.value == "0" && !isOff:
		b.fix(setting.RetryOn, setting.None, source, help)
	case count.value != "0" && isLater && isOff && b.states[setting.RetryOn].Source == setting.FromRegistry:
		b.keepInherited(setting.RetryOn, help)
		b.takeTargetRetries()
		b.fix(setting.RetryOn, b.states[setting.RetryOn].Value, source, help)
	}
}

// deriveTimeouts fills in each timeout that follows from the other.
func (b *resolution) deriveTimeouts() {
	if b.isRendered() && b.after[setting.ResponseTimeout].keyword == "" {
		applied := settings.Apply(b.service, b.own, b.states.Followed())
		if raised := b.renderer.serverTimeout(b.service, applied.Balancing); raised > 0 {
			b.setDefault(setting.ResponseTimeout, setting.FormatTimeout(raised), setting.FromDefault)
		}
	}
	if b.states[setting.IdleTimeout].Source != setting.FromDefault {
		return
	}
	shorter := b.states[setting.ResponseTimeout].Value // Without "timeout tunnel", the timeouts of both sides apply.
	client := b.before[clientTimeout].value
	if parseTime(client) > 0 && (shorter == unlimited || parseTime(client) < parseTime(shorter)) {
		shorter = client
	}
	b.setDefault(setting.IdleTimeout, shorter, setting.FromBalancer)
}

// takeChecks corrects the state of a check that HAProxy never runs.
func (b *resolution) takeChecks() {
	help := "the servers have no check; add .Options to their lines in " + b.renderer.conf.Template + ", and reload lbsync"
	hasChecks := b.hasChecks
	if b.own.Verbatim && b.renderer.conf.Template == "" {
		check, _, _ := b.last(serverCheck)
		hasChecks = check.value != ""
	}
	if hasChecks {
		return
	}
	if !b.isRendered() {
		help = strings.Replace(b.addHelp(setting.HTTPCheck), "add ", `add "default-server check" and `, 1)
	}
	b.fix(setting.HTTPCheck, setting.None, setting.FromBalancer, help)
}

// takeFailOpen applies what [guard.Backend] says.
func (b *resolution) takeFailOpen() {
	backend := b.backend.Join(guard.Backend{Strict: b.isTCP()})
	if b.hasLines {
		extra := extraLines(b.own.Balancing)
		backend = backend.Join(guard.Backend{Strict: hasSetting(extra, disableOn404), Fallback: hasFallback(extra)})
	}
	switch {
	case b.states[setting.FailOpen].Value == setting.False:
	case backend.Fallback:
		b.fix(setting.FailOpen, setting.False, setting.FromBalancer,
			"HAProxy has a fallback for this backend; remove its errorfile 503, its static server or the rule with nbsrv")
	case !b.isSet(setting.FailOpen) && backend.Strict:
		help := fmt.Sprintf(`the backend is verbatim; add "fail_open: true" to %s in lbsync.yaml, and reload lbsync`,
			settings.Section(b.service, b.own))
		b.fix(setting.FailOpen, setting.False, setting.FromBalancer, help)
	}
}

// takeOutlierDetection applies the load balancer's key, which is only a default, and what keeps the setting from having an effect.
func (b *resolution) takeOutlierDetection() {
	const name = setting.OutlierDetection
	source := setting.FromDefault
	if b.own.Generated {
		source = setting.FromJoin
	}
	if b.renderer.conf.wantsOutlierDetection(b.own) {
		b.setDefault(name, setting.True, source)
	}
	if why := b.outlierObstacle(); why != "" {
		b.states[name] = settings.WithoutEffect(b.states[name], b.wanted[name], why)
	}
}

// outlierObstacle says why lbsync cannot steer the backend's requests by weights; empty if it can.
func (b *resolution) outlierObstacle() string {
	agent, _, _ := b.last(serverAgent)
	switch {
	case b.renderer.conf.RuntimeSocket == "":
		return "it needs runtime_socket in lbsync.yaml"
	case b.isTCP():
		return `it has no effect with "mode tcp"`
	case !isProportional(cmp.Or(b.states[setting.Balance].Value, setting.RoundRobin)):
		return "it needs balance roundrobin or random"
	case agent.value == "agent-check":
		return "it has no effect with agent-check, which sets the weights"
	case b.isRenamed:
		return "it needs a backend with the name of its service in " + b.renderer.conf.Template
	case b.renderer.firstSurvey.lacksGeneration:
		return "it needs the line with .Generation in " + b.renderer.conf.Template
	}
	return ""
}
