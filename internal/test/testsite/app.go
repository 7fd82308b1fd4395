package testsite

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"rollcall/lbsync/lbtest/ports"
)

// A Condition is how an [App] answers health checks and visitors.
type Condition string

// The conditions. Where they fail, the status is 500.
const (
	Healthy    Condition = "healthy"
	FailsCheck Condition = "fails-check" // Its pages work.
	FailsPages Condition = "fails-pages" // Its check passes.
	Broken     Condition = "broken"
	Standby    Condition = "standby" // It answers 429, because another host has the active role.
	Hanging    Condition = "hanging"
	Dead       Condition = "dead"       // It refuses connections.
	Overloaded Condition = "overloaded" // Pages and checks work, after they have waited longer than any check or probe does.
)

const (
	// CheckPath is the usual one of the paths that an [App] takes for a health check.
	CheckPath = "/healthz"
	// MissingPath has the status 404.
	MissingPath = "/missing"
	// HostHeader of a response has the name of the App.
	HostHeader = "Answerer"
	// ServiceHeader has its service.
	ServiceHeader = "Service"

	overloadWait = 4 * time.Second
	probeAgent   = "rollcall-lbsync"
)

var checkPaths = []string{CheckPath, "/ready", "/primary"}

// AppOptions describe an [App].
type AppOptions struct {
	Name, Service string
	// Default: a free port at 127.0.0.1.
	IP, Port string
	// Workers is how many requests it serves concurrently. Default: all.
	Workers int
}

// An App is a web application that counts its requests, and can be slow, busy, broken, hung or stopped. Its page is its name.
// A visitor can ask for a slow page with "?for=1s", and for a download with "?download=1s". With "?tag=NAME" it is counted apart.
type App struct {
	Name, Service string

	// These count the requests of visitors when they arrive. Checks and lbsync's probes are no visits.
	Visits, Posts, Open atomic.Int64
	// Unexpected counts the visits that arrive while ExpectsNoVisits is true.
	Unexpected      atomic.Int64
	ExpectsNoVisits atomic.Bool
	// These do not count the answers of a check that a test has set.
	PassedChecks, FailedChecks atomic.Int64
	// Hurries ends slow pages immediately.
	Hurries atomic.Bool

	workers workerPool

	mu          sync.Mutex // guards what follows
	addr        string
	server      *http.Server // nil while it is dead
	endOverload func()
	lastVisit   time.Time
	tagged      map[string]int
	behavior    behavior
}

// A behavior decides an App's responses.
type behavior struct {
	condition   Condition
	unready     []string // paths of checks
	pageTime    time.Duration
	page, check http.HandlerFunc
}

// NewApp returns an App that is [Dead].
func NewApp(ctx context.Context, o AppOptions) (*App, error) {
	if o.Port == "" {
		port, err := ports.Free(ctx)
		if err != nil {
			return nil, err
		}
		o.Port = strconv.Itoa(int(port))
	}
	return &App{
		Name:        o.Name,
		Service:     o.Service,
		workers:     make(workerPool, o.Workers),
		addr:        net.JoinHostPort(cmp.Or(o.IP, "127.0.0.1"), o.Port),
		endOverload: func() {},
		tagged:      map[string]int{},
		behavior:    behavior{condition: Dead},
	}, nil
}

// Addr returns its IP:PORT.
func (a *App) Addr() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.addr
}

// Move gives it another port, from its next start on.
func (a *App) Move(port string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ip, _, _ := net.SplitHostPort(a.addr) // It is valid.
	a.addr = net.JoinHostPort(ip, port)
}

// LastVisit returns when the latest visitor arrived.
func (a *App) LastVisit() time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.lastVisit
}

// Tagged returns how many visits with a tag have arrived.
func (a *App) Tagged(tag string) int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.tagged[tag]
}

// Set changes its condition. When it dies, its open requests fail.
func (a *App) Set(ctx context.Context, c Condition) (err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.behavior.condition = c
	a.endOverload()
	if c == Overloaded {
		a.endOverload = a.Overload(overloadWait)
	}
	switch {
	case c == Dead && a.server != nil:
		err = a.server.Close()
		a.server = nil
	case c != Dead && a.server == nil:
		a.server, err = ports.Serve(ctx, a.addr, a)
	}
	return err
}

