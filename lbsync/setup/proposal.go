package setup

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"text/template"

	"rollcall/internal/base/text"
	"rollcall/internal/model/pool"
	"rollcall/lbsync"
	"rollcall/lbsync/balancers"
	"rollcall/lbsync/config"
	"rollcall/lbsync/configfile"
	"rollcall/registry/client"
)

// A proposal is what lbsync would need. The template of lbsync.yaml reads the exported fields.
type proposal struct {
	// Kind is "haproxy" or "nginx", and Source the operator's file.
	Kind, Source string
	// ConfigPath is the path of lbsync.yaml.
	ConfigPath string
	connection
	Services []*service
	// Files are those that lbsync is to keep.
	Files                       []*poolsFile
	RuntimeSocket, MasterSocket string
	Check, Reload               config.Command
	// Routing is nil without routes.
	Routing *routing

	config string
	notes  []string
	// sources are the operator's files, of which some have to change.
	sources []*ownFile
	// restarts tells that HAProxy has to start again, with more arguments. These are in serviceFile or, if its service has no such file, in
	// arguments.
	restarts    bool
	serviceFile *ownFile
	arguments   string
	// needsChange is true if lbsync's files are valid only beside the operator's changed ones.
	needsChange bool
	// checkChanged checks the operator's configuration as it will be, with lbsync's files in dir. It may write there.
	checkChanged func(ctx context.Context, dir string) error
}

// A connection is how lbsync reaches the registry, and its name there.
type connection struct {
	Endpoints       []string
	TLS             client.TLSFiles
	TokenFile, Name string
	joined          bool // see [Options].Joined
}

func (o Options) connection() connection {
	return connection{o.Endpoints, o.TLS, o.TokenFile, o.Name, o.Joined}
}

// credentialFlags returns the flags that give a command the same CA and credentials, each after a space.
func (c connection) credentialFlags() string {
	var flags strings.Builder
	for _, f := range [][2]string{{"cacert", c.TLS.CACert}, {"cert", c.TLS.Cert}, {"key", c.TLS.Key}, {"token-file", c.TokenFile}} {
		if f[1] != "" {
			flags.WriteString(" --" + f[0] + " " + text.ShellWord(f[1]))
		}
	}
	return flags.String()
}

// note adds a note for the operator that is not about one service.
func (p *proposal) note(format string, args ...any) {
	p.notes = append(p.notes, fmt.Sprintf(format, args...))
}

// nothing is the error for a configuration for which lbsync can do nothing, with the reasons.
func (p *proposal) nothing(usual string) error {
	return fmt.Errorf("%s has nothing that lbsync can manage: %s", p.Source, cmp.Or(strings.Join(p.notes, "; "), usual))
}

// A poolsFile is a file that lbsync is to keep, with the servers of today.
type poolsFile struct {
	Path      string
	Services  []*service
	HasRoutes bool
	text      string
	driver    lbsync.Driver
}

func (f *poolsFile) pools() (pools []pool.Pool) {
	for _, s := range f.Services {
		pools = append(pools, pool.Pool{Name: s.Name, Servers: s.servers})
	}
	return pools
}

// in returns the path of a copy in a directory.
func (f *poolsFile) in(dir string) string { return filepath.Join(dir, filepath.Base(f.Path)) }

//go:embed lbsync.yaml.tmpl
var configText string

var configTemplate = template.Must(template.New("lbsync.yaml").Funcs(template.FuncMap{"quote": strconv.Quote}).Parse(configText))

// complete renders all files, by the code that will read and write them, and has the balancer check them.
func (p *proposal) complete(ctx context.Context) error {
	var text bytes.Buffer
	if err := configTemplate.Execute(&text, p); err != nil {
		return err
	}
	p.config = text.String()
	cfg, err := balancers.Parse(p.ConfigPath, text.Bytes())
	if err != nil {
		return refusal{fault: "the generated lbsync.yaml is invalid: " + err.Error()}
	}
	cfg.Expand(func(string) []string { return nil })
	for i, f := range p.Files {
		target, err := cfg.Targets[i].(lbsync.Opener).Open("", cfg.Services)
		if err != nil {
			return err
		}
		f.driver = target.Driver
		text, err := f.driver.Render(f.pools())
		if err != nil {
			return err
		}
		f.text = string(text)
	}
	for _, f := range p.newFiles() {
		if err := mustBeNew(f.Path, string(f.Content)); err != nil {
			return err
		}
	}
	return inCheckDir(func(dir string) error { return p.check(ctx, dir) })
}

// check has the balancer check lbsync's files in a directory of their own: with the operator's files as they are, and as they will be.
func (p *proposal) check(ctx context.Context, dir string) error {
	for _, f := range p.Files {
		if err := os.WriteFile(f.in(dir), []byte(f.text), 0o600); err != nil {
			return err
		}
	}
	if err := p.checkChanged(ctx, dir); err != nil || p.needsChange {
		return err
	}
	for _, f := range p.Files {
		if err := f.driver.CheckCandidate(ctx, f.in(dir)); err != nil {
			return refusal{fault: err.Error()}
		}
	}
	return nil
}

// newFiles are those to write. lbsync.yaml is the last, so that a run that could not write it may be repeated.
func (p *proposal) newFiles() (files []File) {
	mode := fs.FileMode(0o644) // Nobody may read the operator's lines here who may not read them there.
	for _, f := range p.sources {
		mode &= f.mode | 0o600
	}
	for _, f := range p.changedFiles() {
		files = append(files, File{f.before(), []byte(f.text), f.mode}, File{f.after(), []byte(f.changed()), f.mode})
	}
	for _, f := range p.Files {
		files = append(files, File{f.Path, []byte(f.text), mode})
	}
	return append(append(files, firstMap(p.routesMap())...), File{p.ConfigPath, []byte(p.config), mode})
}

// routesMap returns the path of HAProxy's map, or "".
func (p *proposal) routesMap() string {
	if p.Routing == nil {
		return ""
	}
	return p.Routing.Map
}

// changedFiles are those that the operator is to replace.
func (p *proposal) changedFiles() (changed []*ownFile) {
	for _, f := range p.sources {
		if f.changed() != f.text {
			changed = append(changed, f)
		}
	}
	return changed
}

func (p *proposal) write() error {
	if err := writeFiles(p.newFiles()); err != nil {
		return err
	}
	for _, f := range p.Files {
		if err := configfile.SavePools("", f.Path, f.pools()); err != nil {
			return err
		}
	}
	return nil
}
