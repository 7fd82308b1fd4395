package haproxy

import (
	"bytes"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"time"

	"rollcall/internal/base/smallfile"
	"rollcall/lbsync/pool"
)

//go:embed haproxy.cfg.tmpl
var builtIn string

// View is the data for a template. Its texts need no quotes: they are addresses, numbers, or words of a few safe
// characters.
type View struct {
	// Generation names the structure of the file, which is everything except the lines of servers. It has 16
	// hexadecimal digits and changes with the structure and the template. A file with
	//
	//	set-var proc.rollcall_gen str({{.Generation}})
	//
	// in its global section lets lbsync see what HAProxy has loaded. Without this line, every change needs a reload.
	Generation string
	// File is the name of the file, without its directory.
	File string
	// Bind is where to listen, such as ":80"; empty when the configuration has none.
	Bind string
	// RunAs is the user and group to change to, or empty.
	RunAs string
	// RuntimeSocket is the path of the stats socket to declare, or empty.
	RuntimeSocket string
	// Pools are in the order of the target's services, never none. A pool may have no servers yet.
	Pools []Pool
}

// Pool is one service.
type Pool struct {
	Name string
	// From is the name of the backend's defaults section, or empty.
	From string
	// Lines are the backend's lines for the options that lbsync.yaml gives the service.
	Lines []string
	// Options are what the lines of servers end with: checks, and TLS if lbsync.yaml asks for it.
	Options string
	Servers []*Server
}

// Server is one server.
type Server struct {
	// Line is the server's line as in the built-in template, without the word server and the health check. This takes a tenth
	// of the time that a template needs.
	Line    string
	Name    string // s_10.0.1.1_8080
	ID      int    // 1 to 32767, unique in the pool; the lines of servers need it
	Address string // 10.0.1.1:8080 or [2001:db8::1]:8080
	IP      string
	Port    int
	Weight  int    // 0 to 256; 0 drains
	State   string // up, drain or down
	Down    bool   // State is down
	Backup  bool
	Zone    string
	// MaxConn is how many connections the server takes at a time; 0 is no limit.
	MaxConn int
	// SlowStart is how long a server that comes up gets fewer requests, in seconds; 0 is off. HAProxy does that only
	// for servers with checks.
	SlowStart int
	// Key is the last part of the entry's key, such as fe1; empty if it has unusual characters, and for fallback servers.
	Key string
	// Tags are those of the entry's value. A tag that is missing is empty.
	Tags map[string]string

	source pool.Server // what all of it is made of, but for the id
}

// Service returns the pool with a name.
func (v View) Service(name string) (Pool, error) {
	i := slices.IndexFunc(v.Pools, func(p Pool) bool { return p.Name == name })
	if i < 0 {
		return Pool{}, fmt.Errorf("%q is not among the services of this file", name)
	}
	return v.Pools[i], nil
}

// withVerbatim extends the built-in template for verbatim backends.
var withVerbatim = strings.NewReplacer("\nbackend {{.Name}}", "\nbackend {{.Name}}{{with .From}} from {{.}}{{end}}", " {{$options}}", "{{with $options}} {{.}}{{end}}")

// builtInText returns the built-in template. Its text is part of the generation: extending it for all files would cost each of them a
// reload when lbsync is upgraded.
func (d *Driver) builtInText() string {
	text := builtIn
	if slices.ContainsFunc(d.conf.Services, func(name string) bool { return d.options.Services[name].Verbatim }) {
		text = withVerbatim.Replace(text)
	}
	if d.conf.RoutesMap != "" && d.conf.Bind != "" {
		text = withRoutes(text, d.conf.RoutesMap)
	}
	return text
}

// loadTemplate returns the template at a path, or else that of a text, and the text that it has used.
func loadTemplate(path, text string) (*template.Template, string, error) {
	if path != "" {
		read, err := smallfile.ReadBalancer(path)
		if err != nil {
			return nil, "", fmt.Errorf("haproxy template: %w", err)
		}
		text = string(read)
	}
	t, err := template.New("haproxy").Option("missingkey=zero").Parse(text)
	if err != nil {
		return nil, "", fmt.Errorf("haproxy template: %w", err)
	}
	return t, text, nil
}

// noGeneration is the placeholder while the generation is not known.
const noGeneration = "0000000000000000"

// A rendering is a rendered file with its generation, what it was made of, and its parts.
type rendering struct {
	generation string
	view       View
	text       []byte
	parsed     *parsedFile
}

// Render renders the file. Running servers keep their ids, as seen by the latest Sync.
func (d *Driver) Render(pools []pool.Pool) ([]byte, error) {
	if spliced, ok := d.splice(pools); ok {
		d.latest = spliced
		return spliced.text, nil
	}
	return d.renderAll(pools)
}

