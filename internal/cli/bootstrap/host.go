package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/hoststate"
	"rollcall/internal/model/pool"
	"rollcall/internal/register/agent"
	"rollcall/internal/security/enroll"
	"rollcall/lbsync/config"
	"rollcall/registry/client"
)

// fastCheck is in every new file of an agent.
const fastCheck = "fast_check: true\n"

// hostRole joins a host, for one service.
type hostRole struct {
	agentRole
	settings agent.Settings
	// corrected is the service's file with the flags of this run, if an earlier run had others.
	corrected string
	adviser   *adviser
	// loopback is where the application listens, if that is only there. wasLoopback is true if the file of an earlier run says so.
	loopback    netip.Addr
	wasLoopback bool
}

func (h *hostRole) file() string { return h.etc("register.d/" + h.opts.Service + ".yaml") }

// presentFile returns the settings of an earlier run. A missing or invalid file has none.
func (h *hostRole) presentFile() serviceFile {
	content, _ := smallfile.Read(h.file())
	f, _ := parseServiceFile(string(content))
	return f
}

func (h *hostRole) check(ctx context.Context) error {
	service, err := h.plan(ctx)
	if err != nil || h.NoStart {
		return err
	}
	return h.checkService(ctx, service)
}

// plan makes the service's settings of the flags, and corrects the file of an earlier run in memory.
func (h *hostRole) plan(ctx context.Context) (*agent.Service, error) {
	if h.opts.Service == "" || h.opts.Port == 0 {
		return nil, errors.New("a host needs --service and --port, such as --service web --port 8080, or --docker")
	}
	if err := enroll.CheckService(h.opts.Service); err != nil {
		return nil, err
	}
	port := strconv.Itoa(int(h.opts.Port))
	s := agent.Defaults()
	s.Endpoints, s.Key, s.Value, s.Check.Target = h.nodes, string(enroll.EntryKey(h.opts.Service, h.Name)), "{ip}:"+port, h.opts.Check
	s.Interface = h.presentFile().Interface
	h.chooseLoopback(ctx, s)
	local := "127.0.0.1:" + port
	if h.loopback.IsValid() {
		local = netip.AddrPortFrom(h.loopback, h.opts.Port).String()
		s.Value = fmt.Sprintf(`{"addr": %q, "loopback": %q}`, s.Value, h.loopback)
	}
	switch {
	case s.Check.Target == "":
		s.Check.Target = "tcp://" + local
	case isURLPath(s.Check.Target):
		s.Check.Target = "http://" + local + s.Check.Target
	}
	s.Routes = h.opts.RouteNames
	if err := h.completeRequest(ctx, &s.Check); err != nil {
		return nil, err
	}
	h.adviser = flagRemedies.observe(&s.Check)
	h.adviser.takesURL = s.Check.Target == h.opts.Check
	h.settings = s
	service, err := agent.New(s, nil)
	if err == nil {
		err = h.correctFile()
	}
	return service, err
}

// completeRequest gives a check the headers of the service's file, changed by the flags. Only a new HTTP check gets [forwardedHTTPS]:
// an existing one may pass only because of its redirect, and the header would take a serving host out.
func (h *hostRole) completeRequest(ctx context.Context, check *agent.Check) (err error) {
	if h.opts.changesRequest() && !check.IsHTTP() {
		return errors.New("--check-host and --check-header need an HTTP check, such as --check /health")
	}
	content, _ := smallfile.Read(h.file()) // A missing file is written.
	old, parseErr := parseServiceFile(string(content))
	check.Host = old.CheckHost
	if h.opts.CheckHost != nil {
		check.Host = *h.opts.CheckHost
		if err := agent.ValidateHost(check.Host); err != nil {
			return fmt.Errorf("--check-host %q: %w", check.Host, err)
		}
	}
	oldCheck := agent.Check{Target: old.Check}
	isNew := parseErr == nil && check.IsHTTP() && !oldCheck.IsHTTP()
	check.Headers, err = h.checkHeaders(ctx, old.CheckHeaders, isNew)
	return err
}

