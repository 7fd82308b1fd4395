package setup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"rollcall/lbsync/config"
	"rollcall/lbsync/follow"
	"rollcall/lbsync/haproxy"
	"rollcall/lbsync/haproxy/launch"
	"rollcall/lbsync/internal/procs"
)

// masterSocket is where Debian's HAProxy has the socket of its master.
const masterSocket = "/run/haproxy-master.sock"

// An haproxySite is the operator's whole configuration of HAProxy.
type haproxySite struct {
	files []*ownFile
	// args are the arguments with which HAProxy runs, and configs the paths among them that have the configuration.
	args, configs []string
	// service is zero unless it has a file by which it gives HAProxy arguments.
	service haproxyService
	// loadsPools is true if HAProxy already loads lbsync's file, which then has to be valid beside the unchanged ones.
	loadsPools bool
}

// proposeHAProxy proposes a service for each backend with servers that requests get to. Those in left stay, each for a reason.
func proposeHAProxy(ctx context.Context, o Options, left map[string]string) (*proposal, error) {
	site, err := readHAProxy(o)
	if err != nil {
		return nil, err
	}
	if err := checkOwn(ctx, o.File, append(checkCommand("haproxy", site.configs), loud)); err != nil {
		return nil, err
	}
	p := &proposal{Kind: "haproxy", Source: o.File, ConfigPath: o.Config, connection: o.connection(), sources: site.files}
	p.Check = checkCommand("haproxy", site.configs, "{file}")
	all := sectionsOf(site.files)
	site.propose(ctx, p, all, left)
	if len(p.Services) == 0 {
		return nil, p.nothing("no backend has servers")
	}
	p.Files = []*poolsFile{{Path: poolsPath(o.File), Services: p.Services}}
	p.note("in logs and statistics, servers are named by their addresses, and backends as in %s", p.Files[0].Path)
	p.note("lbsync reverts states, weights and limits that are set for its servers on HAProxy's page (stats admin) or through the Runtime API. " +
		"Use \"registry drain NAME\" for maintenance. What an agent check sets stays in force")
	if !slices.ContainsFunc(site.files, func(f *ownFile) bool { return strings.Contains(f.text, "idle-close-on-response") }) {
		p.note("without \"option idle-close-on-response\" in your defaults, an HAProxy reload can fail some requests on keep-alive connections")
	}
	if !o.Routes {
		p.offerRoutes()
	} else if err := site.proposeRoutes(ctx, p, all); err != nil {
		return nil, err
	}
	p.RuntimeSocket = site.openSocket()
	site.loadPools(p)
	p.checkChanged = func(ctx context.Context, dir string) error {
		return site.checkChanged(ctx, p.Files[0].in(dir), p.routesMap())
	}
	return p, p.complete(ctx)
}

// poolsPath is the path of lbsync's file beside the operator's.
func poolsPath(own string) string { return filepath.Join(filepath.Dir(own), "pools.cfg") }

// readHAProxy reads all files that HAProxy loads.
func readHAProxy(o Options) (*haproxySite, error) {
	site := &haproxySite{configs: []string{o.File}}
	service, err := readService(o.ServiceFile, o.File, haproxyFile)
	if err != nil {
		return nil, err
	}
	if service.file != nil && service.file.exists() {
		site.service, site.configs = service, append(site.configs, procs.FlagValues(service.args(), "-f")...)
	}
	l, ok := launch.Of(o.File)
	if ok && slices.Contains(l.Configs, o.File) {
		site.args, site.configs = l.Args, l.Configs // As HAProxy runs.
	}
	loaded := slices.Concat(l.Configs, site.service.args())
	site.loadsPools = slices.Contains(loaded, poolsPath(o.File)) || slices.Contains(loaded, filepath.Dir(o.File))
	site.configs = slices.DeleteFunc(slices.Clone(site.configs), func(path string) bool { return path == poolsPath(o.File) }) // It is lbsync's.
	site.files, err = readLoaded(site.configs)
	return site, err
}

