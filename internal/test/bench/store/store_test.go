package store

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"rollcall/internal/test/bench/measure"
	"rollcall/registry/client"
)

// checkError wants no error for an empty text, else one that holds it.
func checkError(t *testing.T, err error, has string) {
	t.Helper()
	if has == "" && err != nil {
		t.Fatal(err)
	}
	if has != "" && (err == nil || !strings.Contains(err.Error(), has)) {
		t.Fatalf("got error %v, want one with %q", err, has)
	}
}

func TestParseEvent(t *testing.T) {
	tests := []struct {
		name, line string
		want       event
		errHas     string
	}{
		{"new entry", `{"action":"set","node":{"key":"/bench/watched/fe1","value":"77","modifiedIndex":3}}`, event{sent: 77}, ""},
		{
			"the new value comes first",
			`{"action":"set","node":{"key":"/a","value":"77"},"prevNode":{"key":"/a","value":"12"}}`,
			event{sent: 77},
			"",
		},
		{"mark", `{"action":"set","node":{"key":"/bench/watched/mark","value":"mark12"}}`, event{mark: "mark12"}, ""},
		{"expiry", `{"action":"expire","node":{"key":"/a"},"prevNode":{"key":"/a","value":"12"}}`, event{}, "not a change"},
		{"error", `{"errorCode":401,"message":"outdated"}`, event{}, "not a change"},
		{"foreign value", `{"action":"set","node":{"key":"/a","value":"10.0.0.1"}}`, event{}, "not a change"},
		{"cut off", `{"action":"set","node":{"key":"/a","value":"10`, event{}, "not a change"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, err := parseEvent([]byte(tt.line))
			checkError(t, err, tt.errHas)
			if got != tt.want {
				t.Errorf("got %+v, want %+v", got, tt.want)
			}
		})
	}
}

// A follower reads on through chunks of any size, and ends at its mark only.
func TestFollowerReadsToItsMark(t *testing.T) {
	const line = `{"action":"set","node":{"key":"/a","value":"%s"}}` + "\n"
	f := func(text string) *follower {
		return &follower{server: "n2", lines: bufio.NewReaderSize(strings.NewReader(text), 4096)}
	}
	text := fmt.Sprintf(line, "1") + fmt.Sprintf(line, "mark1") + "\n" + fmt.Sprintf(line, "2")
	b := newBench(nil)
	if err := f(text).readUntil(b, "mark2"); err == nil || !strings.Contains(err.Error(), "after 2 events") {
		t.Errorf("a watch that ends before its mark gives %v", err)
	}
	whole := f(text + fmt.Sprintf(line, "mark2") + "not read any more")
	if err := whole.readUntil(b, "mark2"); err != nil || len(whole.lags) != 2 {
		t.Errorf("got %v and %d changes, want 2", err, len(whole.lags))
	}
}

func TestLastMarkFollowsALateChange(t *testing.T) {
	var requests atomic.Int32
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n := requests.Add(1)
		if r.Method == http.MethodPut && n <= 4 {
			t.Errorf("the mark is request %d, before two listings have agreed", n)
		}
		isBehind := n == 2
		_, _ = fmt.Fprintf(w, `{"action":"get","node":{"key":"/bench","dir":true,"nodes":[{"key":"/bench/a","value":"%t"}]}}`, isBehind)
	}))
	defer srv.Close()
	s := &server{client: srv.Listener.Addr().String()}
	c := &cluster{servers: []*server{s, s}}
	checkError(t, c.writeLastMark(t.Context(), "mark1"), "")
}

func TestGrowthOfMemory(t *testing.T) {
	flat := []float64{9, 9, 50, 50, 100, 100, 100, 100}
	grows := []float64{1, 1, 1, 1, 40, 40, 50, 50}
	worst, last := readings{flat, grows, {1}}.growth()
	if worst != 1.25 || last != 100 {
		t.Errorf("got %v and %v, want 1.25 and 100", worst, last)
	}
}