// renderAll executes the template for all pools.
//
// The generation is the hash of a draft without it. Most changes keep the structure, so renderAll tries the latest
// generation first: if the structure is the same as before, the generation is right.
func (d *Driver) renderAll(pools []pool.Pool) ([]byte, error) {
	view := View{Generation: noGeneration, File: filepath.Base(d.conf.Config), Bind: d.bind, RunAs: d.options.RunAs, RuntimeSocket: d.conf.RuntimeSocket}
	formers := make(map[string][]*Server, len(pools))
	for _, p := range d.latest.view.Pools {
		formers[p.Name] = p.Servers
	}
	for _, p := range pools {
		one, balancing := newPool(p, formers[p.Name], d.cache.backends[p.Name]), d.options.Services[p.Name].Balancing
		one.Lines = d.withRetries(backendLines(p.Name, balancing, d.defaults, d.defaultCheck), p.Name, balancing)
		one.Options = serverOptions(balancing, d.defaults)
		one.From, one.Lines = balancing.From, withoutSavedStates(one.Lines, d.defaultStates[balancing.From])
		view.Pools = append(view.Pools, one)
	}
	if d.latest.parsed != nil {
		again, err := d.renderAs(d.latest.generation, view)
		if err == nil && bytes.Equal(again.parsed.structure, d.latest.parsed.structure) {
			d.latest = again
			return again.text, nil
		}
	}
	draft, err := d.renderAs(noGeneration, view)
	if err != nil {
		return nil, err
	}
	d.latest, err = d.renderAs(d.hashStructure(draft.parsed), view)
	return d.latest.text, err
}

func (d *Driver) renderAs(generation string, view View) (rendering, error) {
	view.Generation = generation
	text, err := d.execute(view)
	if err != nil {
		return rendering{}, err
	}
	return rendering{generation: generation, view: view, text: text, parsed: d.lines.parseFile(text)}, nil
}

// parse splits a rendered file into its parts. It reuses those of the latest rendering.
func (d *Driver) parse(file []byte) *parsedFile {
	if d.latest.parsed != nil && bytes.Equal(file, d.latest.text) {
		return d.latest.parsed
	}
	return parseFile(file)
}

// hashStructure returns the generation of a draft. The template is part of it: if only the options of its servers
// change, the structure is the same, but HAProxy has to load the file.
func (d *Driver) hashStructure(draft *parsedFile) string {
	hash := sha256.New()
	_, _ = hash.Write([]byte(d.source)) // A hash never fails.
	_, _ = hash.Write([]byte{0})
	_, _ = hash.Write(draft.structure)
	return hex.EncodeToString(hash.Sum(nil)[:8])
}

// checkGeneration returns an error if a file has no generation although lbsync could ask HAProxy for it.
func (d *Driver) checkGeneration(file []byte) error {
	if d.runtime == nil || parseFile(file).generation != "" {
		return nil
	}
	return errors.New("the file does not set its generation, so every change needs a reload and lbsync cannot inspect HAProxy's servers; " +
		"add the line \"set-var proc.rollcall_gen str({{.Generation}})\" to the global section")
}

func (d *Driver) execute(view View) ([]byte, error) {
	var out bytes.Buffer
	out.Grow(len(d.latest.text) + 1024)
	if err := d.template.Execute(&out, view); err != nil {
		return nil, fmt.Errorf("template: %w", err)
	}
	return out.Bytes(), nil
}

// newPool returns the view of a pool. Former are the servers of its latest one; those that are still the same are used again.
func newPool(p pool.Pool, former []*Server, running runningServers) Pool {
	out := Pool{Name: p.Name, Servers: make([]*Server, len(p.Servers))}
	ids := idAssigner{running: running}
	for i, s := range p.Servers {
		for len(former) > 0 && former[0].source.Compare(s) < 0 {
			former = former[1:]
		}
		var one *Server
		if len(former) > 0 && former[0].source == s {
			one = former[0]
		} else {
			one = newServer(s)
		}
		if id := ids.assign(one.Name, s.Addr); one.ID != id {
			one = one.withID(id)
		}
		out.Servers[i] = one
	}
	return out
}

// newServer returns the view of a server, without its id.
func newServer(s pool.Server) *Server {
	return &Server{
		Name: s.Name(), Address: s.Addr.String(), IP: s.Addr.Addr().String(), Port: int(s.Addr.Port()),
		Weight: weight(s), State: string(s.State), Down: s.State == pool.Down, Backup: s.Backup, Zone: s.Zone,
		MaxConn: s.MaxConn, SlowStart: int(s.SlowStart / time.Second), Key: s.Key, Tags: s.Tags.Map(),
		source: s,
	}
}

func (s Server) withID(id int) *Server {
	s.ID = id
	s.Line = s.line()
	return &s
}

// line returns Line.
func (s *Server) line() string {
	b := make([]byte, 0, 128)
	b = append(b, s.Name...)
	b = append(b, ' ')
	b = append(b, s.Address...)
	b = appendOption(b, " id ", s.ID)
	b = appendOption(b, " weight ", s.Weight)
	if s.MaxConn > 0 {
		b = appendOption(b, " maxconn ", s.MaxConn)
	}
	if s.Backup {
		b = append(b, " backup"...)
	}
	if s.Down {
		b = append(b, " disabled"...)
	}
	if s.SlowStart > 0 {
		b = append(appendOption(b, " slowstart ", s.SlowStart), 's')
	}
	return string(b)
}

func appendOption(to []byte, name string, value int) []byte {
	return strconv.AppendInt(append(to, name...), int64(value), 10)
}

func weight(s pool.Server) int {
	if s.State == pool.Drain {
		return 0
	}
	return s.Weight
}
