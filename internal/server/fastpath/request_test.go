package fastpath

import (
	"bufio"
	"bytes"
	"cmp"
	"flag"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"golang.org/x/net/http/httpguts"

	"rollcall/internal/test/testenv"
)

// checkRequest compares what a request is here and for net/http, which must be the same if it is plain.
func checkRequest(t *testing.T, b []byte) (plain bool) {
	t.Helper()
	var got request
	length, plain := got.parse(b)
	if !plain {
		return false
	}
	in := bytes.NewReader(b)
	buffered := bufio.NewReader(in)
	want, err := http.ReadRequest(buffered)
	if err != nil || !httpguts.ValidHostHeader(want.Host) {
		t.Fatalf("net/http refuses %q: %v", b, err)
	}
	for name, values := range want.Header {
		if !httpguts.ValidHeaderFieldName(name) || len(values) != 1 || !httpguts.ValidHeaderFieldValue(values[0]) {
			t.Fatalf("net/http refuses %q: header %q", b, name)
		}
	}
	wantBody, err1 := io.ReadAll(want.Body)
	gotBody, err2 := io.ReadAll(got.Body)
	if err1 != nil || err2 != nil || !bytes.Equal(gotBody, wantBody) {
		t.Fatalf("%q: the body is %q, %v; net/http has %q, %v", b, gotBody, err2, wantBody, err1)
	}
	if n := len(b) - in.Len() - buffered.Buffered(); length != n {
		t.Fatalf("%q: the request has %d bytes, with net/http %d", b, length, n)
	}
	if !maps.EqualFunc(got.Header, want.Header, func(a, b []string) bool { return len(a) == 1 && a[0] == b[0] }) {
		t.Fatalf("%q: the headers are %q, with net/http %q", b, got.Header, want.Header)
	}
	got.Header, got.Body, want.Header, want.Body = nil, nil, nil, nil
	if *got.URL != *want.URL {
		t.Fatalf("%q: the URL is %#v, with net/http %#v", b, got.URL, want.URL)
	}
	got.URL, want.URL = nil, nil
	if !reflect.DeepEqual(&got.Request, want) {
		t.Fatalf("%q is\n%+v\nwith net/http\n%+v", b, &got.Request, want)
	}
	return true
}

// heartbeat is what curl sends.
const heartbeat = "PUT /v2/keys/frontends/fe1 HTTP/1.1\r\nHost: 127.0.0.1:4001\r\nUser-Agent: curl/7.88.1\r\nAccept: */*\r\n" +
	"Content-Length: 26\r\nContent-Type: application/x-www-form-urlencoded\r\n\r\nvalue=10.0.0.1:8080&ttl=15"

func FuzzRequest(f *testing.F) {
	f.Add([]byte(heartbeat))
	for seed := range uint64(50) {
		f.Add(newGenerator(seed).request())
	}
	for _, smuggling := range smugglings {
		f.Add([]byte("PUT / HTTP/1.1\r\nHost: a\r\n" + smuggling))
	}
	f.Fuzz(func(t *testing.T, b []byte) { checkRequest(t, b) })
}

var (
	cases    = flag.Int("fastpath.cases", 50_000, "how many requests TestRequests makes up")
	seedFlag = flag.Uint64("fastpath.seed", 1, "their seed; 0 picks a new one")
)

// Requests that are put together of what clients send, and of what attackers send, are what net/http makes of them.
func TestRequests(t *testing.T) {
	testenv.Long(t)
	if !checkRequest(t, []byte(heartbeat)) {
		t.Error("a heartbeat is not plain")
	}
	seed := cmp.Or(*seedFlag, rand.Uint64())
	t.Logf("seed %d", seed)
	g, plain := newGenerator(seed), 0
	for range *cases {
		if checkRequest(t, g.request()) {
			plain++
		}
	}
	t.Logf("%d of %d requests are plain", plain, *cases)
	if plain < *cases/20 {
		t.Error("too few requests are plain")
	}
}

// generator makes up requests.
type generator struct{ *rand.Rand }

func newGenerator(seed uint64) generator { return generator{rand.New(rand.NewPCG(seed, 0))} }

