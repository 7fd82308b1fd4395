package setup

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/template"

	"rollcall/internal/base/smallfile"
	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/certs"
	"rollcall/lbsync/internal/nginxcerts"
	"rollcall/lbsync/internal/nginxconf"
	"rollcall/lbsync/internal/nginxlocations"
	"rollcall/lbsync/internal/nginxroutes"
	"rollcall/lbsync/internal/paths"
	"rollcall/lbsync/internal/procs"
)

//go:embed freshnginx.tmpl
var freshNginxText string

// freshNginxTemplates has the files for a fresh nginx.
var freshNginxTemplates = template.Must(
	template.Must(configTemplate.Clone()).New("fresh").Funcs(template.FuncMap{"include": includeLine}).Parse(freshNginxText))

// PlanNginx is [Fresh.Plan] for an nginx that serves only its package's welcome page. File is nginx.conf, and is never changed.
func (f Fresh) PlanNginx(ctx context.Context) (*FreshPlan, error) {
	f.StateDir = cmp.Or(f.StateDir, usualStateDir)
	site, err := readFreshNginx(f, "")
	if err != nil {
		return nil, err
	}
	return site.plan(ctx)
}

// A freshNginx is a fresh nginx, with what an earlier run or an image has brought.
type freshNginx struct {
	Fresh
	tokenFile string
	program   string
	conf      *nginxconf.Config
	http      *nginxconf.Directive
	// These have no text if they are missing.
	frontend, features, pools, locations, config *ownFile
	// samples are the package's server blocks whose links have to go.
	samples []*nginxconf.Directive
}

// readFreshNginx fills in the defaults and reads all files. It returns [ErrNotFresh] if there is something else to preserve.
func readFreshNginx(f Fresh, tokenFile string) (*freshNginx, error) {
	f.File = cmp.Or(f.File, nginxFile)
	if err := f.complete(); err != nil {
		return nil, err
	}
	program, err := findProgram("nginx", f.File)
	if err != nil {
		return nil, err
	}
	s := &freshNginx{Fresh: f, tokenFile: tokenFile, program: program}
	for _, step := range []func() error{s.readFiles, s.checkFresh, s.findSamples} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *freshNginx) readFiles() error {
	dir := filepath.Dir(s.File)
	var errs [5]error
	s.frontend, errs[0] = readOptional(filepath.Join(dir, "conf.d/frontend.conf"))
	s.pools, errs[1] = readOptional(filepath.Join(dir, "pools.conf"))
	s.locations, errs[2] = readOptional(filepath.Join(dir, "locations.conf"))
	s.features, errs[3] = readOptional(filepath.Join(dir, "features.conf"))
	s.config, errs[4] = readOptional(s.Config)
	if err := cmp.Or(errs[:]...); err != nil {
		return err
	}
	conf, err := nginxconf.Read(s.File)
	if err != nil && !s.hasFrontend() {
		return notFresh("nginx", "%v", err)
	}
	s.conf = conf
	return err
}

// hasFrontend reports whether the frontend is one that a join has written, here or on another machine.
func (s *freshNginx) hasFrontend() bool { return strings.Contains(s.frontend.text, s.locations.path) }

func (s *freshNginx) checkFresh() error {
	includes := func(path string) func(*nginxconf.Directive) bool {
		return func(d *nginxconf.Directive) bool { return s.conf.Includes(d, path) }
	}
	blocks := s.conf.Main.Find("http")
	switch {
	case s.config.text != "" && !strings.Contains(s.config.text, s.locations.path):
		return notFresh("nginx", "%s already exists and does not manage %s", s.Config, s.locations.path)
	case len(blocks) != 1 || !slices.ContainsFunc(blocks[0].Block, includes(s.frontend.path)):
		return notFresh("nginx", "the http block of %s does not include %s", s.File, filepath.Join(filepath.Dir(s.frontend.path), "*.conf"))
	}
	s.http = blocks[0]
	if s.hasFrontend() {
		return nil
	}
	for _, d := range s.conf.Main.All() {
		if d.Name() == "upstream" || d.Name() == "server" && d.Block != nil && !isSample(d) {
			return notFresh("nginx", "it has a site of its own in %s", nginxroutes.Place(d))
		}
	}
	for _, f := range []*ownFile{s.frontend, s.features, s.pools, s.locations} {
		isTaken := slices.ContainsFunc(s.conf.Main.All(), includes(f.path))
		if f == s.frontend {
			isTaken = f.text != ""
		}
		if isTaken {
			return notFresh("nginx", "its configuration already uses the name %s", f.path)
		}
	}
	return nil
}

