// Package page serves the status page: the verdict, the problems, and a picture of how visitors get to the hosts. It works without
// JavaScript. With it the page follows all changes, by one stream of events for each tab.
package page

import (
	"context"
	"embed"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"rollcall/internal/fleet/snapshot"
	"rollcall/internal/fleet/status"
	"rollcall/internal/server/direct"
	"rollcall/registry"
	"rollcall/registry/client"
)

// Options configure a [Page].
type Options struct {
	// Name is the name of the node.
	Name string
	// Version is the program's version.
	Version string
	// Cluster returns the nodes and the machines that have joined. Without it, the page knows only its own node.
	Cluster func() status.Cluster
	// Store has what the page shows.
	Store *registry.Store
	// API is the node's keys API. Through it viewers change hosts.
	API http.Handler
	// Notes returns what the node remembers of the host of a key, the oldest first.
	Notes func(key registry.Key) []client.Note
	// Writer returns the client that has written an entry; empty for unknown.
	Writer func(key registry.Key) string
	// Reports is the directory in which load balancers report.
	Reports registry.Key
	// Elsewhere returns further such directories. It may be nil.
	Elsewhere func() []string
	// Secret are directories of which the page shows nothing, whoever looks.
	Secret []registry.Key
	// Ready returns why the store does not have the state of the other nodes yet, nil if it has.
	Ready func() error
}

// Page serves / for browsers, and everything below /ui.
type Page struct {
	http.Handler
	opts    Options
	history history

	mu     sync.Mutex // guards the fields below
	store  *snapshot.Store
	judge  status.Judge
	latest *look       // nil if there is none, or a viewer has changed something since
	views  []*view     // the latest is the last
	forget *time.Timer // runs when nobody looks any more
}

//go:embed assets
var assets embed.FS

// New returns the page of a node. Its graphs need [Page.Run].
func New(o Options) *Page {
	p := &Page{opts: o, store: snapshot.NewStore(o.Store, o.Secret)}
	p.history.source = snapshot.Source{Store: snapshot.NewStore(o.Store, o.Secret), Reports: string(o.Reports)}
	p.forget = time.AfterFunc(keepFor, p.forgetAll)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", p.show)
	mux.HandleFunc("GET /ui/{$}", func(w http.ResponseWriter, _ *http.Request) { redirect(w, "../ui") })
	mux.HandleFunc("GET /ui", p.show)
	mux.HandleFunc("GET /ui/events", p.streamFleet)
	mux.HandleFunc("GET /ui/host", p.showHost)
	mux.HandleFunc("GET /ui/host/events", p.streamHost)
	mux.HandleFunc("POST /ui/host", p.changeHost)
	mux.HandleFunc("GET /ui/edit", p.showForm)
	mux.HandleFunc("GET /ui/change", p.previewChange)
	mux.HandleFunc("POST /ui/change", p.applyChange)
	mux.HandleFunc("GET /ui/balancer", p.showSilence)
	mux.HandleFunc("POST /ui/forget", p.forgetProblem)
	mux.Handle("GET /ui/assets/", http.StripPrefix("/ui/", http.FileServerFS(assets)))
	origin := http.NewCrossOriginProtection() // whatever pages may use the API
	origin.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, "Cross-origin request refused: the form is not from "+r.Host+". A reverse proxy must pass on the Host header; "+
			"in nginx: proxy_set_header Host $http_host;", http.StatusForbidden)
	}))
	p.Handler = protect(origin.Handler(mux))
	return p
}

// redirect leads to another address of the page. It is relative, since the page may be below a path of a proxy.
func redirect(w http.ResponseWriter, to string) {
	w.Header().Set("Location", to)
	w.WriteHeader(http.StatusSeeOther)
}

// Policy has the browser load nothing but the node's own files, and run no script and no style that stands in the page itself.
const Policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; " +
	"base-uri 'none'; frame-ancestors 'none'"

// maxForm is the size of the largest request body in bytes. Without a limit, net/http writes a multipart form of any size to the disk.
const maxForm = 1 << 20