// checkHeaders applies the flags to the present headers. It adds none while the agent is too old for them, which would ignore the file.
func (h *hostRole) checkHeaders(ctx context.Context, present []string, isNew bool) ([]string, error) {
	base := present
	if isNew && present == nil {
		base = []string{forwardedHTTPS}
	}
	headers, err := mergeHeaders(base, h.opts.CheckHeaders)
	if err != nil || len(headers) == 0 || slices.Equal(headers, present) || h.NoStart || !h.runsWithoutFlag(ctx, h.service(), "check-header") {
		return headers, err
	}
	if len(h.opts.CheckHeaders) > 0 {
		return nil, errors.New("--check-header: the running agent is of an older release; restart rollcall-host, and repeat this command")
	}
	h.say("Warning: the running agent is of an older release, so the check gets no header. Restart rollcall-host, and %s.", flagRemedies.addHTTPS)
	return present, nil
}

// checkService refuses flags that cannot work, or that would take a working entry out of service. The service itself may start later.
func (h *hostRole) checkService(ctx context.Context, s *agent.Service) error {
	err := s.Try(ctx)
	switch {
	case config.NotRun(err):
		return fmt.Errorf("--check: %w; an HTTP path begins with a slash, such as /health", err)
	case errors.Is(err, agent.ErrLoopbackOnly):
		return fmt.Errorf("%w; make it listen there, and repeat this command", err)
	case h.loopback.IsValid() && !h.mayBecomeBalancer():
		return h.loopbackAdvice(ctx)
	case h.corrected == "":
		return nil
	}
	if err := h.tryCorrected(ctx); err != nil && h.isUp(ctx) {
		return fmt.Errorf("%s is up, and keeps its settings: with these flags, %w%s", s.Key, err, h.adviser.forFailure())
	}
	return nil
}

// tryCorrected checks the service as the agent will: with the operator's settings, and under systemd without root.
func (h *hostRole) tryCorrected(ctx context.Context) error {
	if _, err := parseServiceFile(h.corrected); err != nil {
		return fmt.Errorf("%s: %w", h.file(), err)
	}
	if h.loopback.IsValid() && !h.wasLoopback && !h.isBalancer() {
		return h.loopbackError(ctx)
	}
	settings := h.settings
	if program, _, _ := strings.Cut(settings.Check.Target, " "); !strings.Contains(program, "://") && h.hasUnit(ctx, h.service()) {
		settings.Check.Target = "setpriv --reuid=65534 --regid=65534 --clear-groups " + settings.Check.Target
	}
	s, err := agent.New(settings, nil)
	if err == nil {
		err = s.Try(ctx)
	}
	if err == nil && !s.Listens(ctx) {
		err = fmt.Errorf("nothing listens on port %d", h.opts.Port)
	}
	return err
}

// isUp reports whether the registry has a working entry of this host's agent.
func (h *hostRole) isUp(ctx context.Context) bool {
	c, err := h.client(h.endpoints())
	if err != nil {
		return false
	}
	defer c.Close()
	resp, err := c.Get(ctx, h.settings.Key, client.GetOptions{})
	if err != nil {
		return client.IsUnavailable(err) // Load balancers keep it meanwhile.
	}
	server, err := hoststate.Parse(resp.Node.Value)
	return err == nil && server.State == pool.Up
}

// isURLPath reports whether a check is a path such as /health, and not a command such as /usr/local/bin/healthy.
func isURLPath(check string) bool {
	program, _, hasArgs := strings.Cut(check, " ")
	info, err := os.Stat(program)
	return strings.HasPrefix(check, "/") && !hasArgs && (err != nil || info.IsDir() || info.Mode()&0o111 == 0)
}

func (h *hostRole) entrySettings() string {
	value := setting("value", h.settings.Value)
	if h.loopback.IsValid() {
		value = "value: '" + h.settings.Value + "'\n"
	}
	return setting("key", h.settings.Key) + value + setting("check", h.settings.Check.Target) + list("route", h.settings.Routes)
}

