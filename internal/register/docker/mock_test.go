package docker

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/base/faults"
	"rollcall/internal/register/agent"
	"rollcall/internal/server/direct"
	"rollcall/lbsync/lbtest"
)

// listed is what Docker 20.10 lists of a container, without the fields that are not read.
const listed = `{"Id":"1","Names":["/db/web","/web"],"State":"running","Status":"Up 2 seconds","Labels":{"rollcall.service":"shop"},
	"Ports":[{"IP":"::","PrivatePort":80,"PublicPort":32769,"Type":"tcp"},{"IP":"0.0.0.0","PrivatePort":80,"PublicPort":32768,"Type":"tcp"},
	{"PrivatePort":443,"Type":"tcp"}],"NetworkSettings":{"Networks":{"bridge":{"NetworkID":"b","IPAddress":"172.17.0.2"}}}}`

// A product is how one version of an engine answers.
type product struct {
	oldest, newest string // API versions
	podman         string // its version
	allowed        string // what a proxy before it lets through; empty for all
}

var (
	docker20 = product{oldest: "1.12", newest: "1.41"}
	docker28 = product{oldest: "1.24", newest: "1.51"}
	podman4  = product{oldest: "1", newest: "9", podman: "4.3.1"}
	podman5  = product{oldest: "1", newest: "9", podman: "5.8.2"}
)

// A mockContainer is the only container of an engine.
type mockContainer struct {
	listed  string // empty: listings hang
	health  string
	started time.Time
	mode    string // of its network
	isAway  bool   // all requests fail

	mount, restart string // where it has the socket, and its restart policy
}

// A fakeEngine has one container, and an agent that follows it.
type fakeEngine struct {
	product
	t         *testing.T
	container atomic.Pointer[mockContainer]
	listings  atomic.Int64
	version   atomic.Value     // in the path of the latest listing
	events    chan string      // an empty one ends the stream
	found     chan agent.Found // closed when Follow has returned
	stop      context.CancelFunc
	faults    faults.Set
	log       *lbtest.Log
}

func newFakeEngine(t *testing.T, list string) *fakeEngine {
	t.Helper()
	return docker20.start(t, mockContainer{listed: list})
}

// start uses no socket, so it works in a synctest bubble.
func (p product) start(t *testing.T, c mockContainer) *fakeEngine {
	t.Helper()
	f := &fakeEngine{product: p, t: t, events: make(chan string, 1), found: make(chan agent.Found)}
	f.container.Store(&c)
	f.follow("tcp://127.0.0.1:1", func(e *Engine) { e.client.Transport = &direct.Transport{Handler: http.HandlerFunc(f.serve)} })
	return f
}