func TestWrongAnswerEndsALoad(t *testing.T) {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && r.FormValue("value") == "" {
			w.WriteHeader(http.StatusBadRequest)
		}
	}))
	defer srv.Close()
	s := &server{client: strings.TrimPrefix(srv.URL, "http://")}
	conns, err := dialAll(t.Context(), []*server{s}, 4)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conns.Close() })
	wrong := func(i int) request { return putRequest("/x", "value="+strings.Repeat("x", max(0, 9-i))) }
	if _, err := conns.paceFor(t.Context(), time.Minute, 200, wrong); err == nil || !strings.Contains(err.Error(), "400") {
		t.Errorf("a wrong answer gives %v", err)
	}
}

// What is sent must be what net/http reads.
func TestWireSpeaksHTTP(t *testing.T) {
	client, peer := net.Pipe()
	defer func() { _, _ = client.Close(), peer.Close() }()
	w := &wire{Conn: client, reader: bufio.NewReader(client)}
	go func() { _ = w.write(putRequest("/v2/keys/a", "value=1")) }()
	got, err := http.ReadRequest(bufio.NewReader(peer))
	if err != nil {
		t.Fatal(err)
	}
	if got.Method != http.MethodPut || got.URL.Path != "/v2/keys/a" || got.PostFormValue("value") != "1" {
		t.Errorf("got %s %s with %v", got.Method, got.URL, got.PostForm)
	}
}

func TestHostsStayWithTheirNodes(t *testing.T) {
	b := &bench{entries: 200_000}
	for i := range 100 {
		if r := b.lightRequest(i); strings.Contains(r.form, "ttl") && r != joinEntry(i) {
			t.Errorf("request %d is %v, not the heartbeat of entry %d", i, r, i)
		}
	}
	if r := joinEntry(123_456); r.path != "/v2/keys/d123/frontend-host-123456" || r.form != "value=10.123.456&ttl=3600" {
		t.Errorf("an entry is %v", r)
	}
}

func TestBetween(t *testing.T) {
	at := time.Unix(1000, 0)
	timings := []measure.Timing{{At: at, Took: 1}, {At: at.Add(1), Took: 2}, {At: at.Add(2), Took: 3}}
	if got := between(timings, at.Add(1), at.Add(2)); len(got) != 1 || got[0] != 2 {
		t.Errorf("got %v", got)
	}
}

func TestParseWrk(t *testing.T) {
	const head = "Running 1s test @ http://127.0.0.1:1\n  2 threads and 64 connections\n"
	const good = "result requests=2000 duration_us=1000100 bytes=90000 p50_us=300 p99_us=1200 "
	tests := []struct {
		name   string
		output string
		want   wrkResult
		errHas string
	}{
		{
			"clean", head + good + "connect=0 read=0 write=0 status=0 timeout=0\n",
			wrkResult{2000, 1000100 * time.Microsecond, 90000, 300 * time.Microsecond, 1200 * time.Microsecond},
			"",
		},
		{"one bad status", head + good + "connect=0 read=0 write=0 status=1 timeout=0\n", wrkResult{}, "status=1"},
		{"one time-out", head + good + "connect=0 read=0 write=0 status=0 timeout=1\n", wrkResult{}, "timeout=1"},
		{"a count missing", head + good + "connect=0 read=0 write=0 status=0\n", wrkResult{}, "counted failures"},
		{"not a number", head + "result requests=many\n", wrkResult{}, "many"},
		{
			"no answers", head + "result requests=0 connect=0 read=0 write=0 status=0 timeout=0\n",
			wrkResult{},
			"no answer",
		},
		{"no line", head, wrkResult{}, "no result"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, err := parseWrk(tt.output)
			checkError(t, err, tt.errHas)
			if diff := cmp.Diff(tt.want, got, cmp.AllowUnexported(wrkResult{})); diff != "" {
				t.Errorf("result (-want +got):\n%s", diff)
			}
		})
	}
}