// pick returns one of some texts, most often one of the first.
func (g generator) pick(texts ...string) string {
	if g.IntN(4) > 0 {
		return texts[g.IntN(min(len(texts), 3))]
	}
	return texts[g.IntN(len(texts))]
}

var (
	methods = []string{"PUT", "GET", "DELETE", "POST", "HEAD", "put", "OPTIONS", "PRI", "CONNECT", "", " GET"}
	targets = []string{
		"/v2/keys/a", "/v2/keys/frontends/fe1?recursive=true", "/v2/keys/a/?dir=true&x", "/", "/?", "//a//b", "/a/../b", "/a%2fb", "/a?b=%2f", "*",
		"/a#b", "http://h/v2/keys/a", "h:80", "/a?b?c", "/a;b", "/a=b,c:d@e+f&g$h", "/~a_-.", "/a|b", "/a\"", "/\xc3\xa4", "/a b", "", "/a?b#c", "/a\tb", "/v2\\keys",
	}
	protocols   = []string{"HTTP/1.1", "HTTP/1.1", "HTTP/1.1", "HTTP/1.0", "HTTP/1.1 ", "HTTP/2.0", "http/1.1", "HTTP/1.01", "HTTP/0.9", ""}
	lineEnds    = []string{"\r\n", "\r\n", "\r\n", "\n", "\r", "\r\r\n", " \r\n", "\r\n ", "\r\n\t", "\x00\r\n"}
	separators  = []string{": ", ": ", ": ", ":", " : ", ":  ", ":\t", "", ": \x0b"}
	headerNames = []string{
		"Content-Type", "Accept", "User-Agent", "Host", "host", "Content-Length", "content-length", "CONTENT-LENGTH", "Transfer-Encoding",
		"transfer-encoding", "Connection", "connection", "Expect", "Upgrade", "Accept-Encoding", "Authorization", "X-Forwarded-For", "Pragma", "Trailer",
		"Te", "Content-Length ", " Content-Length", "Content_Length", "Content-Encoding", "X-Other", "", "Host\x00",
		"Prefer", "X-Rollcall-Node",
	}
	headerValues = []string{
		"application/x-www-form-urlencoded", "*/*", "curl/7.88.1", "close", "keep-alive", "Keep-Alive", "close, keep-alive", "upgrade", "chunked", "identity",
		"100-continue", "0", "3", "+3", "-3", "3, 3", "03", "0x3", "3 ", " 3", "9999999999", "gzip, deflate", "a:80", "[::1]:80", "a,b", "a b", "a/b", "a\x00", "\xe4", "\x7f",
		"", " ", "\t", "no-cache", "Basic YTpi",
	}
	bodies = []string{"abc", "", "abcdef", "0\r\n\r\n", "3\r\nabc\r\n0\r\n\r\n", "abcGET /smuggled HTTP/1.1\r\nHost: a\r\n\r\n", "ab", "\r\nabc"}
)

// request returns a request, with more or fewer bytes after it than it asks for.
func (g generator) request() []byte {
	var b strings.Builder
	b.WriteString(g.pick(methods...) + " " + g.pick(targets...) + " " + g.pick(protocols...) + g.pick(lineEnds[:3]...))
	if g.IntN(20) > 0 {
		b.WriteString("Host: " + g.pick("127.0.0.1:4001", "a", "[::1]:80", "", "a/b", "a b", "ä") + "\r\n")
	}
	if g.IntN(2) > 0 {
		b.WriteString("Content-Length: " + g.pick("3", "3", "0", "6", "27", "03", "+3", "2") + "\r\n")
	}
	for range g.IntN(4) {
		b.WriteString(g.pick(headerNames...) + g.pick(separators...) + g.pick(headerValues...) + g.pick(lineEnds...))
	}
	b.WriteString(g.pick("\r\n", "\r\n", "\r\n", "\n", "", "\r") + g.pick(bodies...))
	text := []byte(b.String())
	if g.IntN(8) == 0 {
		text[g.IntN(len(text))] = byte(g.Uint32())
	}
	return text
}