func (s *freshNginx) findSamples() error {
	if s.config.text != "" { // An earlier run is complete, so the operator has chosen to keep them.
		return nil
	}
	for _, server := range s.http.Find("server") {
		switch {
		case !isSample(server):
		case sampleLink(server, s.conf) != "":
			s.samples = append(s.samples, server)
		case checkYields(server) != nil && !s.hasFrontend():
			return notFresh("nginx", "%v", checkYields(server))
		}
	}
	return nil
}

func (s *freshNginx) plan(ctx context.Context) (*FreshPlan, error) {
	files, err := s.missingFiles(ctx)
	if err != nil {
		return nil, err
	}
	plan := &FreshPlan{Files: files, Command: s.command(), HasRoutes: true, Master: s.findMaster()}
	if len(s.conf.Main.Find("daemon")) == 0 {
		plan.Command = append(plan.Command, "-g", "daemon off;")
	}
	for _, sample := range s.samples {
		plan.Remove = append(plan.Remove, sample.File.Path)
	}
	if len(files) == 0 {
		return plan, nil
	}
	return plan, inCheckDir(func(dir string) error { return s.check(ctx, dir, files) })
}

// command returns the one that runs this nginx, with further arguments.
func (s *freshNginx) command(args ...string) config.Command {
	command := append(config.Command{s.program}, args...)
	if s.File != nginxFile {
		command = append(command, "-c", s.File)
	}
	return command
}

// findMaster returns the pid of the running nginx, or 0.
func (s *freshNginx) findMaster() int {
	path := "/run/nginx.pid"
	for _, d := range s.conf.Main.Find("pid") {
		path = d.Words[len(d.Words)-1]
	}
	text, _ := smallfile.Read(path) // Without the file, it does not run.
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	if !slices.ContainsFunc(procs.Titled("nginx:"), func(p procs.Process) bool { return p.PID == pid }) {
		return 0
	}
	return pid
}

// missingFiles renders what no earlier run has written. The frontend follows the files that it includes, and lbsync.yaml is the last.
func (s *freshNginx) missingFiles(ctx context.Context) (files []File, err error) {
	data, includes, err := s.templateData(ctx)
	if err != nil {
		return nil, err
	}
	texts := map[*ownFile]string{}
	templates := map[*ownFile]string{s.frontend: "fresh frontend.conf", s.features: "fresh features.conf", s.config: "fresh nginx lbsync.yaml"}
	for file, name := range templates {
		var text strings.Builder
		if err := freshNginxTemplates.ExecuteTemplate(&text, name, data); err != nil {
			return nil, err
		}
		texts[file] = cmp.Or(file.text, text.String())
	}
	texts[s.frontend], err = s.withRealIP(texts[s.frontend])
	if err != nil {
		return nil, err
	}
	texts[s.pools], err = firstPools(s.pools, s.config, texts[s.config])
	if err != nil {
		return nil, err
	}
	texts[s.locations] = nginxlocations.File([]byte(cmp.Or(s.pools.text, texts[s.pools])))
	if !strings.HasPrefix(s.locations.text, nginxlocations.Header) {
		if err := mustBeNew(s.locations.path, ""); err != nil {
			return nil, err
		}
	}
	for _, include := range includes {
		if _, err := os.Stat(include.Path); errors.Is(err, fs.ErrNotExist) {
			files = append(files, File{include.Path, []byte(include.Text), 0o644})
		}
	}
	for _, f := range []*ownFile{s.pools, s.locations, s.features, s.frontend, s.config} {
		if f.text == "" || f == s.frontend && texts[f] != f.text {
			files = append(files, File{f.path, []byte(texts[f]), f.mode})
		}
	}
	return files, nil
}