// readLoaded reads the files that HAProxy loads from some paths, which may be directories.
func readLoaded(configs []string) (files []*ownFile, err error) {
	for _, path := range launch.Expand(configs, "") {
		file, err := readOwn(path)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	return files, nil
}

// adminSocket matches the stats socket with level admin.
var adminSocket = regexp.MustCompile(`(?m)^\s*stats\s+socket\s+"?(?:unix@)?(/[\w./-]+)"?\s(?:.*\s)?level\s+admin\b`)

// addedSocket is the runtime socket of an HAProxy that had none.
const addedSocket = "/run/haproxy-admin.sock"

// findSocket returns the path of HAProxy's runtime socket, or "".
func findSocket(files []*ownFile) string {
	for _, file := range files {
		for l := range file.forHAProxy().Lines() {
			if found := adminSocket.FindStringSubmatch(withoutComment(l.Text)); found != nil && !l.Conditional {
				return found[1]
			}
		}
	}
	return ""
}

// openSocket returns the path of HAProxy's socket for commands. If there is none, the operator's file gets one.
func (s *haproxySite) openSocket() string {
	if path := findSocket(s.files); path != "" {
		return path
	}
	const line = "    stats socket " + addedSocket + " mode 600 level admin\n"
	for _, file := range s.files {
		for l := range file.forHAProxy().Lines() {
			if l.Joined() == "global" && !l.Conditional {
				file.rows[l.Number-1] += line
				return addedSocket
			}
		}
	}
	s.files[0].rows[0] = "global\n" + line + "\n" + s.files[0].rows[0]
	return addedSocket
}

// masterSocketOf returns the path of the master socket among HAProxy's arguments, or the usual one.
func masterSocketOf(args []string) string {
	path, _, _ := strings.Cut(append(procs.FlagValues(args, "-S"), masterSocket)[0], ",")
	return strings.TrimPrefix(path, "unix@")
}

// loadPools has HAProxy load lbsync's file, too, and have a socket for its master.
func (s *haproxySite) loadPools(p *proposal) {
	pools, args := p.Files[0].Path, s.args
	p.restarts = !slices.Contains(args, pools)
	file := s.service.file
	if file != nil {
		args = s.service.args()
	}
	p.MasterSocket = masterSocketOf(args)
	missing := s.service.missing(args, pools)
	if file == nil || len(missing) == 0 {
		p.arguments = strings.Join(missing, " ")
		return
	}
	file.rows = []string{regexp.MustCompile(`(?m)^[ \t]*`+s.service.variable+`=(?:.*\\\n)*.*\n?`).ReplaceAllString(file.text, "")}
	file.appendText(s.service.variable + `="` + strings.Join(append(args, missing...), " ") + "\"\n")
	p.serviceFile, p.sources = file, append(p.sources, file)
}

// checkCommand returns the command that checks the operator's files, and others after them.
func checkCommand(program string, configs []string, others ...string) config.Command {
	check := config.Command{program, "-c"}
	for _, path := range slices.Concat(configs, others) {
		check = append(check, "-f", path)
	}
	return check
}

// loud has HAProxy say what is wrong, also if its file has the word "quiet".
const loud = "-V"

// defaultPath matches a line that has HAProxy look for other files by the place of its own.
var defaultPath = regexp.MustCompile(`(?m)^[ \t]*default-path[ \t]+(?:config|parent)\b`)

// originIn returns a function that has such a line of a file in a directory name the place itself.
func originIn(dir string) func(line string) string {
	return func(line string) string {
		if strings.HasSuffix(line, "parent") {
			return "default-path origin '" + filepath.Dir(dir) + "'"
		}
		return "default-path origin '" + dir + "'"
	}
}

// checkChanged has HAProxy check the configuration as it is after the operator's change, with a copy of lbsync's file.
func (s *haproxySite) checkChanged(ctx context.Context, pools, routesMap string) error {
	check := config.Command{"haproxy", "-c", loud}
	for i, file := range s.files {
		path := file.path
		// The copy lies in another directory, so it has to name that of the original.
		text, err := withEmptyMap(defaultPath.ReplaceAllStringFunc(file.changed(), originIn(filepath.Dir(file.path))), routesMap, filepath.Dir(pools))
		if err != nil {
			return err
		}
		if text != file.text {
			path = filepath.Join(filepath.Dir(pools), fmt.Sprintf("%d-%s", i, filepath.Base(file.path)))
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				return err
			}
		}
		check = append(check, "-f", path)
	}
	return run(ctx, append(check, "-f", pools))
}

// propose adds the services, and changes the operator's files for them.
func (s *haproxySite) propose(ctx context.Context, p *proposal, all []*section, left map[string]string) {
	var listeners []string
	for _, file := range s.files {
		listeners = append(listeners, haproxy.Binds(file.text)...)
	}
	names, next := names{}, map[string]string{}
	for _, one := range all {
		names[one.Name()] = true
	}
	m := mover{
		all: all, routes: routesOf(all), dependents: dependentsOf(all), isOwn: follow.Listening(ctx, p.Endpoints, listeners),
		ties: tiesOf(all), running: s.runningServers(ctx), defaults: defaultsNamer{all: all, taken: names, named: map[*section]string{}},
	}
	for _, one := range all {
		if !one.hasServers() {
			continue
		}
		service, why := names.newService(one.Name(), "-hosts", p.joined), left[one.Name()]
		if p.joined {
			service.takePlainName(names, !one.listens() && !s.loadsPools)
		}
		if why == "" {
			why = m.move(ctx, one, service)
		}
		if why != "" {
			p.note("%s %s is not migrated: %s", one.Kind(), one.Name(), why)
			continue
		}
		if p.Services = append(p.Services, service); service.Name != service.Old {
			next[service.Old] = service.Name
		}
	}
	p.needsChange = m.defaults.addsName || len(next) < len(p.Services)
	m.routes.translate(all, next)
	widenScopes(all, next)
	for _, service := range p.Services {
		rename(service.Lines, next)
	}
	for _, file := range s.files {
		rename(file.rows, next)
	}
}
