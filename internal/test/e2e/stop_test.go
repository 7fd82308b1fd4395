package e2e

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"rollcall/internal/server/node/nodetest"
	"rollcall/registry/client"
)

// A service manager's SIGTERM and a person's Ctrl-C end a node with watches attached well.
func TestSignalsEndANodeWell(t *testing.T) {
	runsLight(t)
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGINT} {
		t.Run(signal.String(), func(t *testing.T) {
			t.Parallel()
			s := nodetest.StartProcess(t, nil, nodetest.AnyPort, "--gossip-listen=127.0.0.1:0")
			s.WaitReady(t) // Gossip has begun.
			poll := nodetest.Request(t, "GET", s.Base+"/v2/keys/a?wait=true", "")
			stream := nodetest.Request(t, "GET", s.Base+"/v2/keys/a?wait=true&stream=true&recursive=true", "")
			if code := s.Stop(t, signal); code != 0 {
				t.Errorf("exit code %d", code)
			}
			for name, resp := range map[string]*http.Response{"long poll": poll, "stream": stream} {
				if text, err := io.ReadAll(resp.Body); err != nil || len(text) > 0 {
					t.Errorf("%s ended with %q, %v; want a clean end", name, text, err)
				}
			}
		})
	}
}

// A process that is stopped or killed leaves a bound of the indexes that it has given
// out, from which the next goes on. A watch of the former run goes on, too. One that has yet to read a
// change of a run that was killed is told to list again.
func TestEndedProcessLeavesABound(t *testing.T) {
	runsLight(t)
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		t.Run(signal.String(), func(t *testing.T) {
			t.Parallel()
			args := []string{nodetest.AnyPort, "--name", "dot", "--data-dir", filepath.Join(t.TempDir(), "dot")}
			dir := args[len(args)-1]
			s := nodetest.StartProcess(t, nil, args...)
			last := nodetest.SetIndex(t, s.Base)
			s.Stop(t, signal)
			left := nodetest.Bound(t, dir)
			if left < last || signal == syscall.SIGTERM && left != last {
				t.Errorf("%s holds %d after %d was given out", nodetest.IndexFile(dir), left, last)
			}

			s = nodetest.StartProcess(t, nil, args...)
			if got := nodetest.SetIndex(t, s.Base); got <= left {
				t.Errorf("index %d after a restart, %d may have been given out before", got, left)
			}
			for since, lost := range map[uint64]bool{last + 1: false, last: signal == syscall.SIGKILL} {
				resume := nodetest.Answer(t, "GET", fmt.Sprintf("%s/v2/keys/a?wait=true&waitIndex=%d", s.Base, since), "")
				if isLost := strings.Contains(resume, `"errorCode":401`); isLost != lost {
					t.Errorf("a watch from %d of the former run, whose last change was %d, got %s", since, last, resume)
				}
			}
		})
	}
}

// A client that waits for one change after the other gets each once, in order, although the node is
// restarted again and again while others write, and the client is always behind.
func TestWatchOverRestarts(t *testing.T) {
	runsLight(t)
	args := []string{nodetest.AnyPort, "--name", "dot", "--data-dir", t.TempDir()}
	var written, seen []string
	after := uint64(0)
	follow := func(base string, count int) {
		for range count {
			resp := nodetest.Request(t, "GET", fmt.Sprintf("%s/v2/keys/changes?wait=true&recursive=true&waitIndex=%d", base, after+1), "")
			var event client.Response
			if err := json.NewDecoder(resp.Body).Decode(&event); err != nil || event.Node == nil || event.Node.Value == "" {
				t.Fatalf("after %d changes: %v, %+v", len(seen), err, event)
			}
			seen, after = append(seen, event.Node.Value), event.Node.ModifiedIndex
		}
	}
	for range 3 {
		s := nodetest.StartProcess(t, nil, args...)
		if after == 0 {
			after = nodetest.SetIndex(t, s.Base)
		}
		ahead, ended := make(chan struct{}), make(chan struct{})
		go func() {
			defer close(ended)
			for i := 1; ; i++ {
				value := strconv.Itoa(len(written))
				resp, err := http.PostForm(s.Base+"/v2/keys/changes", url.Values{"value": {value}})
				if err != nil {
					return // the node has stopped
				}
				resp.Body.Close()
				if written = append(written, value); i == 100 {
					close(ahead)
				}
			}
		}()
		<-ahead
		follow(s.Base, 50)
		s.Stop(t, syscall.SIGTERM)
		<-ended
	}
	s := nodetest.StartProcess(t, nil, args...)
	follow(s.Base, len(written)-len(seen))
	if !slices.Equal(seen, written) {
		t.Errorf("written were %v, seen %v", written, seen)
	}
}

// After a crash a watch goes on if its reader had seen everything. Another reader is told to list again.
func TestWatchOverCrash(t *testing.T) {
	runsLight(t)
	args := []string{nodetest.AnyPort, "--name", "dot", "--data-dir", t.TempDir()}
	s := nodetest.StartProcess(t, nil, args...)
	last := nodetest.SetIndex(t, s.Base)
	s.Stop(t, syscall.SIGKILL)
	s = nodetest.StartProcess(t, nil, args...)
	nodetest.SetOK(t, s.Base+"/v2/keys/new", "value=1")
	for waitIndex, want := range map[uint64]string{last + 1: `"key":"/new"`, last: `"errorCode":401`} {
		got := nodetest.Answer(t, "GET", fmt.Sprintf("%s/v2/keys?wait=true&recursive=true&waitIndex=%d", s.Base, waitIndex), "")
		if !strings.Contains(got, want) {
			t.Errorf("from %d on: %s, want %s", waitIndex, got, want)
		}
	}
}
