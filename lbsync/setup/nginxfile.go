package setup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rollcall/lbsync/config"
	"rollcall/lbsync/internal/nginxconf"
)

// An nginxSite is the operator's whole configuration of nginx, with the changes that are proposed.
type nginxSite struct {
	*nginxconf.Config
	edits map[*nginxconf.File][]nginxEdit
	pools []*poolsFile
}

// An nginxEdit replaces the bytes of a file from start to before end.
type nginxEdit struct {
	start, end int
	text       string
}

func (n *nginxSite) remove(d *nginxconf.Directive) {
	start, end := wholeLines(d.File.Text, d.Start, d.End)
	n.edits[d.File] = append(n.edits[d.File], nginxEdit{start, end, ""})
}

// insert adds a directive before a byte of a file.
func (n *nginxSite) insert(file *nginxconf.File, at int, directive string) {
	text := directive + " "
	if first := strings.LastIndexByte(file.Text[:at], '\n') + 1; strings.TrimSpace(file.Text[first:at]) == "" {
		at, text = first, "    "+directive+"\n"
	}
	n.edits[file] = append(n.edits[file], nginxEdit{at, at, text})
}

// wholeLines extends a part of a text to the whole of its lines if nothing else is there.
func wholeLines(text string, start, end int) (int, int) {
	first := strings.LastIndexByte(text[:start], '\n') + 1
	last := len(text)
	if i := strings.IndexByte(text[end:], '\n'); i >= 0 {
		last = end + i + 1
	}
	if strings.TrimSpace(text[first:start]+text[end:last]) == "" {
		return first, last
	}
	return start, end
}

// include has a block include lbsync's file. The end of the block is best: the file has a map, after which nginx refuses
// map_hash_bucket_size. But an upstream that is used with both http:// and https:// has to come before these uses, or nginx looks up the
// name in DNS for one of them.
func (n *nginxSite) include(block *nginxconf.Directive, file *poolsFile) {
	n.pools = append(n.pools, file)
	at, schemes := block.End-1, map[string]string{}
	for _, s := range file.Services {
		schemes[strings.ToLower(s.Old)] = ""
	}
	for _, outer := range block.Block {
		for _, d := range outer.All() {
			if d.Name() != "proxy_pass" || len(d.Words) < 2 {
				continue
			}
			scheme, rest, _ := strings.Cut(strings.ToLower(d.Words[1]), "://")
			name, _, _ := strings.Cut(rest, "/")
			if previous, isPool := schemes[name]; isPool {
				if schemes[name] = scheme; previous != "" && previous != scheme {
					at = min(at, outer.Start)
				}
			}
		}
	}
	n.insert(block.File, at, includeLine(file.Path))
}

func includeLine(path string) string {
	if strings.ContainsAny(path, " \t;{}'") {
		path = `"` + path + `"`
	}
	return "include " + path + ";"
}

// edited returns a text with edits that do not overlap. Insertions at one place keep their order.
func edited(text string, edits []nginxEdit) string {
	var out strings.Builder
	at := 0
	for _, e := range slices.SortedStableFunc(slices.Values(edits), func(a, b nginxEdit) int { return a.start + a.end - b.start - b.end }) {
		out.WriteString(text[at:e.start] + e.text)
		at = e.end
	}
	return out.String() + text[at:]
}

func (n *nginxSite) ownFiles() (files []*ownFile) {
	for _, f := range n.Files {
		files = append(files, &ownFile{path: f.Path, text: f.Text, rows: []string{edited(f.Text, n.edits[f])}, mode: f.Mode})
	}
	return files
}

// inOneText returns a changed file with the text of the changed files that it includes in place of their include directives.
func (n *nginxSite) inOneText(whole *nginxconf.Directive) string {
	edits := slices.Clone(n.edits[whole.File])
	isChanged := func(d *nginxconf.Directive) bool { return len(n.edits[d.File]) > 0 }
	for _, d := range whole.All() {
		if !d.IsInclude() || d.File != whole.File || !slices.ContainsFunc(d.All()[1:], isChanged) {
			continue
		}
		var text strings.Builder
		for _, file := range d.Block {
			text.WriteString(n.inOneText(file) + "\n")
		}
		edits = append(edits, nginxEdit{d.Start, d.End, text.String()})
	}
	return edited(whole.File.Text, edits)
}

// checkChanged has nginx check the configuration as it is after the operator's change, with copies of lbsync's files in dir. It writes the
// changed files as one. nginx looks for other files beside that, so there are links to them.
func (n *nginxSite) checkChanged(ctx context.Context, dir string) error {
	return n.checkChangedBy(ctx, "nginx", dir)
}

func (n *nginxSite) checkChangedBy(ctx context.Context, program, dir string) error {
	text := n.inOneText(n.Main)
	for _, pools := range n.pools {
		text = strings.ReplaceAll(text, includeLine(pools.Path), includeLine(pools.in(dir)))
	}
	own, beside := filepath.Dir(n.Main.File.Path), filepath.Join(dir, "conf")
	entries, err := os.ReadDir(own)
	if err := errors.Join(err, os.Mkdir(beside, 0o700)); err != nil {
		return err
	}
	for _, entry := range entries {
		if err := os.Symlink(filepath.Join(own, entry.Name()), filepath.Join(beside, entry.Name())); err != nil {
			return err
		}
	}
	main := filepath.Join(beside, ".changed.conf")
	if err := os.WriteFile(main, []byte(text), 0o600); err != nil {
		return err
	}
	return run(ctx, config.Command{program, "-t", "-c", main})
}