// The checks decide whether a ratio is printed at all: each must refuse what is not the right answer.
func TestChecksRefuseWrongAnswers(t *testing.T) {
	node := func(d directory, i int) *client.Node {
		return &client.Node{Key: d.key(i), Value: d.value(i), TTL: d.ttl}
	}
	listing := func(size, twice int) *client.Node {
		dir := &client.Node{Key: plain.path, Dir: true}
		for i := range size {
			dir.Nodes = append(dir.Nodes, node(plain, i))
		}
		if twice > 0 {
			dir.Nodes[twice] = dir.Nodes[0]
		}
		return dir
	}
	entry, forever, other := node(leased, sampled), node(leased, sampled), node(leased, 8)
	forever.TTL = 0
	for _, tt := range []struct {
		name   string
		load   load
		answer client.Response
		errHas string
	}{
		{"heartbeat", load{task: put, in: leased}, client.Response{Action: "set", Node: entry, PrevNode: entry}, ""},
		{"heartbeat of a new key", load{task: put, in: leased}, client.Response{Action: "set", Node: entry}, "not the answer"},
		{"heartbeat with another value", load{task: put, in: leased}, client.Response{Action: "set", Node: other, PrevNode: entry}, "want /frontends/fe007"},
		{"heartbeat without ttl", load{task: put, in: leased}, client.Response{Action: "set", Node: forever, PrevNode: entry}, "want /frontends/fe007"},
		{"get", load{task: get, in: leased}, client.Response{Action: "get", Node: entry}, ""},
		{"get of another directory", load{task: get, in: plain}, client.Response{Action: "get", Node: entry}, "want /plain/fe007"},
		{"get that was a set", load{task: get, in: leased}, client.Response{Action: "set", Node: entry}, "not the answer"},
		{"listing", load{task: list, in: plain}, client.Response{Action: "get", Node: listing(directorySize, 0)}, ""},
		{"short listing", load{task: list, in: plain}, client.Response{Action: "get", Node: listing(999, 0)}, "999 entries"},
		{"an entry twice", load{task: list, in: plain}, client.Response{Action: "get", Node: listing(directorySize, 5)}, "want /plain/fe005"},
	} {
		t.Run(tt.name, func(t *testing.T) { checkError(t, tt.load.check(tt.answer), tt.errHas) })
	}
}

func TestBareHandler(t *testing.T) {
	srv := httptest.NewServer(bareHandler(bareAnswers{Get: []byte("got"), Put: []byte("put!")}))
	defer srv.Close()
	s := &server{client: srv.Listener.Addr().String()}
	for r, want := range map[request]string{getRequest("/v2/keys/plain/fe001"): "got", plain.put(1): "put!"} {
		if body, err := s.send(t.Context(), r); err != nil || string(body) != want {
			t.Errorf("%v answers %q, %v, want %q", r, body, err, want)
		}
	}
	if _, err := s.send(t.Context(), request{method: http.MethodDelete, path: "/v2/keys/a"}); err == nil {
		t.Error("a method that is not routed succeeds")
	}
}

func TestFlags(t *testing.T) {
	for _, tt := range []struct {
		suite        func(*measure.Bench) measure.Suite
		args, errHas string
	}{
		{Node, "-rounds 0", "at least 1"},
		{Node, "-duration 20s", "between"},
		{Node, "-duration 1s -watchers 1 -agents 1 -etcd no/such/program", "find a program"},
		{Cluster, "-hosts 2", "at least 1, -hosts 3"},
		{Cluster, "-duration 1s", "at least 2s"},
		{Cluster, "-window 2m", "between"},
	} {
		checkError(t, measure.Run(t.Context(), "x", tt.suite, strings.Fields(tt.args), io.Discard, io.Discard), tt.errHas)
	}
}