// correctFile applies the flags to the file of an earlier run. It keeps what the operator has added, and fails if the entry is no longer one
// that flags can express.
func (h *hostRole) correctFile() error {
	content, err := smallfile.Read(h.file())
	if err != nil {
		return nil //nolint:nilerr // A missing file is written.
	}
	corrected, ok := h.withEntrySettings(string(content))
	if ok {
		corrected, ok = withRequestSettings(corrected, h.settings.Check)
	}
	if !ok {
		return fmt.Errorf("refusing to overwrite %s, which has other settings; edit it, or remove it and repeat this command", h.file())
	}
	if corrected != string(content) {
		h.corrected = corrected
	}
	return nil
}

// joinedValue matches the lines that a join writes for the value.
const joinedValue = `value: ("\{ip\}:\d+"|'\{"addr": "\{ip\}:\d+", "loopback": "[0-9.:]+"\}')\n`

// withEntrySettings returns the content of a file with the port, the check and the routes of the flags, or false if it cannot.
func (h *hostRole) withEntrySettings(old string) (string, bool) {
	if strings.Contains(old, h.entrySettings()) {
		return old, true
	}
	lines := `(?m)^` + regexp.QuoteMeta(setting("key", h.settings.Key)) + joinedValue + `check: ".*"\n`
	if len(h.settings.Routes) > 0 {
		lines += `(route: \[.*\]\n)?`
	}
	corrected := regexp.MustCompile(lines).ReplaceAllLiteralString(old, h.entrySettings())
	return corrected, corrected != old && strings.Count(corrected, "\nroute:") <= 1
}

func (h *hostRole) correctedFile() file {
	return file{path: h.file(), content: h.corrected, replaces: true, keepsAccess: true}
}

func (h *hostRole) files(answer *enroll.Answer) []file {
	if h.corrected != "" {
		return []file{h.correctedFile()}
	}
	return []file{{path: h.file(), mode: publicMode, content: "# A service of this host. After a change: systemctl reload rollcall-host. See docs/hosts.md.\n" +
		h.entrySettings() + fastCheck + list("check_header", h.settings.Check.Headers) + hostSetting(h.settings.Check.Host) + "\n" + h.clusterSettings(answer)}}
}

// start sets the service up once more if its application has only started meanwhile, and listens elsewhere than the file says.
func (h *hostRole) start(ctx context.Context) error {
	if h.mayBecomeBalancer() {
		h.isOutdated = func() bool { return h.findLoopback(ctx, h.settings) != h.loopback }
	}
	err := h.startAgent(ctx)
	if errors.Is(err, errOutdated) {
		h.isOutdated = nil
		err = h.restart(ctx)
	}
	if err != nil || h.NoStart || !h.loopback.IsValid() {
		return err
	}
	return h.checkBalancer(ctx)
}

func (h *hostRole) restart(ctx context.Context) error {
	h.corrected = ""
	if _, err := h.plan(ctx); err != nil {
		return err
	}
	if h.corrected == "" { // The application has moved back.
		return h.startAgent(ctx)
	}
	c := &change{machine: h.machine}
	if err := c.install([]file{h.correctedFile()}, "", h.endpoints()); err != nil {
		return c.rollBack(err)
	}
	return h.startAgent(ctx)
}

func (h *hostRole) startAgent(ctx context.Context) error {
	if h.warnOfLostServices(); h.corrected != "" {
		h.say("Updated %s.", h.file())
	}
	if err := h.machine.start(ctx, h.service()); err != nil || h.NoStart {
		return err
	}
	if len(h.settings.Routes) > 0 {
		h.say(`The agent creates missing routes if lbsync.yaml allows them with from_hosts (docs/routes.md). Check with "registry route ls".`)
	}
	return h.awaitEntry(ctx, h.withCluster(h.settings), h.adviser)
}
