package page

import (
	"embed"
	"hash/fnv"
	"html/template"
	"io"
	"strconv"
	"strings"

	"rollcall/internal/base/text"
	"rollcall/internal/fleet/status"
)

//go:embed *.html
var files embed.FS

// templates render all that the page shows. What others wrote passes through printable, so that it is one line without control
// characters, which also keeps it inside its event of the stream.
var templates = template.Must(template.New("").Funcs(template.FuncMap{"printable": text.Printable, "head": newHead, "word": text.ShellWord}).ParseFS(files, "*.html"))

// A head is what stands above a page. Base leads from the page to the directory "ui": all addresses are relative, since the page may be below
// a path of a proxy.
type head struct{ Title, Base string }

func newHead(title, base string) head { return head{title, base} }

// execute renders one of the templates.
func execute(name string, data any) string {
	var b strings.Builder
	if err := templates.ExecuteTemplate(&b, name, data); err != nil {
		panic(err) // The templates and the types of their data never change.
	}
	return b.String()
}

// An element is a piece of HTML with an id.
type element struct{ id, html string }

func newElement[T any](template, id string, data T) element {
	return element{id, execute(template, struct {
		ID   string
		Data T
	}{id, data})}
}

// idOf returns the id of the element for a key.
func idOf(key string) string {
	h := fnv.New64a()
	_, _ = io.WriteString(h, key)
	return "k" + strconv.FormatUint(h.Sum64(), 36)
}

// A block is a section of the page. Its parts change in place, and its items also come and go.
type block struct {
	// id is the HTML id of the list of items. Blocks with the same id have parts with the same ids.
	id, class string
	// lead stands beside the rest. It may be empty.
	lead         element
	parts, items []element
}

// write writes the HTML, one element a line.
func (b *block) write(to *strings.Builder) {
	to.WriteString(`<div id="` + b.id + `-block" class="` + b.class + `">` + b.lead.html + "\n" + `<div class="body">` + "\n")
	for _, part := range b.parts {
		to.WriteString(part.html + "\n")
	}
	to.WriteString(`<ul id="` + b.id + `">` + "\n")
	for _, item := range b.items {
		to.WriteString(item.html + "\n")
	}
	to.WriteString("</ul></div></div>\n")
}

// A title stands above a section.
type title struct{ Name, About string }

// newSection returns a block with a title.
func newSection(id string, t title, items []element) block {
	return block{id: id, class: "section", parts: []element{newElement("title", id+"-title", t)}, items: items}
}

// A tone is the class that gives something its colour and its symbol. Words beside it say the same.
type tone string

const (
	toneOK      tone = "ok"
	toneIdle    tone = "idle"  // It gets no requests, and that is no fault.
	toneDrain   tone = "drain" // It is out of service on purpose.
	toneWarn    tone = "warn"
	toneUnknown tone = "unknown"
	toneOutage  tone = "outage"
)

var tones = map[status.Health]tone{
	status.OK: toneOK, status.NoBalancer: toneIdle, status.Degraded: toneWarn, status.Unknown: toneUnknown, status.Outage: toneOutage,
}

// healthWord returns a verdict as people read it.
func healthWord(h status.Health) string {
	if h == status.NoBalancer {
		return "no load balancer"
	}
	return string(h)
}
