package haproxy

import (
	"bytes"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"text/template"

	"rollcall/internal/base/smallfile"
	"rollcall/internal/model/pool"
)

//go:embed haproxy.cfg.tmpl
var builtIn string

// A renderer makes the file from pools.
type renderer struct {
	// conf and options are the driver's, whose services change. The cache has the ids of the running servers.
	conf     *Settings
	options  *Options
	cache    *workerCache
	template *template.Template
	// defaults are the default-server options in the operator's files, and defaultCheck is the option that has servers checked, as they
	// were when lbsync read its configuration.
	defaults     []string
	defaultCheck string
	// defaultsBarRetry is true if [barsRetry] held for one of their lines then.
	defaultsBarRetry bool
	// quickConnect are the [quickConnectLines] for those defaults.
	quickConnect []string
	// defaultStates are [stateSettings].defaults of the same time.
	defaultStates map[string]string
	// firstSurvey is made when lbsync loads its configuration, so a reload of HAProxy changes no rendered line.
	firstSurvey survey
	// source is the template's text.
	source string
	bind   string
	latest rendering
	lines  lineCache
}

// withVerbatim extends the built-in template for verbatim backends.
var withVerbatim = strings.NewReplacer("\nbackend {{.Name}}", "\nbackend {{.Name}}{{with .From}} from {{.}}{{end}}", " {{$options}}", "{{with $options}} {{.}}{{end}}")

