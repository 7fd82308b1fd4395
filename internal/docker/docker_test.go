package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rollcall/internal/agent"
	"rollcall/internal/faults"
	"rollcall/lbsync/lbtest"
)

// listed is what Docker 20.10 lists of a container, without the fields that are not read.
const listed = `{"Id":"1","Names":["/db/web","/web"],"State":"running","Status":"Up 2 seconds","Labels":{"rollcall.service":"shop"},
	"Ports":[{"IP":"::","PrivatePort":80,"PublicPort":32769,"Type":"tcp"},{"IP":"0.0.0.0","PrivatePort":80,"PublicPort":32768,"Type":"tcp"},
	{"PrivatePort":443,"Type":"tcp"}],"NetworkSettings":{"Networks":{"bridge":{"IPAddress":"172.17.0.2"}}}}`

func TestServiceOfContainer(t *testing.T) {
	t.Parallel()
	for change, want := range map[string]string{
		`{}`:                                 `/shop/{hostname}-web {"addr":"{ip}:32768","instance_id":"{hostname}"} tcp://172.17.0.2:80 <nil>`,
		`{"Labels":{"rollcall.port":"443"}}`: `"172.17.0.2:443"`,
		`{"Labels":{"rollcall.network":"bridge"}}`:                  `"172.17.0.2:80"`,
		`{"Labels":{"rollcall.weight":"5","rollcall.check":"/up"}}`: `"weight":5} http://172.17.0.2:80/up <nil>`,
		`{"NetworkSettings":{"Networks":{"host":{}}}}`:              `"{ip}:80"`,
		`{"Status":"Up 2 minutes (unhealthy)"}`:                     `"state":"down"`,
		`{"Ports":[]}`:                                              "name one in the label",
		`{"Labels":{"rollcall.check":"rm -r /"}}`:                   "must be a path",
		`{"Labels":{"rollcall.wieght":"5"}}`:                        "unknown label",
		`{"Labels":{"rollcall.service":""}}`:                        "must be in a directory",
	} {
		var c container
		if err := errors.Join(json.Unmarshal([]byte(listed), &c), json.Unmarshal([]byte(change), &c)); err != nil {
			t.Fatal(err)
		}
		s, err := c.service(agent.Defaults())
		if got := fmt.Sprintln(s.Key, s.Value, s.Check.Target, err); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", change, got, want)
		}
	}
}

// A fakeEngine has one container, and an agent that follows it.
type fakeEngine struct {
	t      *testing.T
	list   atomic.Value     // the container; with an empty string, listings hang
	events chan string      // an empty one ends the stream
	found  chan agent.Found // closed when Follow has returned
	stop   context.CancelFunc
	faults faults.Set
}

