package fastpath

import (
	"bytes"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// maxHeaders is how many different headers a plain request can have.
const maxHeaders = 12

// headers has the canonical names of the headers that a plain request may have, by the names that clients and proxies send.
var headers = func() map[string]string {
	names := map[string]string{}
	for _, name := range [maxHeaders]string{
		"Host", "User-Agent", "Accept", "Accept-Encoding", "Accept-Language", "Authorization", "Connection", "Content-Length", "Content-Type",
		"Prefer", "X-Forwarded-For", "X-Rollcall-Node",
	} {
		names[name], names[strings.ToLower(name)] = name, name
	}
	return names
}()

// request is a plain request with all that it refers to. The next one of the connection takes its place.
type request struct {
	http.Request
	url     url.URL
	headers http.Header
	values  [maxHeaders]string
	body    body
}

type body struct{ bytes.Reader }

// Close implements [io.Closer].
func (*body) Close() error { return nil }

// parse reads the plain request at the beginning of b and returns its length. It returns false if the request is not plain, or not whole.
// The body refers to b.
func (r *request) parse(b []byte) (length int, plain bool) {
	line, _, _ := bytes.Cut(b, crlf)
	rest := b[min(len(line)+len(crlf), len(b)):]
	head := bytes.Index(rest, []byte("\r\n\r\n"))
	// Who keeps the path does not keep the headers: they are another string.
	if head < 0 || !r.parseLine(string(line)) || !r.parseHeaders(string(rest[:head+len(crlf)])) {
		return 0, false
	}
	rest = rest[head+2*len(crlf):]
	if int64(len(rest)) < r.ContentLength {
		return 0, false
	}
	if r.Body = http.NoBody; r.ContentLength > 0 {
		r.body.Reset(rest[:r.ContentLength])
		r.Body = &r.body
	}
	return len(b) - len(rest) + int(r.ContentLength), true
}

var crlf = []byte("\r\n")

func (r *request) parseLine(line string) bool {
	method, rest, _ := strings.Cut(line, " ")
	target, isHTTP := strings.CutSuffix(rest, " HTTP/1.1")
	isKnown := method == http.MethodPut || method == http.MethodGet || method == http.MethodPost || method == http.MethodDelete
	if !isHTTP || !isKnown {
		return false
	}
	path, query, hasQuery := strings.Cut(target, "?")
	if len(path) == 0 || path[0] != '/' || !all(path, inTarget) || !all(query, inTarget) || hasQuery && query == "" {
		return false
	}
	r.Method, r.RequestURI, r.Proto, r.ProtoMajor, r.ProtoMinor = method, target, "HTTP/1.1", 1, 1
	r.url.Path, r.url.RawQuery = path, query
	r.URL = &r.url
	return true
}

// parseHeaders reads lines that all end with CRLF.
func (r *request) parseHeaders(lines string) bool {
	if r.headers == nil {
		r.headers = make(http.Header, 8) // more are rare, and make the map slower
	}
	clear(r.headers)
	r.Header = r.headers
	for i := 0; lines != ""; i++ {
		var line string
		line, lines, _ = strings.Cut(lines, "\r\n")
		sent, value, _ := strings.Cut(line, ": ")
		name, known := headers[sent]
		if !known || r.Header[name] != nil || value == "" || value[0] == ' ' || value[len(value)-1] == ' ' || !all(value, inValue) {
			return false
		}
		r.values[i] = value
		r.Header[name] = r.values[i : i+1 : i+1]
	}
	return r.takeHost() && r.takeConnection() && r.takeLength()
}

// takeHost takes the Host header out of the others, as net/http does.
func (r *request) takeHost() bool {
	host := r.Header["Host"]
	if host == nil || !all(host[0], inHost) {
		return false
	}
	r.Host = host[0]
	delete(r.Header, "Host")
	return true
}

func (r *request) takeConnection() bool {
	c := r.Header["Connection"]
	r.Close = c != nil && c[0] == "close"
	return c == nil || r.Close || c[0] == "keep-alive"
}

func (r *request) takeLength() bool {
	text := r.Header["Content-Length"]
	if text == nil {
		return true
	}
	n, err := strconv.ParseUint(text[0], 10, 16)
	r.ContentLength = int64(n)
	return err == nil
}

// A class is a set of ASCII characters.
type class [4]uint32

func newClass(chars string) (c class) {
	for i := range len(chars) {
		c[chars[i]/32] |= 1 << (chars[i] % 32)
	}
	return c
}

const alphanumeric = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"

var (
	inTarget = newClass(alphanumeric + "-_.~/:@=+,$&")
	inHost   = newClass(alphanumeric + "-_.:[]")
	inValue  = class{0, 0xffffffff, 0xffffffff, 0x7fffffff} // from the space on
)

// all tells whether a text has no other characters than those of the class.
func all(text string, of class) bool {
	for i := range len(text) {
		if b := text[i]; b >= 128 || of[b/32]&(1<<(b%32)) == 0 {
			return false
		}
	}
	return true
}