// builtInText returns the built-in template. Its text is part of the generation: extending it for all files would cost each of them a
// reload when lbsync is upgraded.
func (f *renderer) builtInText() string {
	text := builtIn
	if slices.ContainsFunc(f.conf.Services, func(name string) bool { return f.options.Services[name].Verbatim }) {
		text = withVerbatim.Replace(text)
	}
	if f.conf.RoutesMap != "" && f.conf.Bind != "" {
		text = withRoutes(text, f.conf.RoutesMap)
	}
	retries503 := func(name string) bool { return f.options.Services[name].RetryOn == retryOnUnavailable }
	if f.conf.RetryOn == retryOnUnavailable || slices.ContainsFunc(f.conf.Services, retries503) {
		text = strings.Replace(text, "    log global\n", "    log global\n    "+countEarly+"\n", 1)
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

// A rendering is a rendered file with what it was made of, and its parts.
type rendering struct {
	view   View
	text   []byte
	parsed *parsedFile
}

func (f *renderer) render(pools []pool.Pool) ([]byte, error) {
	if spliced, ok := f.splice(pools); ok {
		f.latest = spliced
		return spliced.text, nil
	}
	return f.renderAll(pools)
}

// renderBare renders the file for pools without servers.
func (f *renderer) renderBare() ([]byte, error) {
	pools := make([]pool.Pool, len(f.conf.Services))
	for i, name := range f.conf.Services {
		pools[i].Name = name
	}
	return f.render(pools)
}

// renderAll executes the template for all pools.
//
// The generation is the hash of a draft without it. Most changes keep the structure, so renderAll tries the latest
// generation first: if the structure is the same as before, the generation is right.
func (f *renderer) renderAll(pools []pool.Pool) ([]byte, error) {
	view := f.emptyView()
	formers := make(map[string][]*Server, len(pools))
	for _, p := range f.latest.view.Pools {
		formers[p.Name] = p.Servers
	}
	for _, p := range pools {
		one, balancing := newPool(p, formers[p.Name], f.cache.backends[p.Name]), f.options.Services[p.Name].Balancing
		one.Lines = f.linesOf(p.Name)
		one.Options = serverOptions(balancing, f.defaults)
		one.From = balancing.From
		view.Pools = append(view.Pools, one)
	}
	if f.latest.parsed != nil {
		again, err := f.renderAs(f.latest.view.Generation, view)
		if err == nil && bytes.Equal(again.parsed.structure, f.latest.parsed.structure) {
			f.latest = again
			return again.text, nil
		}
	}
	draft, err := f.renderAs(noGeneration, view)
	if err != nil {
		return nil, err
	}
	f.latest, err = f.renderAs(f.hashStructure(draft.parsed), view)
	return f.latest.text, err
}

func (f *renderer) emptyView() View {
	return View{
		Generation: noGeneration, File: filepath.Base(f.conf.Config), Bind: f.bind, RunAs: f.options.RunAs, RuntimeSocket: f.conf.RuntimeSocket,
	}
}

func (f *renderer) renderAs(generation string, view View) (rendering, error) {
	view.Generation = generation
	var out bytes.Buffer
	out.Grow(len(f.latest.text) + 1024)
	if err := f.template.Execute(&out, view); err != nil {
		return rendering{}, fmt.Errorf("template: %w", err)
	}
	return rendering{view: view, text: out.Bytes(), parsed: f.lines.parseFile(out.Bytes())}, nil
}

// parse splits a rendered file into its parts. It reuses those of the latest rendering.
func (f *renderer) parse(file []byte) *parsedFile {
	if f.latest.parsed != nil && bytes.Equal(file, f.latest.text) {
		return f.latest.parsed
	}
	return parseFile(file)
}

// hashStructure returns the generation of a draft. The template is part of it: if only the options of its servers
// change, the structure is the same, but HAProxy has to load the file.
func (f *renderer) hashStructure(draft *parsedFile) string {
	sum := sha256.Sum256(append([]byte(f.source+"\x00"), draft.structure...))
	return hex.EncodeToString(sum[:8])
}

// maxSpliced is how many backends are replaced in the latest rendering. Each costs a copy of the text.
const maxSpliced = 16

// splice returns the latest rendering with the backends of changed pools replaced. It returns false if the whole file must be rendered.
// Only in the built-in template is it known that a pool's servers change nothing but their own lines.
func (f *renderer) splice(pools []pool.Pool) (rendering, bool) {
	r := f.latest
	if f.conf.Template != "" || r.parsed == nil || r.parsed.allStatic || len(pools) != len(r.view.Pools) {
		return r, false
	}
	var changed []int
	for i, p := range pools {
		if !r.view.Pools[i].isViewOf(p, f.cache.backends[p.Name]) {
			changed = append(changed, i)
		}
		if p.Name != r.view.Pools[i].Name || len(changed) > maxSpliced {
			return r, false
		}
	}
	for _, i := range changed {
		next, ok := r.view.Pools[i], false
		next.Servers = newPool(pools[i], next.Servers, f.cache.backends[next.Name]).Servers
		if r, ok = f.withPool(r, i, next); !ok {
			return r, false
		}
	}
	return r, true
}

// withPool returns a copy of a rendering in which the pool at an index has other servers. It returns false if that changes the structure.
func (f *renderer) withPool(r rendering, i int, p Pool) (rendering, bool) {
	before, parsedBefore := f.renderSection(r.view, r.view.Pools[i])
	after, parsedAfter := f.renderSection(r.view, p)
	if before == nil || after == nil || !bytes.Equal(parsedBefore.structure, parsedAfter.structure) {
		return r, false
	}
	at := slices.IndexFunc(r.parsed.backends, func(b *backend) bool { return b.name == p.Name })
	head, tail, found := bytes.Cut(r.text, before)
	if at < 0 || !found {
		return r, false
	}
	parsed := *r.parsed
	parsed.backends, parsed.rows = slices.Clone(parsed.backends), nil
	parsed.backends[at] = parsedAfter.backends[len(parsedAfter.backends)-1]
	r.text, r.parsed, r.view.Pools = bytes.Join([][]byte{head, after, tail}, nil), &parsed, slices.Clone(r.view.Pools)
	r.view.Pools[i] = p
	return r, true
}

// renderSection renders a file with one pool. It returns the pool's backend, from the line feed before it through the empty line after it,
// and the whole file parsed. Both are nil after an error, which the full rendering reports.
func (f *renderer) renderSection(view View, p Pool) ([]byte, *parsedFile) {
	view.Pools = []Pool{p}
	var out bytes.Buffer
	err := f.template.Execute(&out, view)
	text := out.Bytes()
	from, to := bytes.LastIndex(text, []byte("\nbackend "+p.Name)), bytes.LastIndex(text, []byte("# End of the file."))
	if err != nil || from < 0 || to < from {
		return nil, nil
	}
	return text[from:to], parseFile(text)
}