func protect(next http.Handler) http.Handler {
	next = http.MaxBytesHandler(next, maxForm)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		setSecurityHeaders(w.Header(), Policy)
		if r.ContentLength > maxForm {
			http.Error(w, fmt.Sprintf("The form is larger than the limit of %d MiB.", maxForm>>20), http.StatusRequestEntityTooLarge)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func setSecurityHeaders(h http.Header, contentPolicy string) {
	h.Set("Content-Security-Policy", contentPolicy)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin") // With no-referrer the page's own forms would have no origin, and be refused.
	h.Set("Cache-Control", "no-cache")
}

func (p *Page) show(w http.ResponseWriter, r *http.Request) {
	l, query := p.look(), strings.TrimSpace(r.FormValue("q"))
	v := p.view(l, query, p.permissions(r, l))
	top := execute("top", map[string]any{
		"Events": "ui/events?" + url.Values{"from": {v.id}, "q": {query}}.Encode(), "Query": query, "Title": l.summary.verdict().Title,
		"Time": l.at.UTC().Format(time.TimeOnly), "Session": p.session(r),
	})
	answer(w, http.StatusOK, top+v.html()+execute("bottom", nil))
}

// answerPlain sends a page without live updates.
func (p *Page) answerPlain(w http.ResponseWriter, r *http.Request, code int, title, content string) {
	answer(w, code, execute("plain-top", map[string]any{"Title": title, "Session": p.session(r)})+content+execute("plain-bottom", nil))
}

// answer sends a page.
func answer(w http.ResponseWriter, code int, html string) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(code)
	_, _ = io.WriteString(w, html) // On an error the browser is gone.
}

// change has a function change the registry. It asks the node's API in the viewer's name, as the command line does, so that the same rules
// and limits hold, and the audit log has it.
func (p *Page) change(r *http.Request, apply func(context.Context, *client.Client) error) error {
	c, err := client.New([]string{"http://node"}, client.Options{Transport: &direct.Transport{Handler: p.opts.API, From: r}, Rounds: 1})
	if err != nil {
		return err
	}
	defer p.lookAgain()
	return apply(r.Context(), c)
}

const (
	// writeTimeout is how long a browser may take to receive an event.
	writeTimeout = 30 * time.Second
	// aliveInterval is the longest time without an event, so that a browser notices soon that the node hangs. page.js knows it.
	aliveInterval = 4 * time.Second
)

// streamFleet sends the changes since the view that the browser has got as the page, until it closes the page. After a break it is not known
// what of the events before has arrived: then the browser gets everything.
func (p *Page) streamFleet(w http.ResponseWriter, r *http.Request) {
	query := r.FormValue("q")
	shown := p.formerView(r.FormValue("from"), query)
	if r.Header.Get("Last-Event-ID") != "" {
		shown = nil
	}
	stream(w, r, func() (string, []string, time.Time) {
		l := p.look()
		v := p.view(l, query, p.permissions(r, l))
		events := p.changes(shown, v)
		shown = v
		return l.id, events, l.next
	})
}

// stream sends events until the browser closes the page. Look returns what has changed since the last call, with an id for all of it, and
// when to call it again.
func stream(w http.ResponseWriter, r *http.Request, look func() (id string, events []string, next time.Time)) {
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // Otherwise nginx keeps events back.
	conn := http.NewResponseController(w)
	_ = conn.SetReadDeadline(time.Time{}) // Where deadlines cannot be set there are none.
	var latest time.Time
	for {
		id, events, next := look()
		_ = conn.SetWriteDeadline(time.Now().Add(writeTimeout))
		for _, text := range events {
			if _, err := io.WriteString(w, "id: "+id+"\ndata: "+strings.ReplaceAll(text, "\n", "\ndata: ")+"\n\n"); err != nil {
				return
			}
		}
		switch {
		case len(events) > 0:
			latest = time.Now()
		case time.Since(latest) >= aliveInterval:
			latest = time.Now()
			_, _ = io.WriteString(w, "event: alive\n\n") // Flush tells whether the browser is gone.
		}
		if conn.Flush() != nil {
			return
		}
		select {
		case <-r.Context().Done():
			return
		case <-time.After(min(time.Until(next), aliveInterval)):
		}
	}
}