// Overload makes each request wait for a worker for about the given time, in any condition.
func (a *App) Overload(wait time.Duration) (stop func()) { return a.workers.overload(wait) }

// SetUnready makes the checks of some paths answer 503, or ends that. The default is all paths.
func (a *App) SetUnready(isUnready bool, paths ...string) {
	if len(paths) == 0 {
		paths = checkPaths
	}
	a.change(func(b *behavior) {
		b.unready = slices.DeleteFunc(slices.Clone(b.unready), func(path string) bool { return slices.Contains(paths, path) })
		if isUnready {
			b.unready = append(b.unready, paths...)
		}
	})
}

// SetPageTime says how long each page occupies a worker.
func (a *App) SetPageTime(d time.Duration) { a.change(func(b *behavior) { b.pageTime = d }) }

// Handle replaces its pages and its check. Nil selects its own.
func (a *App) Handle(page, check http.HandlerFunc) {
	a.change(func(b *behavior) {
		b.page = page
		b.check = check
	})
}

func (a *App) change(edit func(*behavior)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	edit(&a.behavior)
}

func (a *App) current() behavior {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.behavior
}

// ServeHTTP answers checks, probes and visitors.
func (a *App) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == MissingPath {
		defer a.workers.take()()
		http.NotFound(w, r)
		return
	}
	isCheck := slices.Contains(checkPaths, r.URL.Path)
	if !isCheck && r.UserAgent() != probeAgent {
		defer a.countVisit(r)()
	}
	defer a.workers.take()()
	for a.current().condition == Hanging && r.Context().Err() == nil {
		time.Sleep(100 * time.Millisecond)
	}
	w.Header().Set(HostHeader, a.Name)
	w.Header().Set(ServiceHeader, a.Service)
	switch b := a.current(); {
	case isCheck && b.check != nil:
		b.check(w, r)
	case isCheck:
		a.serveCheck(w, r, b)
	case b.page != nil:
		b.page(w, r)
	default:
		a.servePage(w, r, b.pageTime)
	}
}

func (a *App) countVisit(r *http.Request) (end func()) {
	a.Open.Add(1)
	a.Visits.Add(1)
	if r.Method == http.MethodPost {
		a.Posts.Add(1)
	}
	if a.ExpectsNoVisits.Load() {
		a.Unexpected.Add(1)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.lastVisit = time.Now()
	a.tagged[r.URL.Query().Get("tag")]++
	return func() { a.Open.Add(-1) }
}

func (a *App) serveCheck(w http.ResponseWriter, r *http.Request, b behavior) {
	status := b.condition.status(FailsCheck)
	if slices.Contains(b.unready, r.URL.Path) {
		status = http.StatusServiceUnavailable
	}
	if status == http.StatusOK {
		a.PassedChecks.Add(1)
		return
	}
	http.Error(w, fmt.Sprint("no database at attempt ", a.FailedChecks.Add(1)), status) // No two answers are the same.
}

func (a *App) servePage(w http.ResponseWriter, r *http.Request, pageTime time.Duration) {
	if length, err := time.ParseDuration(r.URL.Query().Get("download")); err == nil {
		for began := time.Now(); time.Since(began) < length; time.Sleep(100 * time.Millisecond) {
			_, _ = w.Write(make([]byte, 8<<10)) // The visitor may have gone.
		}
		return
	}
	asked, _ := time.ParseDuration(r.URL.Query().Get("for")) // Without it, no time.
	for end := time.Now().Add(pageTime + asked); time.Now().Before(end) && !a.Hurries.Load(); {
		time.Sleep(min(time.Until(end), 20*time.Millisecond))
	}
	w.WriteHeader(a.current().condition.status(FailsPages))
	_, _ = io.WriteString(w, a.Name) // The visitor may have gone.
}

// status returns that of a page or a check. The argument is the condition in which only that part fails.
func (c Condition) status(partFails Condition) int {
	switch c {
	case Standby:
		return http.StatusTooManyRequests
	case partFails, Broken, Hanging, Dead:
		return http.StatusInternalServerError
	default:
		return http.StatusOK
	}
}