// follow starts the agent's part.
func (f *fakeEngine) follow(address string, adjust func(*Engine)) {
	f.t.Helper()
	log, logger := lbtest.NewLog(f.t)
	e, err := New(address, agent.Defaults(), logger)
	if err != nil {
		f.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(f.t.Context())
	f.log, f.stop, e.Faults = log, stop, &f.faults
	adjust(e)
	go func() { defer close(f.found); e.Follow(ctx, f.found) }()
	f.t.Cleanup(func() {
		close(f.events)
		for open := true; open; {
			_, open = <-f.found
		}
	})
}

func (f *fakeEngine) setList(list string) { f.container.Store(&mockContainer{listed: list}) }

var versioned = regexp.MustCompile(`^(?:/v([\d.]+))?(/.*)$`)

func (f *fakeEngine) serve(w http.ResponseWriter, r *http.Request) {
	parts := versioned.FindStringSubmatch(r.URL.Path)
	version, path, c := parts[1], parts[2], f.container.Load()
	var wanted map[string][]string
	_ = json.Unmarshal([]byte(r.FormValue("filters")), &wanted) // Not all requests have filters.
	if f.podman != "" {
		w.Header().Set("Libpod-Api-Version", f.podman)
	}
	switch {
	case !regexp.MustCompile(f.allowed).MatchString(r.URL.Path):
		http.Error(w, "Forbidden", http.StatusForbidden)
	case version != "" && (version < f.oldest || version > f.newest):
		http.Error(w, `{"message":"client version `+version+` is not supported"}`, http.StatusBadRequest)
	case c.isAway:
		http.Error(w, "Bad Gateway", http.StatusBadGateway)
	case c.listed == "":
		<-r.Context().Done()
	case path == "/events":
		f.stream(w, r, wanted)
	case path == "/containers/json":
		f.version.Store(version)
		fmt.Fprint(w, "["+f.list(c, r.FormValue("all") == "true", wanted)+"]")
		f.listings.Add(1)
	case strings.HasPrefix(path, "/containers/"):
		fmt.Fprintf(w, `{"Config":{"StopSignal":"SIGQUIT"},"State":{"StartedAt":%q,"Health":{"Status":%q,"Log":[]}},
			"HostConfig":{"NetworkMode":%q,"RestartPolicy":{"Name":%q}},
			"Mounts":[{"Source":"/var/run/docker.sock","Destination":%q}]}`, c.started.Format(time.RFC3339Nano), c.health, c.mode, c.restart, c.mount)
	default:
		fmt.Fprint(w, map[string]string{
			"/networks/b": `{"Driver":"bridge","Options":{}}`, "/networks/lan": `{"Driver":"macvlan","Options":{"parent":"lo"}}`,
			"/networks/routed": `{"Driver":"macvlan","Options":{"parent":"eth0.7"}}`, "/networks/podman-lan": `{"Driver":"macvlan","Options":{}}`,
			"/networks/swarm": `{"Driver":"overlay","Options":{}}`,
		}[path])
	}
}

// list returns the container if a listing has it. Only Docker shows the health there, and lists a paused container by default.
func (f *fakeEngine) list(c *mockContainer, all bool, wanted map[string][]string) string {
	var is struct{ State string }
	if err := json.Unmarshal([]byte(c.listed), &is); err != nil {
		f.t.Error(err)
	}
	switch {
	case !all && is.State != "running" && (is.State != "paused" || f.podman != ""),
		wanted["status"] != nil && !slices.Contains(wanted["status"], is.State),
		wanted["health"] != nil && !slices.Contains(wanted["health"], c.health):
		return ""
	case f.podman != "":
		return c.listed
	case is.State == "paused":
		return strings.Replace(c.listed, "seconds", "seconds (Paused)", 1)
	}
	text := map[string]string{starting: " (health: starting)", healthy: " (healthy)", unhealthy: " (unhealthy)"}[c.health]
	return strings.Replace(c.listed, "seconds", "seconds"+text, 1)
}

// stream sends events. Podman 4.3 matches none by a label, and knows "die" only as "died".
func (f *fakeEngine) stream(w http.ResponseWriter, r *http.Request, wanted map[string][]string) {
	for http.NewResponseController(w).Flush() == nil && r.Context().Err() == nil {
		select {
		case e := <-f.events:
			if e == "" {
				return
			}
			if f.podman != podman4.podman || wanted["label"] == nil && (!strings.Contains(e, `"die"`) || slices.Contains(wanted["event"], "died")) {
				fmt.Fprintln(w, e)
			}
		case <-r.Context().Done():
		}
	}
}

func (f *fakeEngine) send(action string, signal int) {
	f.events <- fmt.Sprintf(`{"Action":%q,"Actor":{"ID":"1","Attributes":{"rollcall.service":"shop","signal":"%d"}}}`, action, signal)
}

// await returns the next report with so many services and ended containers. No other may have an ended one.
func (f *fakeEngine) await(services, ended int) agent.Found {
	f.t.Helper()
	return f.awaitReport(fmt.Sprint(services, " services and ", ended, " ended"), func(got agent.Found) bool {
		return len(got.Services) == services && len(got.Ended) == ended
	})
}

// awaitState waits until the container is reported as up, down, to be resumed, or out.
func (f *fakeEngine) awaitState(want string) agent.Found {
	f.t.Helper()
	return f.awaitReport(want, func(got agent.Found) bool { return stateIn(got) == want })
}

// staysIn fails unless the container has a state in each report, until some whole listings have been reported.
func (f *fakeEngine) staysIn(want string) {
	f.t.Helper()
	before := f.listings.Load()
	f.awaitReport("further listings", func(got agent.Found) bool {
		if stateIn(got) != want {
			f.t.Fatalf("the container is %s, want %s", stateIn(got), want)
		}
		return f.listings.Load() >= before+4
	})
}

func stateIn(f agent.Found) string {
	switch {
	case len(f.Services) == 0:
		return "out"
	case !f.Services[0].ResumesSince.IsZero():
		return "resumed"
	case strings.Contains(f.Services[0].Value, `"down"`):
		return "down"
	}
	return "up"
}

// awaitReport waits for less than listInterval, so that a change has to be seen because of its event.
func (f *fakeEngine) awaitReport(what string, matches func(agent.Found) bool) agent.Found {
	f.t.Helper()
	for timeout := time.After(listInterval * 3 / 4); ; {
		select {
		case got, open := <-f.found:
			if open && matches(got) {
				return got
			}
			if !open || len(got.Ended) > 0 {
				f.t.Fatalf("got %+v (open: %t), want %s", got, open, what)
			}
		case <-timeout:
			f.t.Fatalf("no report of %s", what)
		}
	}
}