// nginxData is what the templates get.
type nginxData struct {
	connection
	StateDir, Header, Dir, Service, Others string
	Frontend, Features, Pools, Locations   string
	Check, Reload                          config.Command
	Listen, IPv6Bind                       string
	// InHTTP and InServer are the paths of the files for HTTPS.
	InHTTP                  string
	InServer                []string
	HasHTTP2, HasMinTimeout bool
	AccessLog               *accessLog
}

// templateData also returns the files for HTTPS, which need the cluster's CA.
func (s *freshNginx) templateData(ctx context.Context) (data nginxData, includes []nginxcerts.Include, err error) {
	data = nginxData{
		Endpoints: s.Endpoints, TLS: s.TLS, TokenFile: s.tokenFile, Name: s.Name,
		StateDir: s.StateDir, Header: frontendHeader, Dir: servicesDir, Service: s.Service, Others: names{s.Service: true}.free("others"),
		Frontend: s.frontend.path, Features: s.features.path, Pools: s.pools.path, Locations: s.locations.path,
		Check: s.command("-t"), Reload: s.command("-s", "reload"),
	}
	bind, err := s.checkOptions()
	if err != nil {
		return data, nil, err
	}
	data.AccessLog = packagedLog(s.http)
	data.IPv6Bind = s.findIPv6Bind(ctx, bind)
	data.Listen = bind
	if strings.HasPrefix(bind, ":") {
		data.Listen = "*" + bind
	}
	if s.TLS.CACert != "" {
		inHTTP, inServer := nginxcerts.FirstIncludes(certs.DirBeside(s.TLS.CACert), s.File)
		includes = append(slices.Clone(inServer), inHTTP)
		data.InHTTP = inHTTP.Path
		for _, include := range inServer {
			data.InServer = append(data.InServer, include.Path)
		}
	}
	var errs [2]error
	data.HasHTTP2, errs[0] = nginxKnows(ctx, s.program, "http2 on;")
	data.HasMinTimeout, errs[1] = nginxKnows(ctx, s.program, minTimeout+" 5s;")
	return data, includes, cmp.Or(errs[:]...)
}

// findIPv6Bind also returns an address that is in use because the running nginx has it for its welcome page.
func (s *freshNginx) findIPv6Bind(ctx context.Context, bind string) string {
	address := "[::]" + bind
	if s.findMaster() != 0 && slices.Contains(s.conf.Listeners(), address) {
		return address
	}
	return findIPv6Bind(ctx, bind)
}

// check has nginx check its configuration as it will be, with temporary copies of the frontend and of the new files in dir.
func (s *freshNginx) check(ctx context.Context, dir string, files []File) error {
	if !slices.ContainsFunc(files, func(f File) bool { return f.Path == s.frontend.path }) {
		files = append(slices.Clone(files), File{Path: s.frontend.path, Content: []byte(s.frontend.text)})
	}
	copyOf := func(path string) string { return filepath.Join(dir, filepath.Base(path)) }
	var replacements []string
	for _, f := range files {
		replacements = append(replacements, f.Path, copyOf(f.Path))
	}
	for _, f := range files {
		text := strings.NewReplacer(replacements...).Replace(string(f.Content))
		if err := os.WriteFile(copyOf(f.Path), []byte(text), 0o600); err != nil {
			return err
		}
	}
	site := &nginxSite{Config: s.conf, edits: map[*nginxconf.File][]nginxEdit{}}
	for _, sample := range s.samples {
		site.remove(sample)
	}
	for _, f := range s.conf.Files {
		if paths.AreSame(f.Path, s.frontend.path) {
			site.edits[f] = []nginxEdit{{0, len(f.Text), ""}}
		}
	}
	site.insert(s.http.File, s.http.End-1, includeLine(copyOf(s.frontend.path)))
	err := site.checkChangedBy(ctx, s.program, dir)
	if r, is := errors.AsType[refusal](err); is {
		place := strings.Replace(r.place, copyOf(s.frontend.path), s.frontend.path, 1)
		if strings.HasPrefix(place, dir) { // The operator has no such file.
			place = ""
		}
		return fmt.Errorf("nginx rejects the resulting configuration: %s%s", place, r.fault)
	}
	return err
}