func newFakeEngine(t *testing.T, list string) *fakeEngine {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	f := &fakeEngine{t: t, events: make(chan string, 1), found: make(chan agent.Found), stop: stop}
	f.list.Store(list)
	e, err := New("tcp://"+lbtest.Serve(t, "127.0.0.1:0", f.serve), agent.Defaults(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	e.Faults = &f.faults
	go func() { defer close(f.found); e.Follow(ctx, f.found) }()
	t.Cleanup(func() {
		close(f.events)
		for open := true; open; {
			_, open = <-f.found
		}
	})
	return f
}

func (f *fakeEngine) serve(w http.ResponseWriter, r *http.Request) {
	list := f.list.Load().(string)
	if list == "" {
		<-r.Context().Done()
	}
	fmt.Fprint(w, map[string]string{"/containers/json": "[" + list + "]", "/containers/1/json": `{"Config":{"StopSignal":"SIGQUIT"}}`}[r.URL.Path])
	for r.URL.Path == "/events" && http.NewResponseController(w).Flush() == nil && r.Context().Err() == nil {
		select {
		case e := <-f.events:
			if e == "" {
				return
			}
			fmt.Fprintln(w, e)
		case <-r.Context().Done():
		}
	}
}

func (f *fakeEngine) send(action string, signal int) {
	f.events <- fmt.Sprintf(`{"Action":%q,"Actor":{"ID":"1","Attributes":{"signal":"%d"}}}`, action, signal)
}

// await returns the next report with so many services and ended containers. No other may have an ended one.
func (f *fakeEngine) await(services, ended int) agent.Found {
	f.t.Helper()
	for timeout := time.After(requestTimeout / 2); ; {
		select {
		case got, open := <-f.found:
			if open && len(got.Services) == services && len(got.Ended) == ended {
				return got
			}
			if !open || len(got.Ended) > 0 {
				f.t.Fatalf("got %+v (open: %t), want %d services and %d ended", got, open, services, ended)
			}
		case <-timeout:
			f.t.Fatalf("no report of %d services and %d ended", services, ended)
		}
	}
}

// A container leaves with its stop signal, while listings still have it, and not with another signal. It has ended only when it dies.
func TestFollow(t *testing.T) {
	t.Parallel()
	f := newFakeEngine(t, listed)
	f.await(1, 0)
	for _, step := range []struct {
		action                  string
		signal, services, ended int
	}{{"kill", 1, 1, 0}, {"kill", 3, 0, 0}, {"die", 0, 0, 1}, {"start", 0, 1, 0}, {"kill", 15, 0, 0}} {
		f.send(step.action, step.signal)
		f.await(step.services, step.ended)
	}
}

// An agent that stops with its engine still reports the end of the containers.
func TestEngineShutsDown(t *testing.T) {
	t.Parallel()
	f := newFakeEngine(t, listed)
	f.await(1, 0)
	f.list.Store("")
	f.stop()
	f.await(1, 0)
	f.send("kill", 15)
	f.await(0, 0)
	f.send("die", 0)
	f.await(0, 1)
}

func TestAgentStopsAlone(t *testing.T) {
	t.Parallel()
	f := newFakeEngine(t, listed)
	f.await(1, 0)
	f.stop()
	began := time.Now()
	for got := range f.found {
		if len(got.Services) != 1 || len(got.Ended) != 0 {
			t.Errorf("%+v", got)
		}
	}
	if took := time.Since(began); took >= shutdownTimeout/2 {
		t.Errorf("it took %v", took)
	}
}

// A container that has kept its port, as with live-restore, has not ended. One with another port has.
func TestEngineReturns(t *testing.T) {
	t.Parallel()
	f := newFakeEngine(t, listed)
	f.await(1, 0)
	f.events <- ""
	f.await(1, 0)
	f.list.Store(strings.Replace(listed, "32768", "32770", 1))
	f.events <- ""
	if got := f.await(1, 1).Ended[0].Value; !strings.Contains(got, "32768") {
		t.Errorf("ended: %s", got)
	}
}

func TestStoppedBeforeAgentStarts(t *testing.T) {
	t.Parallel()
	got := newFakeEngine(t, strings.Replace(listed, "running", "exited", 1)).await(0, 0).Inherited
	if len(got) != 1 || got[0].Key != "/shop/{hostname}-web" || got[0].Value != "" {
		t.Errorf("%+v", got)
	}
}

// A container with a wrong label is a fault until it is replaced.
func TestWrongLabelIsFault(t *testing.T) {
	t.Parallel()
	f := newFakeEngine(t, strings.Replace(listed, `"Labels":{`, `"Labels":{"rollcall.wieght":"5",`, 1))
	defer f.stop()
	<-f.found
	if got := fmt.Sprint(f.faults.Lines(faults.Kinds()...)); !strings.Contains(got, "config labels: container 1: ") {
		t.Errorf("faults: %s", got)
	}
	f.list.Store(listed)
	f.events <- `{"Action":"start","Actor":{"ID":"1"}}`
	for len((<-f.found).Services) == 0 {
		continue
	}
	if got := f.faults.Lines(faults.Kinds()...); got != nil {
		t.Errorf("faults: %s", got)
	}
}
